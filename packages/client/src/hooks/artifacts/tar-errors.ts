// What is wrong with an artifact's tar archive, and what to do. The library's own texts name its codes and checks, and
// the system's name the agent's temporary directory.
import type { EntryData } from "tar";

const PACK_AGAIN = "check the source, or pack the archive again";

/** The types that the library knows and does not unpack, as a message names them. */
export const SPECIAL_TYPES: Readonly<Record<string, string>> = {
  CharacterDevice: "a device",
  BlockDevice: "a device",
  FIFO: "a named pipe",
};

export const notTar = (cause?: unknown): Error =>
  new Error("it is not a tar archive: check the source, or set the option archive to its format or to false", {
    cause,
  });

export const truncated = (): Error =>
  new Error(`the archive is truncated, since it ends without its end marker: ${PACK_AGAIN}`);

export const damagedHeader = (previous: string | undefined, cause: unknown): Error =>
  new Error(
    `the archive is damaged ${previous === undefined ? "in its first entry" : `after the entry ${previous}`}: ${PACK_AGAIN}`,
    { cause },
  );

export const unsupportedType = ({ path, type }: Pick<EntryData, "path" | "type">): Error =>
  new Error(
    `the entry ${path} is ${SPECIAL_TYPES[type] ?? "of a type"} that cannot be unpacked: pack the archive without it`,
  );

const CONFLICT = "conflicts with another entry, which makes a file of a directory or the reverse: remove one of them";
const TOO_LONG = "has a name that is too long or too deep: shorten it";

/** Explains the failure to create an entry. An error of the node, such as a full disk, stays as it is. */
export function entryError(error: unknown, entry: Pick<EntryData, "path" | "type" | "linkpath">): unknown {
  const problem = problemOf((error as NodeJS.ErrnoException).code ?? "", entry);
  const name = entry.path.replace(/^(\.\/)+/, "");
  const shown = name.length > 200 ? `${name.slice(0, 200)}...` : name;
  return problem === undefined ? error : new Error(`the entry ${shown} ${problem}`, { cause: error });
}

function problemOf(code: string, { path, type, linkpath = "" }: Parameters<typeof entryError>[1]): string | undefined {
  if (code === "ENAMETOOLONG") return TOO_LONG;
  // The library also takes a backslash for a separator.
  if (code === "TAR_ENTRY_ERROR")
    return `${path}/${linkpath}`.split(/[/\\]/).includes("..")
      ? "has `..` in its name or its target: pack the archive with plain relative names"
      : TOO_LONG;
  if (type === "Link" && (code === "ENOENT" || code === "EPERM"))
    return `is a hard link to ${linkpath.replace(/^(\.\/)+/, "")}, which is no earlier file of the archive: pack both together`;
  return ["EEXIST", "EISDIR", "ENOTDIR", "ENOTEMPTY", "ERR_FS_EISDIR"].includes(code) ? CONFLICT : undefined;
}
