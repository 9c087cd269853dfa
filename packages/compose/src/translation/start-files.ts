// Reads how a container starts its program from the files that the project mounts. It runs no script.
import { posix } from "node:path";

import type { Service } from "../model/project.js";

export type Launch = Pick<Service, "image" | "command" | "entrypoint" | "environment" | "working_dir">;
/** By their paths in the container. */
export type MountedFiles = ReadonlyMap<string, Buffer>;

export interface Start {
  /** The words of each command, of the service's own and of its scripts. Known variables are replaced. */
  readonly commands: readonly (readonly string[])[];
  /** With what those commands assign. */
  readonly variables: ReadonlyMap<string, string>;
  /** The arguments of their `cd`, in order. */
  readonly directories: readonly string[];
  /** The lines of the configuration files, and those that a script may write into one. */
  readonly settings: readonly string[];
}

const LINE_CHARACTERS_MAX = 4096;
const WORD_CHARACTERS_MAX = 512;
const DIRECTORIES_MAX = 16;
const VARIABLE = /\$(\w+)|\$\{(\w+)(?::?[-=]([^{}]*))?\}/g;
const SHELL = /(^|\/)(a|ba|da)?sh$/;
const REPLACED_ENTRYPOINT = /\/docker-entrypoint\.sh$/;

const linesOf = (text: string): string[] =>
  text
    .replace(/\\\r?\n/g, " ")
    .split(/\r?\n/)
    .map((line) => line.slice(0, LINE_CHARACTERS_MAX).replace(/(^|\s)#.*/, ""));

/** `readByDefault` matches the paths that the program reads although nothing names them. */
export function startOf(service: Launch, files: MountedFiles, readByDefault: RegExp | undefined): Start {
  const variables = new Map(Object.entries(service.environment ?? {}).map(([name, value]) => [name, value ?? ""]));
  const [commands, settings, directories]: [string[][], string[], string[]] = [[], [], []];
  const named = new Set(variables.values());
  const addSetting = (line: string): void => {
    settings.push(line);
    for (const word of line.split(/[\s="']+/)) named.add(word.replace(/^\.\/|\/(\*[^/]*)?$/g, ""));
  };
  const addCommand = (command: string): void => {
    const words = evaluate(command, variables);
    commands.push(words);
    const directory = words.at(-2) === "cd" ? words.at(-1) : undefined;
    if (directory === "-") directories.pop();
    else if (directory) directories.push(directory);
    addSetting(words.slice(words.indexOf("echo") + 1).join(" "));
  };
  const addScript = (text: string): void => {
    for (const line of linesOf(text)) line.split(/[;&|]+/).forEach(addCommand);
  };
  const isRead = (path: string): boolean =>
    REPLACED_ENTRYPOINT.test(path) ||
    Boolean(readByDefault?.test(path)) ||
    endsOf(path).some((end) => named.has(end)) ||
    (/\.co?nf$/.test(path) && endsOf(posix.dirname(path)).some((end) => named.has(end)));

  const own = [service.entrypoint ?? [], service.command ?? []].flat();
  if (own.some((word) => SHELL.test(word))) addScript(own.join(" "));
  else addCommand(own.join(" "));
  const unread = new Set([...files.keys()].sort());
  for (let path = [...unread].find(isRead); path !== undefined; path = [...unread].find(isRead)) {
    unread.delete(path);
    const text = String(files.get(path));
    if (text.startsWith("#!") || /\.((ba)?sh|env)$/.test(path)) addScript(text);
    else linesOf(path.endsWith(".cnf") ? serverSections(text) : text).forEach(addSetting);
  }
  return { commands, variables, settings, directories: directories.slice(-DIRECTORIES_MAX) };
}

/** MySQL's files also have sections for its clients and tools. */
const serverSections = (text: string): string =>
  text
    .split(/^(?=[[!])/m)
    .filter((section) => /^(?!\[)|^\[(mysqld|mariadbd?|server)[-\d.]*\]/.test(section))
    .join("");

/** The path, and the relative ones that can mean it. */
const endsOf = (path: string): string[] => path.split("/").flatMap((_, at, parts) => parts.slice(at).join("/") || []);

/** Returns the words of a command, and notes its assignments. */
function evaluate(command: string, variables: Map<string, string>): string[] {
  const valueOf = (text: string, bare?: string, braced = "", fallback = text): string =>
    (variables.get(bare ?? braced) || fallback).slice(0, WORD_CHARACTERS_MAX);
  return (command.replace(/["']/g, "").match(/\S+/g) ?? []).map((written, _, [program]) => {
    const word = written.replace(VARIABLE, valueOf).slice(0, WORD_CHARACTERS_MAX);
    const [, name, value = ""] = /^(\w+)=(.*)/.exec(word) ?? [];
    if (name && program !== "echo") variables.set(name, value);
    return word;
  });
}
