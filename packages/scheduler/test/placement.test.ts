import { describe, expect, test } from "@jest/globals";
import { type Allocation, DEFAULT_SCHEDULER_CONFIG, type Node, type SchedulerConfig } from "@steppe/structs";
import type { SchedulerResult } from "../src/index.js";
import { type JobOptions, makeJob, makeNode, TestState } from "./fixtures.js";

function place(
  state: TestState,
  options: JobOptions,
  config?: SchedulerConfig,
): SchedulerResult & { live: Allocation[] } {
  const job = makeJob(options);
  const result = state.evaluate(state.register(job), { config });
  state.applyResult(result);
  return { ...result, live: state.liveAllocs(job) };
}

const resources = (state: TestState, fields: Partial<Node["NodeResources"]>): Node["NodeResources"] => ({
  ...makeNode(state.random).NodeResources,
  ...fields,
});
const failure = ({ evaluation }: SchedulerResult) => evaluation.FailedTGAllocs?.["g"];

describe("cores", () => {
  test("are given to one task each, and counted in MHz as well", () => {
    const state = new TestState();
    const Cpu = { CpuShares: 4000, TotalCpuCores: 4, ReservableCpuCores: [0, 1, 2, 3] };
    const ReservedResources = {
      ...makeNode(state.random).ReservedResources,
      Cpu: { CpuShares: 1000, ReservedCpuCores: [0] },
    };
    state.addNode({ NodeResources: resources(state, { Cpu }), ReservedResources });
    const task = { Resources: { Cores: 2, MemoryMB: 64 } };
    const { live } = place(state, { task });
    expect(live[0]?.AllocatedResources.Tasks?.["t"]?.Cpu).toEqual({ CpuShares: 2000, ReservedCores: [1, 2] });
    expect(failure(place(state, { id: "b", task }))?.DimensionExhausted).toEqual({ cpu: 1 });
    const one = place(state, { id: "c", task: { Resources: { Cores: 1, MemoryMB: 64 } } });
    expect(one.live[0]?.AllocatedResources.Tasks?.["t"]?.Cpu.ReservedCores).toEqual([3]);
  });

  test("that a node does not offer cannot be had", () => {
    const state = new TestState();
    state.addNode();
    const result = place(state, { task: { Resources: { Cores: 1, MemoryMB: 64 } } });
    expect(failure(result)?.DimensionExhausted).toEqual({ cores: 1 });
  });
});

