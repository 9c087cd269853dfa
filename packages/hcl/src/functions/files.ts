import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { homedir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";

import { decodeText } from "@steppe/shared/text";

import type { FunctionContext, FunctionTable } from "../function.js";
import { HclSet } from "../values.js";
import { define } from "./parameters.js";

const FILE_BYTES_MAX = 4 * 1024 * 1024;
const FILES_MAX = 10_000;

/**
 * Resolves a path against the job file's directory. Throws if there is no directory, because a server must not read
 * files for its clients.
 */
function resolvePath(path: string, { directory }: FunctionContext): string {
  if (directory === undefined) throw new Error("filesystem function disabled");
  return resolve(directory, expandHome(path));
}

function expandHome(path: string): string {
  return /^~(?=\/|$)/.test(path) ? homedir() + path.slice(1) : path;
}

function read(path: string, context: FunctionContext): Buffer {
  const file = resolvePath(path, context);
  if (statSync(file).size > FILE_BYTES_MAX) throw new Error(`${path} is larger than ${FILE_BYTES_MAX} bytes`);
  return readFileSync(file);
}

/** `*` and `?` match within a path segment, `**` matches across directories, and `{a,b}` matches either. */
function globPattern(glob: string): RegExp {
  const source = glob.replace(/\*\*\/?|[*?{},]|[.+^$()|[\]\\]/g, (part) => {
    if (part.startsWith("**")) return part.endsWith("/") ? "(?:[^/]+/)*" : ".*";
    const special: Readonly<Record<string, string>> = { "*": "[^/]*", "?": "[^/]", "{": "(?:", "}": ")", ",": "|" };
    return special[part] ?? `\\${part}`;
  });
  return new RegExp(`^${source}$`);
}

function fileSet(directory: string, glob: string): HclSet {
  const pattern = globPattern(glob);
  const found: string[] = [];
  const walk = (prefix: string): void => {
    for (const entry of readdirSync(join(directory, prefix), { withFileTypes: true })) {
      if (found.length >= FILES_MAX) throw new Error(`more than ${FILES_MAX} files`);
      const path = prefix + entry.name;
      if (entry.isDirectory()) walk(`${path}/`);
      else if (pattern.test(path)) found.push(path);
    }
  };
  walk("");
  return new HclSet(found);
}

export const fileFunctions: FunctionTable = {
  abspath: define({ path: "string" }, ({ path }, context) => resolvePath(path, context)),
  basename: define({ path: "string" }, ({ path }) => basename(path)),
  dirname: define({ path: "string" }, ({ path }) => dirname(path)),
  file: define({ path: "string" }, ({ path }, context) => decodeText(read(path, context), path)),
  filebase64: define({ path: "string" }, ({ path }, context) => read(path, context).toString("base64")),
  fileexists: define({ path: "string" }, ({ path }, context) => existsSync(resolvePath(path, context))),
  fileset: define({ path: "string", pattern: "string" }, ({ path, pattern }, context) =>
    fileSet(resolvePath(path, context), pattern),
  ),
  pathexpand: define({ path: "string" }, ({ path }, { directory }) => {
    if (directory === undefined) throw new Error("filesystem function disabled");
    return expandHome(path);
  }),
  templatefile: define({ path: "string", variables: "object" }, ({ path, variables }, context) =>
    context.renderTemplate(decodeText(read(path, context), path), path, variables),
  ),
};
