import { readFile, statfs } from "node:fs/promises";
import { cpus, freemem, networkInterfaces, totalmem } from "node:os";

import type { HostStatus } from "../schemas/hosts.js";
import type { RunningLaunch } from "./runner.js";

const VCPU_UNITS = 1024;

/** Measures a machine's free resources for the API. Remembers CPU times, to compute utilization since the last call. */
export class HostFacts {
  #times: { idle: number; total: number } | undefined;

  async status(hostID: string, containers: readonly RunningLaunch[]): Promise<HostStatus> {
    const [disk, memoryAvailable] = await Promise.all([statfs("/"), availableMemory()]);
    const diskAvailableRoot = disk.bavail * disk.bsize;
    const idle = this.#idleFraction();
    const numCPU = cpus().length;
    return {
      CPUUtilized: Math.round((1 - idle) * 1000) / 10,
      containerStatus: containers.map(({ id, launchID, engineID, memoryUsed, logTail }) => ({
        CPUUtilization: 0,
        diskAvailableRoot,
        dockerContainerId: id,
        engineID,
        engineInstanceID: "",
        launchID,
        memoryAvailable: 0,
        memoryUsed,
        numGPU: 0,
        logTail,
      })),
      diskAvailableOptAiware: 0,
      diskAvailableRoot,
      hostID,
      memoryAvailable,
      memoryUsed: totalmem() - memoryAvailable,
      numCPU,
      numContainers: containers.length,
      numEngineInstances: containers.length,
      numGPU: 0,
      vCPUAvailable: Math.round(numCPU * idle * VCPU_UNITS),
    };
  }

  #idleFraction(): number {
    const times = { idle: 0, total: 0 };
    for (const { times: each } of cpus()) {
      times.idle += each.idle;
      times.total += each.idle + each.user + each.sys + each.nice + each.irq;
    }
    const before = this.#times ?? { idle: 0, total: 0 };
    this.#times = times;
    const total = times.total - before.total;
    return total > 0 ? Math.min(1, Math.max(0, (times.idle - before.idle) / total)) : 1;
  }
}

/** This machine's non-loopback addresses. */
export function addresses(): string[] {
  return Object.values(networkInterfaces())
    .flatMap((each) => each ?? [])
    .filter(({ internal }) => !internal)
    .map(({ address }) => address);
}

/** Empty if the machine has no /etc/machine-id. */
export async function machineID(): Promise<string> {
  return (await readFile("/etc/machine-id", "utf8").catch(() => "")).trim();
}

/** The bytes of memory available without swapping. The page cache counts as available. */
async function availableMemory(): Promise<number> {
  const text = await readFile("/proc/meminfo", "utf8").catch(() => "");
  const kib = /^MemAvailable:\s+(\d+) kB$/m.exec(text)?.[1];
  return kib === undefined ? freemem() : Number(kib) * 1024;
}
