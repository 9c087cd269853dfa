// The Compose files beside a run's own that its user may have meant too.
import { existsSync, readdirSync } from "node:fs";
import { basename, dirname, join, relative, resolve } from "node:path";

import { listedFiles, type LoadOptions } from "@steppe/compose";

/** Those that Docker Compose would read by itself. */
export function unreadDefaults(options: LoadOptions): string[] {
  const { file, directory } = options;
  const overrides = ["yaml", "yml"].map((ending) => file.replace(/ya?ml$/i, `override.${ending}`));
  const listed = listedFiles(options).map((each) => relative("", resolve(directory, each)));
  const all = new Set([...overrides, ...(listed.includes(relative("", file)) ? listed : [])]);
  return [...all].filter((each) => existsSync(each) && !isNamed(options, each));
}

/** Those like `compose.prod.yaml` beside `compose.yaml`, if that is the only named file, and does not include them. */
export function unreadVariants(options: LoadOptions): string[] {
  const { file, directory, content, overrides = [] } = options;
  const prefix = /^(.+\.)ya?ml$/.exec(basename(file))?.[1];
  if (prefix === undefined || overrides.length > 0) return [];
  const mentioned = unreadDefaults(options).map((each) => basename(each));
  return namesIn(directory)
    .filter((name) => name.startsWith(prefix) && /^.+\.ya?ml$/.test(name.slice(prefix.length)))
    .filter((name) => !mentioned.includes(name) && !Buffer.from(content).includes(name))
    .map((name) => join(dirname(file), name));
}

const isNamed = ({ file, overrides = [] }: LoadOptions, path: string): boolean =>
  [file, ...overrides.map((each) => each.file)].some((each) => resolve(each) === resolve(path));

/** A hint must not fail a run in a directory that the user may not list. */
function namesIn(directory: string): string[] {
  try {
    return readdirSync(directory).sort();
  } catch {
    return [];
  }
}
