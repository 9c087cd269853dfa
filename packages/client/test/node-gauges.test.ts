import { expect, test } from "@jest/globals";
import type { Node } from "@steppe/structs";

import type { HostStatistics } from "../src/usage/host-statistics.js";
import { type GaugeSources, nodeGauges } from "../src/usage/node-gauges.js";

const disk = (device: string, mountpoint: string) => ({
  ...{ Device: device, Mountpoint: mountpoint, Size: 10, Used: 4, Available: 6, UsedPercent: 40, InodesUsedPercent: 1 },
});

test("no series comes twice, however often a disk is mounted", async () => {
  const reading = {
    CPU: [],
    DiskStats: [disk("/dev/vda", "/"), disk("/dev/vda", "/var"), disk("/dev/vdb", "/srv")],
    Memory: { Total: 1, Available: 1, Used: 0, Free: 1 },
    Uptime: 1,
  };
  const resources = { Cpu: { CpuShares: 1 }, Memory: { MemoryMB: 1 }, Disk: { DiskMB: 1 } };
  const sources: GaugeSources = {
    node: { ID: "n", NodeResources: resources, ReservedResources: resources } as unknown as Node,
    host: { read: () => Promise.resolve(reading) } as unknown as HostStatistics,
    allocations: [],
    taskStatistics: () => Promise.resolve([]),
  };
  const series = (await nodeGauges(sources)).map(({ name, labels }) => JSON.stringify([name, labels]));
  expect(new Set(series).size).toBe(series.length);
  expect(series.filter((one) => one.includes("host.disk.size"))).toHaveLength(2);
});