describe("devices", () => {
  const gpu = (Name: string, memory: string, ids: string[]) => ({
    Vendor: "nvidia",
    Type: "gpu",
    Name,
    Instances: ids.map((ID) => ({ ID, Healthy: ID !== "broken", HealthDescription: "", Locality: null })),
    Attributes: { memory: { Int: Number(memory.split(" ")[0]), Unit: memory.split(" ")[1] } },
  });
  const asking = (device: Record<string, unknown>) => ({
    task: { Resources: { CPU: 20, MemoryMB: 16, Devices: [{ Count: 1, ...device }] } },
  });
  function withDevices(): TestState {
    const state = new TestState();
    state.addNode();
    const Devices = [gpu("1080ti", "11 GiB", ["a1", "broken"]), gpu("2080ti", "11264 MiB", ["b1", "b2"])];
    state.addNode({ NodeResources: resources(state, { Devices }) });
    return state;
  }
  const given = (live: Allocation[]) => live[0]?.AllocatedResources.Tasks?.["t"]?.Devices;

  test("are found by type, vendor and model, and by what they are", () => {
    const constrained = { Constraints: [{ LTarget: "${device.attr.memory}", Operand: ">=", RTarget: "10 GiB" }] };
    for (const device of [
      { Name: "gpu" },
      { Name: "nvidia/gpu" },
      { Name: "nvidia/gpu/1080ti" },
      { Name: "gpu", ...constrained },
    ])
      expect(given(place(withDevices(), asking(device)).live)?.[0]?.DeviceIDs).toHaveLength(1);
    const tooMuch = { Constraints: [{ LTarget: "${device.attr.memory}", Operand: ">", RTarget: "12 GB" }] };
    expect(failure(place(withDevices(), asking({ Name: "gpu", ...tooMuch })))?.ConstraintFiltered).toEqual({
      "missing devices": 2,
    });
  });

  test("are chosen by affinity, which counts in the node's score", () => {
    const Affinities = [{ LTarget: "${device.model}", Operand: "=", RTarget: "2080ti", Weight: 50 }];
    const { live } = place(withDevices(), asking({ Name: "gpu", Affinities }));
    expect(given(live)).toEqual([{ Vendor: "nvidia", Type: "gpu", Name: "2080ti", DeviceIDs: ["b1"] }]);
    expect(live[0]?.Metrics?.ScoreMetaData?.[0]?.Scores).toMatchObject({ devices: 1 });
  });

  test.each([
    [{ Constraints: [{ LTarget: "${device.ids}", Operand: "set_contains", RTarget: "b2" }] }, ["b2"]],
    [{ Constraints: [{ LTarget: "${device.ids}", Operand: "set_contains", RTarget: "broken" }] }, undefined],
    [{ Constraints: [{ LTarget: "${device.ids}", Operand: "regexp", RTarget: "2$" }] }, ["b2"]],
    [{ Affinities: [{ LTarget: "${device.ids}", Operand: "set_contains", RTarget: "b2,c", Weight: 50 }] }, ["b2"]],
  ])("are selected by their IDs: %j", (conditions, ids) => {
    expect(given(place(withDevices(), asking({ Name: "gpu", ...conditions })).live)?.[0]?.DeviceIDs).toEqual(ids);
  });

  test("stay in use when a new driver renames their model", () => {
    const state = new TestState();
    const node = state.addNode({ NodeResources: resources(state, { Devices: [gpu("GeForce", "8 GiB", ["a"])] }) });
    expect(place(state, asking({ Name: "gpu" })).live).toHaveLength(1);
    state.addNode({ ...node, NodeResources: resources(state, { Devices: [gpu("NVIDIA GeForce", "8 GiB", ["a"])] }) });
    expect(place(state, { id: "more", ...asking({ Name: "gpu" }) }).live).toEqual([]);
  });

  test("are given to one at a time, and broken ones to nobody", () => {
    const state = withDevices();
    const { live } = place(state, { count: 4, ...asking({ Name: "gpu" }) });
    const ids = live.flatMap((alloc) => alloc.AllocatedResources.Tasks?.["t"]?.Devices?.[0]?.DeviceIDs ?? []);
    expect(ids.sort()).toEqual(["a1", "b1", "b2"]);
    expect(failure(place(state, { id: "more", ...asking({ Name: "gpu", Count: 2 }) }))?.DimensionExhausted).toEqual({
      "devices: no devices match request": 1,
    });
  });
});

describe("ports", () => {
  const address = (Alias: string, Address: string) => ({
    Family: "ipv4",
    Alias,
    Address,
    ReservedPorts: "",
    Gateway: "",
  });
  const networks = (...Addresses: ReturnType<typeof address>[]) => ({
    NodeNetworks: [{ Mode: "host", Device: "eth0", MacAddress: "", Speed: 0, Addresses }],
  });

  test("of different host networks do not collide, and a host network that a node lacks rules it out", () => {
    const state = new TestState();
    state.addNode();
    state.addNode({
      NodeResources: resources(state, networks(address("default", "10.0.0.1"), address("public", "1.2.3.4"))),
    });
    const port = (Label: string, HostNetwork: string) => ({ Label, Value: 8080, To: -1, HostNetwork });
    const Networks = [{ Mode: "host", ReservedPorts: [port("in", "default"), port("out", "public")] }];
    const result = place(state, { group: { Networks } });
    expect(result.live[0]?.AllocatedResources.Shared.Ports).toEqual([
      { Label: "in", Value: 8080, To: 8080, HostIP: "10.0.0.1" },
      { Label: "out", Value: 8080, To: 8080, HostIP: "1.2.3.4", HostNetwork: "public" },
    ]);
    const second = failure(place(state, { id: "again", group: { Networks } }));
    expect(second?.ConstraintFiltered).toEqual({ 'missing host network "public" for port "out"': 1 });
    expect(second?.DimensionExhausted).toEqual({ "network: reserved port collision in=8080": 1 });
  });

  test("may be shared by those who say so", () => {
    const state = new TestState();
    state.addNode();
    const shared = { group: { Networks: [{ ReservedPorts: [{ Label: "p", Value: 9090, IgnoreCollision: true }] }] } };
    expect(place(state, { count: 2, ...shared }).live).toHaveLength(2);
    expect(
      place(state, { id: "b", group: { Networks: [{ ReservedPorts: [{ Label: "p", Value: 9090 }] }] } }).live,
    ).toEqual([]);
  });
});

