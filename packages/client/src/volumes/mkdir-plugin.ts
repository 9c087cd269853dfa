import { chmod, chown, mkdir, open, rm, stat, statfs } from "node:fs/promises";
import * as path from "node:path";

import type { HostVolumeOperation, HostVolumeReport } from "@steppe/structs";

import { errors } from "../errors/index.js";

export const MKDIR_PLUGIN = { id: "mkdir", version: "0.0.1" } as const;

/** Creates volumes as subdirectories. Parameters: `mode` (default 0700), `uid` and `gid` (default: the agent's). */
export class MkdirPlugin {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Creates the directory. Succeeds if it exists, because the request may be a retry. @throws `volumeParameter` */
  async create({ ID: id, Parameters: parameters }: HostVolumeOperation): Promise<HostVolumeReport> {
    const { mode = "0700", uid = "", gid = "", ...unknown } = parameters ?? {};
    const [first] = Object.keys(unknown);
    if (first !== undefined) throw errors.volumeParameter({ name: first, expected: "mode, uid or gid" });
    if (!/^0?[0-7]{3}$/.test(mode)) throw errors.volumeParameter({ name: "mode", expected: 'a mode such as "0755"' });
    const [owner, group] = [numberOf("uid", uid), numberOf("gid", gid)];
    const hostPath = this.pathOf(id);
    await mkdir(hostPath, { recursive: true });
    if (owner !== undefined || group !== undefined) {
      const before = await stat(hostPath);
      await chown(hostPath, owner ?? before.uid, group ?? before.gid);
    }
    // Set separately, because mkdir's mode is subject to the umask.
    await chmod(hostPath, parseInt(mode, 8));
    // The record of the volume can be on another file system.
    const parent = await open(this.#directory);
    await parent.sync().finally(() => parent.close());
    return { HostPath: hostPath, CapacityBytes: await freeBytes(hostPath) };
  }

  /** Removes the directory with everything in it. */
  async delete(id: string): Promise<void> {
    await rm(this.pathOf(id), { recursive: true, force: true });
  }

  pathOf(id: string): string {
    // The ID becomes a path, so it must not be able to leave the directory.
    if (!/^[0-9a-f-]{36}$/.test(id)) throw errors.volumeParameter({ name: "ID", expected: "a UUID" });
    return path.join(this.#directory, id);
  }
}

/** The free space on the directory's file system. */
export async function freeBytes(directory: string): Promise<number> {
  const { bavail, bsize } = await statfs(directory);
  return bavail * bsize;
}

function numberOf(name: string, text: string): number | undefined {
  if (text === "") return undefined;
  if (!/^\d{1,9}$/.test(text)) throw errors.volumeParameter({ name, expected: "a number" });
  return Number(text);
}
