import { lchown, lstat, readdir } from "node:fs/promises";

/** The owner of a task's files. */
export interface TaskOwner {
  readonly uid: number;
  readonly gid: number;
}

/** Changes the owner of a file, or of a directory and its contents. Does not follow symlinks. */
export async function chownTree({ uid, gid }: TaskOwner, file: string | Buffer): Promise<void> {
  await lchown(file, uid, gid);
  if (!(await lstat(file)).isDirectory()) return;
  for (const name of await readdir(file, "buffer")) await chownTree({ uid, gid }, joinBytes(file, name));
}

/** Joins the parts of a path whose names need not be UTF-8. */
export const joinBytes = (directory: string | Buffer, name: Buffer): Buffer =>
  Buffer.concat([Buffer.from(directory), Buffer.from("/"), name]);