describe("memory", () => {
  const task = { Resources: { CPU: 20, MemoryMB: 64, MemoryMaxMB: 256 } };
  const limit = (live: Allocation[]) => live[0]?.AllocatedResources.Tasks?.["t"]?.Memory;

  test("beyond what is reserved is given only where oversubscription is on, in the region or in the pool", () => {
    const off = new TestState();
    off.addNode();
    expect(limit(place(off, { task }).live)).toEqual({ MemoryMB: 64, MemoryMaxMB: 0 });
    const on = { ...DEFAULT_SCHEDULER_CONFIG, MemoryOversubscriptionEnabled: true };
    expect(limit(place(off, { id: "b", task }, on).live)).toEqual({ MemoryMB: 64, MemoryMaxMB: 256 });
  });
});

test("tasks that do not run at the same time share their node's room", () => {
  const state = new TestState();
  state.addNode();
  const task = (Name: string, CPU: number, Lifecycle: unknown) => ({
    Name,
    Driver: "raw_exec",
    Lifecycle,
    Resources: { CPU, MemoryMB: 16 },
  });
  const Tasks = [task("init", 3000, { Hook: "prestart", Sidecar: false }), task("main", 3500, null)];
  expect(place(state, { group: { Tasks } }).live).toHaveLength(1);
});

test("a node takes no more allocations than it says", () => {
  const state = new TestState();
  state.addNode({ NodeMaxAllocs: 2 });
  const result = place(state, { count: 3 });
  expect(result.live).toHaveLength(2);
  expect(failure(result)?.DimensionExhausted).toEqual({ "max allocations": 1 });
});

test("each allocation may ask for a host volume of its own", () => {
  const state = new TestState();
  const volume = (Name: string) => ({ [Name]: { Name, Path: "/srv", ReadOnly: false, ID: "" } });
  const first = state.addNode({ HostVolumes: volume("data[1]") });
  const second = state.addNode({ HostVolumes: volume("data[0]") });
  const Volumes = { data: { Type: "host", Source: "data", PerAlloc: true } };
  const { live } = place(state, { count: 2, group: { Volumes } });
  const nodes = new Map(live.map(({ Name, NodeID }) => [Name, NodeID]));
  expect(nodes).toEqual(
    new Map([
      ["web.g[0]", second.ID],
      ["web.g[1]", first.ID],
    ]),
  );
});

test("a volume that no node can have keeps an allocation from being placed, and is named", () => {
  const state = new TestState();
  state.addNode({ Attributes: { "steppe.features": "csi" } });
  const result = place(state, { group: { Volumes: { data: { Type: "csi", Source: "disk" } } } });
  expect(result.live).toEqual([]);
  expect(failure(result)?.ConstraintFiltered).toEqual({ "missing CSI Volume disk": 1 });
});

