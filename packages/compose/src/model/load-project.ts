import type { Location, Problem } from "./problems.js";
import type { Project } from "./project.js";

export interface LoadOptions {
  /** The Compose file. Bytes may be UTF-8 or UTF-16. */
  readonly content: string | Uint8Array;
  /** The file's name in messages. */
  readonly file: string;
  /** The absolute directory that relative paths start from, and that holds `.env`. */
  readonly directory: string;
  /** The variables of the process. They win over those of env files. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Absolute paths of the files that replace `.env`. Later ones win. */
  readonly envFiles?: readonly string[] | undefined;
  /** Replaces `COMPOSE_PROFILES`, unless it is empty. */
  readonly profiles?: readonly string[] | undefined;
  /** Wins over `COMPOSE_PROJECT_NAME`, `name` and the directory's name. */
  readonly projectName?: string | undefined;
  /** Reads an env file, or returns undefined if there is none. The default reads regular files from the disk. */
  readonly readFile?: (path: string) => string | Uint8Array | undefined;
}

/** Keys and indexes in the model, such as `["services", "web", "ports", 0]`. */
export type KeyPath = readonly (string | number)[];

export interface LoadedProject {
  /** With problems, this holds what could be read, so that the translator can add its own problems. */
  readonly project: Project;
  readonly problems: readonly Problem[];
  readonly warnings: readonly Problem[];
  /** Where a part of the model is written. For a part that is not written, the nearest enclosing one that is. */
  locate(path: KeyPath): Location;
  /** Whether the value, or one within it, holds text from a variable or an env file. A default is no such text. */
  isInterpolated(path: KeyPath): boolean;
}

export function loadProject(options: LoadOptions): LoadedProject {
  throw new Error(`${options.file}: Compose files cannot be read yet`);
}
