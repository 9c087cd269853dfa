import { lchown, readdir } from "node:fs/promises";
import * as path from "node:path";

/** The owner of a task's files. */
export interface TaskOwner {
  readonly uid: number;
  readonly gid: number;
}

/** Changes the owner of a file, or of a directory and its contents. Does not follow symlinks. */
export async function chownTree({ uid, gid }: TaskOwner, file: string): Promise<void> {
  await lchown(file, uid, gid);
  const entries = await readdir(file, { withFileTypes: true }).catch(() => []);
  for (const entry of entries) {
    const inner = path.join(file, entry.name);
    if (entry.isDirectory()) await chownTree({ uid, gid }, inner);
    else await lchown(inner, uid, gid);
  }
}
