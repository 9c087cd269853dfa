import { expect, test } from "@jest/globals";
import type { Allocation, Node } from "@steppe/structs";

import { findHolder } from "../src/hooks/previous-allocation/held-resources.js";

const NODE = {
  NodeResources: { Memory: { MemoryMB: 1100 }, Custom: { licence: 3 } },
  ReservedResources: { Memory: { MemoryMB: 100 } },
} as unknown as Node;

interface Needs {
  memory?: number;
  licence?: number;
  cores?: number[];
  port?: object;
  task?: object;
}

function local(ID: string, { memory = 10, licence, cores, port, task }: Needs, state?: "stopping" | "terminal") {
  const AllocatedResources = {
    Tasks: {
      t: { Cpu: { CpuShares: 1e6, ReservedCores: cores }, Memory: { MemoryMB: memory, MemoryMaxMB: 0 }, ...task },
    },
    Shared: { Ports: port && [{ HostIP: "10.0.0.1", ...port }], Custom: licence && { licence } },
  };
  const allocation = { ID, AllocatedResources } as unknown as Allocation;
  return { allocation, stopping: state === "stopping", terminal: state === "terminal" };
}

const gpu = (id: string) => ({ task: { Devices: [{ Vendor: "nvidia", Type: "gpu", DeviceIDs: [id] }] } });
const dongle = (id: string) => ({ task: { CustomIDs: { dongle: [id] } } });

function waitsFor(id: string, all: ReturnType<typeof local>[]): string | undefined {
  const held = findHolder(all.find(({ allocation }) => allocation.ID === id)!.allocation, NODE, all);
  return held && `${held.holder.allocation.ID}: ${held.resource}`;
}

test.each<[Needs, Needs, string | undefined]>([
  [{ port: { Value: 80 } }, { port: { Value: 80 } }, "old: port 80 of 10.0.0.1"],
  [{ port: { Value: 80, Count: 5 } }, { port: { Value: 84 } }, "old: port 84 of 10.0.0.1"],
  [{ port: { Value: 80, Count: 5 } }, { port: { Value: 85 } }, undefined],
  [{ port: { Value: 80 } }, { port: { Value: 80, HostIP: "10.0.0.2" } }, undefined],
  [{ cores: [0, 1] }, { cores: [1] }, "old: core 1"],
  [gpu("a"), gpu("a"), "old: device a (nvidia/gpu)"],
  [gpu("a"), gpu("b"), undefined],
  [dongle("a"), dongle("a"), 'old: instance a of the resource "dongle"'],
  [{ licence: 2 }, { licence: 2 }, 'old: the resource "licence"'],
  [{ licence: 2 }, { licence: 1 }, undefined],
  [{ memory: 600 }, { memory: 401 }, "old: memory"],
  [{ memory: 600 }, { memory: 400 }, undefined],
])("beside a stopping allocation with %j, one with %j waits for %s", (held, needed, expected) => {
  expect(waitsFor("new", [local("old", held, "stopping"), local("new", needed)])).toBe(expected);
  expect(waitsFor("new", [local("old", held, "terminal"), local("new", needed)])).toBeUndefined();
});

test("allocations get what becomes free in the order of their arrival", () => {
  const one = { licence: 1 };
  const all = [
    local("a", one, "stopping"),
    local("b", one, "stopping"),
    ...["x", "y", "z"].map((id) => local(id, one)),
  ];
  expect(["x", "y", "z"].map((id) => waitsFor(id, all)?.[0])).toEqual([undefined, "a", "b"]);
});
