// Reads what a bind mount names on the machine that runs the command.
import { readdirSync, readFileSync, type Stats, statSync } from "node:fs";
import { basename, join } from "node:path";

import { errorMessage } from "@steppe/shared";

export interface LocalFile {
  /** Below the directory that was read. Empty if a single file was read. */
  readonly path: string;
  readonly content: Buffer;
  readonly isExecutable: boolean;
}

export type LocalPath =
  | { readonly kind: "absent" }
  | {
      readonly kind: "file" | "directory";
      readonly files: readonly LocalFile[];
      readonly emptyDirectories?: readonly string[];
    }
  | { readonly kind: "unusable"; readonly reason: string };

/** A copy is a template for each file, and is part of the servers' state for every kept version. */
const BYTES_MAX = 2 * 1024 * 1024;
const ENTRIES_MAX = 300;
/** These keep an empty directory in Git, or are left by a file manager. */
const PLACEHOLDER = /^\.(gitkeep|keep|gitignore|DS_Store)$/;
const DATA_FILE =
  /^(PG_VERSION|ibdata1|WiredTiger|acme\.json|appendonly.*|\.minio\.sys)$|\.(db|sqlite3?|rdb|aof|ibd|mdb|wt|kdbx)$/;
const DATA_DIRECTORY = /(^|[._-])(data|db|database|pgdata|storage|uploads?|media|backups?)$/i;

export function readLocalPath(source: string): LocalPath {
  try {
    const status = statSync(source, { throwIfNoEntry: false });
    if (status === undefined) return { kind: "absent" };
    const files: LocalFile[] = [];
    const emptyDirectories: string[] = [];
    collect(source, "", status, { files, emptyDirectories, bytes: 0, entries: 0 });
    if (!status.isDirectory()) return { kind: "file", files };
    return files.every(({ path }) => PLACEHOLDER.test(basename(path)))
      ? { kind: "absent" }
      : { kind: "directory", files, emptyDirectories };
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOTDIR") return { kind: "absent" };
    return { kind: "unusable", reason: errorMessage(error).replace(/^E[A-Z]+: /, "") };
  }
}

function collect(
  root: string,
  path: string,
  status: Stats,
  sum: { files: LocalFile[]; emptyDirectories: string[]; bytes: number; entries: number },
): void {
  const file = join(root, path);
  if (++sum.entries > ENTRIES_MAX) throw new Error(`it has more than ${ENTRIES_MAX} files`);
  if (status.isDirectory()) {
    const { entries } = sum;
    for (const name of readdirSync(file).sort()) {
      const child = statSync(join(file, name), { throwIfNoEntry: false });
      if (child && name !== ".git") collect(root, path === "" ? name : `${path}/${name}`, child, sum);
    }
    if (sum.entries === entries) sum.emptyDirectories.push(path);
    return;
  }
  if (!status.isFile()) throw new Error(`${path || "it"} is neither a file nor a directory`);
  if ((sum.bytes += status.size) > BYTES_MAX) throw new Error(`it is larger than ${BYTES_MAX / 1024 / 1024} MiB`);
  sum.files.push({ path, content: readFileSync(file), isExecutable: (status.mode & 0o100) !== 0 });
}

/** Whether a service probably writes what is there, and expects to find it again. */
export function looksLikeData(source: string, target: string, files: readonly LocalFile[]): boolean {
  const isDirectory = files.some(({ path }) => path !== "");
  const isData = ({ path, content }: LocalFile): boolean => {
    const name = basename(path || source);
    // A zone file of DNS also ends in `.db`, but is text.
    return DATA_FILE.test(name) && (!name.endsWith(".db") || content.length === 0 || content.includes(0));
  };
  return files.some(isData) || (isDirectory && [source, target].some((path) => DATA_DIRECTORY.test(basename(path))));
}