describe("wishes", () => {
  const racks = (state: TestState, ...names: string[]): Map<string, string> =>
    new Map(names.map((rack) => [state.addNode({ Meta: { rack }, ComputedClass: `v1:${rack}` }).ID, rack]));
  const countBy = (live: Allocation[], names: Map<string, string>) => {
    const counts: Record<string, number> = {};
    for (const { NodeID } of live) counts[names.get(NodeID) ?? ""] = (counts[names.get(NodeID) ?? ""] ?? 0) + 1;
    return counts;
  };

  test("affinities draw to some nodes and away from others", () => {
    const state = new TestState();
    const names = racks(state, "a", "b", "c");
    const Affinities = [
      { LTarget: "${meta.rack}", RTarget: "c", Operand: "=", Weight: 100 },
      { LTarget: "${meta.rack}", RTarget: "a", Operand: "=", Weight: -100 },
    ];
    const { live } = place(state, { count: 1, job: { Affinities } });
    expect(countBy(live, names)).toEqual({ c: 1 });
    const scores = live[0]?.Metrics?.ScoreMetaData ?? [];
    expect(scores.map(({ Scores }) => Scores?.["node-affinity"])).toEqual([0.5, 0, -0.5]);
  });

  test("an affinity finds its node from every start of the search, also if other nodes are ruled out", () => {
    for (let turn = 0; turn < 40; turn++) {
      const state = new TestState();
      for (let left = turn; left > 0; left--) state.random.next();
      const names = racks(state, "a", "b", "c", "b", "a");
      const Affinities = [{ LTarget: "${meta.rack}", RTarget: "c", Operand: "=", Weight: 100 }];
      const Constraints = [{ LTarget: "${meta.rack}", RTarget: "b", Operand: "!=" }];
      const { live } = place(state, { count: 1, job: { Affinities, Constraints } });
      expect(countBy(live, names)).toEqual({ c: 1 });
      expect(new Set(live[0]?.Metrics?.ScoreMetaData?.map(({ NodeID }) => NodeID)).size).toBe(3);
    }
  });

  test("spread goes by the targets' percentages, and evenly without them", () => {
    const state = new TestState();
    const names = racks(state, "a", "a", "b", "c");
    const SpreadTarget = [
      { Value: "a", Percent: 70 },
      { Value: "b", Percent: 30 },
    ];
    const targets = place(state, {
      count: 10,
      cpu: 20,
      job: { Spreads: [{ Attribute: "${meta.rack}", Weight: 100, SpreadTarget }] },
    });
    expect(countBy(targets.live, names)).toEqual({ a: 7, b: 3 });
    const even = place(state, {
      id: "even",
      count: 9,
      cpu: 20,
      job: { Spreads: [{ Attribute: "${meta.rack}", Weight: 100 }] },
    });
    expect(countBy(even.live, names)).toEqual({ a: 3, b: 3, c: 3 });
  });

  test("the spread algorithm fills the emptiest node, bin packing the fullest; the pool's choice comes first", () => {
    const filled = (config?: SchedulerConfig, pool?: string): boolean => {
      const state = new TestState();
      if (pool)
        state.apply("nodePoolUpsert", {
          pools: [
            {
              Name: pool,
              Description: "",
              Meta: null,
              SchedulerConfiguration: { SchedulerAlgorithm: "spread" },
              NodeIdentityTTL: 0,
              Hash: null,
              CreateIndex: 0,
              ModifyIndex: 0,
            },
          ],
        });
      const fields = pool ? { NodePool: pool } : {};
      const first = state.addNode(fields);
      place(state, { id: "filler", cpu: 1000, memoryMB: 2000, job: fields }, config);
      state.addNode(fields);
      return place(state, { job: fields }, config).live[0]?.NodeID === first.ID;
    };
    expect(filled()).toBe(true);
    expect(filled({ ...DEFAULT_SCHEDULER_CONFIG, SchedulerAlgorithm: "spread" })).toBe(false);
    expect(filled(undefined, "gpu")).toBe(false);
  });

  test("distinct_property allows as many per value as it says", () => {
    const state = new TestState();
    const names = racks(state, "a", "a", "b");
    const Constraints = [{ LTarget: "${meta.rack}", RTarget: "2", Operand: "distinct_property" }];
    const result = place(state, { count: 6, cpu: 20, job: { Constraints } });
    expect(countBy(result.live, names)).toEqual({ a: 2, b: 2 });
    expect(failure(result)?.ConstraintFiltered).toEqual({ "distinct_property: ${meta.rack}": 3 });
  });

  test.each([
    ["a sticky disk draws back to the node that has it", { EphemeralDisk: { Sticky: true, SizeMB: 10 } }, true],
    [
      "a sticky volume draws back to the node that has it",
      { Volumes: { d: { Name: "d", Type: "host", Source: "data", Sticky: true } } },
      true,
    ],
    ["who keeps nothing goes where it fits best", {}, false],
  ])("%s", (_what, group, returns) => {
    const state = new TestState();
    const HostVolumes = { data: { Name: "data", Path: "/srv/data", ReadOnly: false, ID: "" } };
    const node = state.addNode({ HostVolumes });
    place(state, { group });
    for (let i = 0; i < 5; i++) state.addNode({ HostVolumes });
    const Constraints = [{ LTarget: "${node.unique.id}", RTarget: node.ID, Operand: "!=" }];
    place(state, { id: "other", cpu: 3000, memoryMB: 7000, count: 5, job: { Constraints } });
    const { live } = place(state, { group, task: { Config: { command: "/bin/false" } } });
    expect(live).toMatchObject([{ Job: { Version: 1 } }]);
    expect(live[0]?.NodeID === node.ID).toBe(returns);
  });
});

