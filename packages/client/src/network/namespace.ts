import { execFile } from "node:child_process";
import { mkdir, rm, statfs, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { errors } from "../errors/index.js";
import type { NamespacePrograms } from "./node-networks.js";

/** Where `ip netns` looks for namespaces too, so that people can look into them: `ip netns exec ALLOCATION ip address`. */
const DIRECTORY = "/run/netns";
/** The kind of file system that a namespace's file belongs to (statfs(2)). */
const NAMESPACE_FILE_SYSTEM = 0x6e736673;
const PROGRAM_MS = 20_000;

export const namespaceFile = (allocationId: string): string => path.join(DIRECTORY, path.basename(allocationId));

/** Whether the file holds a namespace: after a reboot, or its removal, none does. */
export async function isNamespace(file: string): Promise<boolean> {
  return await statfs(file).then(
    ({ type }) => type === NAMESPACE_FILE_SYSTEM,
    () => false,
  );
}

/** A namespace that lasts as long as its file, whoever is in it. @throws `networkFailed` */
export async function makeNamespace(file: string, programs: NamespacePrograms): Promise<void> {
  await makeFile(file, programs);
  await run(programs.unshare, [`--net=${file}`, "/bin/sh", "-c", ":"]);
}

/** Gives the namespace of a process a file, by which others find it. @throws `networkFailed` */
export async function keepNamespace(file: string, pid: number, programs: NamespacePrograms): Promise<void> {
  await makeFile(file, programs);
  await run(programs.mount, ["--bind", `/proc/${pid}/ns/net`, file]);
}

/** The namespace itself ends with the last process in it. @throws `networkFailed` */
export async function dropNamespace(file: string, programs: NamespacePrograms | string): Promise<void> {
  if (await isNamespace(file)) {
    if (typeof programs === "string") throw errors.networkFailed({ reason: programs });
    await run(programs.umount, [file]);
  }
  await rm(file, { force: true });
}

async function makeFile(file: string, programs: NamespacePrograms): Promise<void> {
  // An agent that lost its journal has left one.
  await dropNamespace(file, programs);
  await mkdir(DIRECTORY, { recursive: true, mode: 0o755 });
  await writeFile(file, "", { mode: 0o444 });
}

function run(program: string, args: readonly string[]): Promise<void> {
  return new Promise((resolve, reject) => {
    execFile(program, [...args], { timeout: PROGRAM_MS }, (error, _stdout, stderr) => {
      if (!error) return resolve();
      reject(errors.networkFailed({ reason: stderr.trim() || error.message }, error));
    });
  });
}
