import { homedir } from "node:os";
import { dirname, isAbsolute, join, relative, resolve, win32 } from "node:path";

import { errorMessage } from "@steppe/shared";

import { parseEnvFile, parseRawEnvFile } from "./env-file.js";
import { decodeFile, type ReadFile, withoutForeignComments } from "./files.js";
import type { InterpolationContext, LookUp } from "./interpolation.js";
import { Budget } from "./limits.js";
import { type Location, printable, quoted, type Report } from "./problems.js";
import { childOf, derive, type Entries, entriesOf, itemsOf, type Node, shown, textOf } from "./tree.js";

interface Sources {
  readonly file: string;
  readonly directory: string;
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly readFile: ReadFile;
}

interface NamedFile {
  readonly path: string;
  /** The place that names the file, and the beginning of a message about it. */
  readonly at: Location;
  readonly subject: string;
  readonly isRequired: boolean;
  readonly isRaw?: boolean;
}

/** The variables of the project, from the process and from env files, and those that its services get. */
export class Variables implements InterpolationContext {
  readonly #values = new Map<string, string>();

  constructor(
    private readonly sources: Sources,
    readonly report: Report,
    /** Relative paths start here. An included project has its own. */
    readonly directory = sources.directory,
    readonly budget = new Budget("once its variables and env files are filled in"),
  ) {
    for (const [name, value] of Object.entries(sources.environment)) if (value !== undefined) this.set(name, value);
    // sudo and cron remove this variable, and `${PWD}/data` must not become `/data`.
    if (!this.#values.has("PWD")) this.set("PWD", sources.directory);
  }

  readonly lookUp: LookUp = (name) => this.#values.get(name);

  set(name: string, value: string): void {
    this.#values.set(name, value);
  }

  /** These variables win over those of an included project's env files. */
  forIncluded(directory: string): Variables {
    const included = new Variables(this.sources, this.report, directory, this.budget);
    for (const [name, value] of this.#values) included.set(name, value);
    return included;
  }

  /** Compose leaves an absolute path as it is, also one of Windows. */
  absolutePath(path: string, directory = this.directory): string {
    if (path.startsWith("~")) return resolve(join(this.sources.environment["HOME"] ?? homedir(), path.slice(1)));
    const isOfWindows = win32.isAbsolute(path) && /^(.:|\\\\)/.test(path);
    return path === "" || isAbsolute(path) || isOfWindows ? path : resolve(directory, path);
  }

  /** Reads the given env files, or `.env` if there are none. The process's variables win. */
  readProjectFiles(paths: readonly string[], at: Location): void {
    const found: Entries = new Map();
    for (const path of paths.length > 0 ? paths : [join(this.directory, ".env")]) {
      const subject = `The env file ${quoted(this.nameOf(path))}`;
      this.#read({ path, at, subject, isRequired: paths.length > 0 }, found, this.lookUp);
    }
    for (const [name, node] of found) if (!this.#values.has(name)) this.set(name, textOf(node));
  }

  /** Fills in the names without a value. Those that no variable has stay null. */
  resolve(names: Node | undefined): Entries {
    const resolved = new Map(entriesOf(names));
    for (const [name, node] of resolved) {
      const value = node.value === null && node.isOmitted !== true ? this.lookUp(name) : undefined;
      if (value !== undefined) resolved.set(name, { ...derive(node, value), isInterpolated: true });
    }
    return resolved;
  }

  /** A service's `environment`, over the variables of its `env_file`. */
  environmentOf(name: string, service: Node): Entries {
    const own = [...this.resolve(childOf(service, "environment"))].filter(([, node]) => node.isOmitted !== true);
    const ownValues = new Map(own.filter(([, node]) => node.value !== null).map(([key, node]) => [key, textOf(node)]));
    const found: Entries = new Map();
    for (const entry of itemsOf(childOf(service, "env_file"))) {
      const file = {
        ...namedFile(name, "env file", childOf(entry, "path") ?? entry),
        isRequired: childOf(entry, "required")?.value !== false,
        isRaw: childOf(entry, "format")?.value === "raw",
      };
      this.#read(file, found, (key) => this.lookUp(key) ?? ownValues.get(key));
    }
    return new Map([...found, ...own]);
  }

  /** A service's `labels`, over those of its `label_file`. */
  labelsOf(name: string, service: Node): Entries {
    const found: Entries = new Map();
    for (const path of itemsOf(childOf(service, "label_file")))
      this.#read(namedFile(name, "label file", path), found, () => undefined);
    return new Map([...found, ...entriesOf(childOf(service, "labels"))]);
  }

  #read(envFile: NamedFile, found: Entries, lookUp: LookUp): void {
    const { report, budget } = this;
    const [content, file] = [this.contentOf(envFile), this.nameOf(envFile.path)];
    if (content === undefined) return;
    budget.spend(envFile.at, 0, content.length);
    const text = decodeFile(withoutForeignComments(content), file);
    (envFile.isRaw === true ? parseRawEnvFile : parseEnvFile)(text, file, found, { report, budget, lookUp });
  }

  /** Undefined for a file that is absent or unreadable, which is reported. */
  contentOf({ path, at, subject, isRequired }: NamedFile): ReturnType<ReadFile> {
    const { report, budget } = this;
    // Counts the look-up too, since aliases can repeat a long list of absent files.
    budget.spend(at, 10, 0);
    let content: ReturnType<ReadFile>;
    try {
      content = this.sources.readFile(path);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      // Python's virtual environments are often in a directory named .env.
      if (code === "EISDIR" && !isRequired) return undefined;
      // The message of a system call has the path, which may hold the value of a variable.
      const reason = code === undefined ? errorMessage(error) : code === "EISDIR" ? "it is a directory" : code;
      return void report.refuse(at, `${subject} cannot be read: ${reason}.`);
    }
    if (content === undefined && isRequired)
      report.refuse(at, `${subject} does not exist. Create it, or correct its path.`);
    return content;
  }

  /** Names a file as the Compose file is named: relative to the same directory, if it lies beside or below it. */
  nameOf(path: string): string {
    const inside = relative(this.sources.directory, path);
    return inside.startsWith("..") || isAbsolute(inside) ? path : join(dirname(this.sources.file), inside);
  }
}

function namedFile(service: string, kind: string, path: Node): NamedFile {
  const subject = `${printable(service)}: the ${kind} ${shown(path, path.written)}`;
  return { path: textOf(path), at: path, subject, isRequired: true };
}
