import { chmod, mkdir, stat } from "node:fs/promises";

const GROUP_AND_OTHERS = 0o077;

/**
 * Creates a directory that only its owner can access, whatever the umask: the log and the rows hold the secrets of
 * tokens and nodes. An existing directory of this user gets the same mode.
 */
export async function makePrivateDirectory(path: string): Promise<void> {
  await mkdir(path, { recursive: true, mode: 0o700 });
  const { mode, uid } = await stat(path);
  if ((mode & GROUP_AND_OTHERS) !== 0 && uid === process.getuid?.()) await chmod(path, 0o700);
}