describe("preemption", () => {
  const enabled: SchedulerConfig = {
    ...DEFAULT_SCHEDULER_CONFIG,
    PreemptionConfig: {
      SystemSchedulerEnabled: true,
      SysBatchSchedulerEnabled: true,
      BatchSchedulerEnabled: true,
      ServiceSchedulerEnabled: true,
    },
  };
  function full(): { state: TestState; low: string } {
    const state = new TestState();
    state.addNode();
    place(state, { id: "low", cpu: 1000, count: 3, job: { Priority: 20 } });
    place(state, { id: "middle", cpu: 1000, job: { Priority: 45 } });
    return { state, low: "low" };
  }

  test.each(["service", "batch", "system", "sysbatch"])(
    "a %s job evicts no more than it must, the least important first",
    (type) => {
      const { state } = full();
      const result = place(state, { id: "high", type, cpu: 2000, job: { Priority: 80 } }, enabled);
      expect(result.live).toHaveLength(1);
      const evicted = [...state.store.scan("allocations")].filter(({ DesiredStatus }) => DesiredStatus === "evict");
      expect(evicted.map(({ JobID }) => JobID)).toEqual(["low", "low"]);
      expect(evicted[0]).toMatchObject({
        PreemptedByAllocation: result.live[0]?.ID,
        DesiredDescription: `Preempted by alloc ID ${result.live[0]?.ID}`,
      });
      expect([...(result.live[0]?.PreemptedAllocations ?? [])].sort()).toEqual(evicted.map(({ ID }) => ID).sort());
      expect(result.createdEvaluations).toMatchObject([
        { TriggeredBy: "preemption", JobID: "low", Priority: 20, Status: "pending" },
      ]);
      expect(result.evaluation.PlanAnnotations?.DesiredTGUpdates?.["g"]).toMatchObject({ Preemptions: 2, Place: 1 });
      expect(result.evaluation.PlanAnnotations?.PreemptedAllocs).toHaveLength(2);
      expect(result.live[0]?.Metrics?.ScoreMetaData?.[0]?.Scores?.["preemption"]).toBeGreaterThan(0);
    },
  );

  test.each([
    { Operand: "distinct_hosts", LTarget: "", RTarget: "true" },
    { Operand: "distinct_property", LTarget: "${node.unique.id}", RTarget: "1" },
  ])("keeps $Operand among the copies that it makes room for", (constraint) => {
    const { state } = full();
    state.addNode();
    place(state, { id: "other", cpu: 1000, count: 4, job: { Priority: 60 } });
    const job = { Priority: 80, Constraints: [constraint] };
    const { live } = place(state, { id: "high", cpu: 1000, count: 3, job }, enabled);
    expect([live.length, new Set(live.map(({ NodeID }) => NodeID)).size]).toEqual([2, 2]);
  });

  test("needs ten points of priority, and to be switched on", () => {
    const near = full();
    expect(place(near.state, { id: "high", cpu: 500, job: { Priority: 29 } }, enabled).live).toEqual([]);
    const off = full();
    expect(place(off.state, { id: "high", cpu: 500, job: { Priority: 90 } }).live).toEqual([]);
    const system = full();
    expect(place(system.state, { id: "high", type: "system", cpu: 500, job: { Priority: 90 } }).live).toHaveLength(1);
  });
});
