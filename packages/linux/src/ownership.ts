import { lchown, readdir } from "node:fs/promises";
import * as path from "node:path";

/** Whose a task's files are. */
export interface TaskOwner {
  readonly uid: number;
  readonly gid: number;
}

/** Hands over a file, or a directory with all that is in it. Links are handed over themselves. */
export async function giveTo({ uid, gid }: TaskOwner, file: string): Promise<void> {
  await lchown(file, uid, gid);
  const entries = await readdir(file, { withFileTypes: true }).catch(() => []);
  for (const entry of entries) {
    const inner = path.join(file, entry.name);
    if (entry.isDirectory()) await giveTo({ uid, gid }, inner);
    else await lchown(inner, uid, gid);
  }
}
