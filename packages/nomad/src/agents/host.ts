import { readFile, statfs } from "node:fs/promises";
import { Session } from "node:inspector";
import { machine, networkInterfaces, release, type as kernelName, version } from "node:os";

import { sleep, systemClock } from "@steppe/shared";

/** Environment variables whose values are redacted. */
const SECRET_NAMES = /token|secret|password|passwd|license|credential|key|auth/i;
const FILE_BYTES_MAX = 64 * 1024;

/** Describes the machine for debugging: kernel, network, name resolution, environment and disk. */
export async function describeHost(): Promise<Record<string, unknown>> {
  return {
    OS: `${kernelName()} ${release()} ${version()} ${machine()}`,
    Network: Object.entries(networkInterfaces()).flatMap(([Interface, addresses]) =>
      (addresses ?? []).map(({ address, cidr, mac }) => ({ Interface, Address: cidr ?? address, MAC: mac })),
    ),
    ResolvConf: await fileText("/etc/resolv.conf"),
    Hosts: await fileText("/etc/hosts"),
    Environment: Object.fromEntries(
      Object.entries(process.env).map(([name, value]) => [
        name,
        SECRET_NAMES.test(name) ? "<redacted>" : (value ?? ""),
      ]),
    ),
    Disk: await diskUsage("/"),
  };
}

/** A file's text, or "" if it cannot be read. */
async function fileText(path: string): Promise<string> {
  try {
    return (await readFile(path, "utf8")).slice(0, FILE_BYTES_MAX);
  } catch {
    // A missing file is reported as empty.
    return "";
  }
}

async function diskUsage(path: string): Promise<Record<string, object>> {
  const { bsize, blocks, bavail, bfree } = await statfs(path);
  const DiskMB = (count: number): number => Math.floor((count * bsize) / 1024 / 1024);
  return { [path]: { DiskMB: DiskMB(blocks), AvailableMB: DiskMB(bavail), UsedMB: DiskMB(blocks - bfree) } };
}

/** Records a CPU profile for some seconds, in V8's format. */
export async function cpuProfile(seconds: number): Promise<string> {
  const session = new Session();
  session.connect();
  try {
    const post = (method: string): Promise<unknown> =>
      new Promise((resolve, reject) =>
        session.post(method, (error, result) => (error === null ? resolve(result) : reject(error))),
      );
    await post("Profiler.enable");
    await post("Profiler.start");
    await sleep(systemClock, seconds * 1000);
    const { profile } = (await post("Profiler.stop")) as { profile: unknown };
    return JSON.stringify(profile);
  } finally {
    session.disconnect();
  }
}
