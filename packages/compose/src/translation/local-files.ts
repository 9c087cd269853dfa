// Reads what a bind mount names on the machine that runs the command.
import {
  constants,
  existsSync,
  lstatSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  type Stats,
  statSync,
} from "node:fs";
import { basename, dirname, isAbsolute, join, posix, relative, resolve, sep } from "node:path";

import { errorMessage } from "@steppe/shared";

export interface LocalFile {
  /** Below the directory that was read. Empty if a single file was read. */
  readonly path: string;
  readonly content: Buffer;
  readonly isExecutable: boolean;
  /** Only in an exact copy. */
  readonly access?: { readonly mode: string; readonly uid?: number; readonly gid?: number };
}

export interface LocalTree {
  readonly files: readonly LocalFile[];
  readonly emptyDirectories?: readonly string[];
  readonly links?: readonly { readonly path: string; readonly target: string }[];
}

interface Collected {
  readonly isExact: boolean;
  readonly files: LocalFile[];
  readonly emptyDirectories: string[];
  readonly links: { path: string; target: string }[];
  bytes: number;
  entries: number;
}

export type LocalPath =
  | { readonly kind: "absent" }
  | ({ readonly kind: "file" | "directory" } & LocalTree)
  | { readonly kind: "unusable"; readonly reason: string };

/** A copy is a template for each file, and is part of the servers' state for every kept version. */
const BYTES_MAX = 2 * 1024 * 1024;
const ENTRIES_MAX = 300;
/** These keep an empty directory in Git, or are left by a file manager. */
const PLACEHOLDER = /^\.(gitkeep|keep|gitignore|DS_Store)$/;
const DATA_FILE =
  /^(PG_VERSION|ibdata1|WiredTiger|acme\.json|appendonly.*|\.minio\.sys)$|\.(db|sqlite3?|rdb|aof|ibd|mdb|wt|kdbx)$/;
const SOURCE_FILE =
  /\.([cm]?[jt]sx?|vue|svelte|s?css|py|rb|php|go|rs|java|kt|cs|exs?|c|cpp|h)$|^package(-lock)?\.json$/;
const DATA_DIRECTORY = /(^|[._-])(data|db|database|pgdata|storage|uploads?|media|backups?)$/i;

/** An exact copy keeps modes and links. 0.2.0 kept neither. */
export function readLocalPath(source: string, isExact = false): LocalPath {
  try {
    const status = statSync(source, { throwIfNoEntry: false });
    if (status === undefined) return { kind: "absent" };
    const sum: Collected = { isExact, files: [], emptyDirectories: [], links: [], bytes: 0, entries: 0 };
    collect(source, "", status, sum);
    const { files, emptyDirectories, links } = sum;
    if (!status.isDirectory()) return { kind: "file", files };
    return links.length === 0 && files.every(({ path }) => PLACEHOLDER.test(basename(path)))
      ? { kind: "absent" }
      : { kind: "directory", files, emptyDirectories, links };
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOTDIR") return { kind: "absent" };
    return { kind: "unusable", reason: errorMessage(error).replace(/^E[A-Z]+: /, "") };
  }
}

function collect(root: string, path: string, status: Stats, sum: Collected): void {
  const file = join(root, path);
  if (++sum.entries > ENTRIES_MAX) throw new Error(`it has more than ${ENTRIES_MAX} files`);
  if (status.isDirectory()) {
    const { entries } = sum;
    for (const name of readdirSync(file).sort()) {
      const inner = posix.join(path, name);
      const read = sum.isExact && !leadsToOuterFile(root, inner) ? lstatSync : statSync;
      const child = read(join(root, inner), { throwIfNoEntry: false });
      if (child && name !== ".git") collect(root, inner, child, sum);
    }
    if (sum.entries === entries) sum.emptyDirectories.push(path);
    return;
  }
  if (status.isSymbolicLink()) return void sum.links.push({ path, target: readlinkSync(file) });
  if (!status.isFile()) throw new Error(`${path || "it"} is neither a file nor a directory`);
  if ((sum.bytes += status.size) > BYTES_MAX) throw new Error(`it is larger than ${BYTES_MAX / 1024 / 1024} MiB`);
  const access = sum.isExact && process.platform !== "win32" && { access: accessOf(status) };
  sum.files.push({ path, content: readFileSync(file), isExecutable: (status.mode & 0o100) !== 0, ...access });
}

/** Whether the path is a relative link to something that is not copied. An absolute link is for the container. */
function leadsToOuterFile(root: string, path: string): boolean {
  const file = join(root, path);
  if (!lstatSync(file).isSymbolicLink()) return false;
  const target = readlinkSync(file);
  return (
    !isAbsolute(target) &&
    existsSync(file) &&
    relative(realpathSync(root), resolve(realpathSync(dirname(file)), target)).split(sep)[0] === ".."
  );
}

/**
 * The owner and the group's write permission differ between the machines that run the command, and would replace the
 * task. So they count only where they decide who can use the file.
 */
function accessOf({ mode, uid, gid }: Stats): NonNullable<LocalFile["access"]> {
  const octal = (mask: number): string => (mode & mask).toString(8).padStart(4, "0");
  if ((mode & constants.S_IROTH) === 0) return { mode: octal(0o777), uid, gid };
  return { mode: octal(mode & constants.S_IWOTH ? 0o777 : 0o757) };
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

/** Whether most files are source code. A directory for uploads often has one `index.php`. */
export const looksLikeCode = (source: string, files: readonly LocalFile[]): boolean =>
  files.filter(({ path }) => SOURCE_FILE.test(basename(path || source)) && !path.endsWith("index.php")).length >
  files.length / 2;
