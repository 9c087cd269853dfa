import { afterEach, beforeEach, describe, expect, test } from "@jest/globals";
import { LOG_VERSIONS_KEY, ORIGIN_KEY } from "@steppe/peers";
import { SERVER_SETTINGS } from "@steppe/server-context";
import { jobKey, LOG_VERSION } from "@steppe/state";
import { type GroupEntry, NETWORK_ATTRIBUTES, NETWORK_KEYS, NODE_FEATURES, rangeContains } from "@steppe/structs";

import { ClusterNetworkLoop } from "../../../leader/src/cluster-network/network-loop.js";
import { LoopRunner } from "../../../leader/src/loops/loop-runner.js";
import { NotYet, until } from "../../../../test/support/until.js";
import { jobInput, secretOf, TestServer } from "./fixture.js";
import { addWorker, settle } from "./scheduling.js";

let server: TestServer;
let runner: LoopRunner | undefined;
let loop: ClusterNetworkLoop;

const nodeId = (number: number) => `${String(number).padStart(8, "0")}-1111-4111-8111-111111111111`;
const group = (Name: string, network: object = {}, more: object = {}) => ({
  Name,
  Networks: [{ Mode: "cluster", ...network }],
  Tasks: [{ Name: "t", Driver: "mock_driver", Resources: { CPU: 10, MemoryMB: 10 } }],
  ...more,
});
const entries = (prefix: string) => server.state.withPrefix("clusterNetwork", prefix) as GroupEntry[];
const entryOf = (job: string, name = "g", namespace = "default") =>
  entries(NETWORK_KEYS.groups(namespace, job, name))[0];
const subnetOf = (number: number) => entries(NETWORK_KEYS.node(nodeId(number)))[0]?.Assigned;
const allocationsOf = (job: string) => server.state.byIndex("allocations", "byJob", jobKey("default", job));

/** Starts the loop as a new leader with this setting does. */
function lead(range = "10.232.0.0/14"): void {
  runner?.stop();
  const context = { ...server.context, config: { settings: SERVER_SETTINGS.settle({ cluster_network_range: range }) } };
  loop = new ClusterNetworkLoop(context);
  runner = new LoopRunner(context, [loop]);
  runner.start();
}

/** Waits until the loop's events have led it through all work. Its next full pass is a minute away. */
async function caughtUp(): Promise<void> {
  const hasNoWork = () => {
    const key = [...new Set(loop.fullPass.keys(server.state))].find((one) => one && loop.fullPass.hasWork(one));
    if (key) throw new NotYet(JSON.stringify([key, runner?.status()]));
    return true;
  };
  await until(hasNoWork, "the loop", 30_000);
}

async function addNode(number: number, attributes: object = {}): Promise<void> {
  const Attributes = {
    "kernel.name": "linux",
    "steppe.features": NODE_FEATURES.join(),
    [NETWORK_ATTRIBUTES.address]: `10.0.0.${number}`,
    [NETWORK_ATTRIBUTES.loopback]: "true",
    ...attributes,
  };
  await addWorker(server, nodeId(number), { Attributes });
}

const register = (id: string, TaskGroups: object[], more: { Namespace?: string; [field: string]: unknown } = {}) =>
  server.ask("PUT", `/v1/jobs?namespace=${more.Namespace ?? "default"}`, {
    Job: jobInput(id, { TaskGroups, ...more }),
  });

async function run(...args: Parameters<typeof register>): Promise<void> {
  expect((await register(...args)).text).toContain("JobModifyIndex");
  settle(server);
  await caughtUp();
}

async function report(ID: string, ClientStatus: string, Address: string, state: object = {}): Promise<void> {
  const TaskStates = { t: { State: "running", Events: [], ...state } };
  const allocs = [{ ID, ClientStatus, ClientDescription: "", TaskStates, NetworkStatus: { Address } }];
  server.apply("allocClientUpdate", { allocs, evaluations: [], nowNs: 1e18 } as never);
  await caughtUp();
}

const read = async (query: string) =>
  (await server.get(`/v1/node/${nodeId(1)}/cluster-network?${query}`, secretOf(nodeId(1)))).json;

beforeEach(async () => {
  server = new TestServer();
  server.apply("metaSet", { key: LOG_VERSIONS_KEY, value: { 1: LOG_VERSION } });
  await server.ask("PUT", "/v1/namespace/other", { Name: "other" });
  await addNode(1);
  lead();
});

afterEach(() => runner?.stop());

test("a node gets all entries again after a restore, which changes them without a new index in their rows", async () => {
  await run("shop", [group("g")]);
  const after = ({ Index }) => read(`namespaces=default&index=${Index}&wait=1ms`);
  const before = await after({ Index: 0 });
  server.apply("metaSet", { key: ORIGIN_KEY, value: "another cluster" });
  const restored = await after(before);
  expect(restored).toMatchObject({ IsComplete: true, Entries: before.Entries });
  await addNode(2);
  await caughtUp();
  expect(await after(restored)).toMatchObject({ IsComplete: false, Entries: [{ NodeID: nodeId(2) }] });
});

describe("addresses", () => {
  test("nothing is stored or announced before a job uses the network", async () => {
    const heartbeat = async () =>
      (await server.ask("PUT", `/v1/node/${nodeId(1)}/heartbeat`, { Status: "ready" }, secretOf(nodeId(1)))).json;
    await run("plain", [group("g", { Mode: "host" })]);
    expect(server.state.count("clusterNetwork") + server.state.count("clusterNetworkScopes")).toBe(0);
    expect(await heartbeat()).not.toHaveProperty("HasClusterNetwork");
    await run("shop", [group("g")]);
    expect(await heartbeat()).toHaveProperty("HasClusterNetwork", true);
    expect(subnetOf(1)).toMatch(/^10\.23[2-5]\.\d+\.0$/);
  });

  test("a group keeps its address while its job is stopped, and another namespace does not inherit it", async () => {
    await run("shop", [group("g")]);
    const { Assigned } = entryOf("shop");
    await server.ask("DELETE", "/v1/job/shop");
    settle(server);
    await report(allocationsOf("shop")[0].ID, "complete", "");
    expect(entryOf("shop").Assigned).toBe(Assigned);
    await server.ask("DELETE", "/v1/job/shop?purge=true");
    await caughtUp();
    expect(entryOf("shop")).toBeUndefined();
    await run("shop", [group("g")], { Namespace: "other" });
    expect(entryOf("shop", "g", "other").Assigned).not.toBe(Assigned);
  });

  test("a node that was collected gets its subnet again, and one without a usable address gets none", async () => {
    await run("shop", [group("g", {}, { Count: 0 })]);
    const subnet = subnetOf(1);
    await server.ask("PUT", `/v1/node/${nodeId(1)}/purge`);
    await caughtUp();
    expect(subnetOf(1)).toBeUndefined();
    await addNode(2);
    await addNode(3, { [NETWORK_ATTRIBUTES.address]: "10.0.0.3 dev eth0" });
    await addNode(1);
    await caughtUp();
    expect([subnetOf(1), subnetOf(3)]).toEqual([subnet, undefined]);
  });

  test("when the range is used up, what waits gets the next free value, or one of a wider range", async () => {
    lead("10.9.16.0/20");
    for (let number = 2; number <= 17; number++) await addNode(number);
    const groups = Array.from({ length: 256 }, (_, at) => group(`g${at}`, {}, { Count: 0 }));
    await run("many", groups);
    const assigned = () => [...entries("node\0"), ...entries("group\0")].map(({ Assigned }) => Assigned);
    const lacking = () => assigned().filter((one) => one === "").length;
    expect([lacking(), new Set(assigned()).size]).toEqual([4, 15 + 254 + 1]);
    const holder = Array.from({ length: 17 }, (_, at) => at + 1).find(subnetOf)!;
    await server.ask("PUT", `/v1/node/${nodeId(holder)}/purge`);
    await caughtUp();
    expect(lacking()).toBe(3);
    const before = assigned();
    lead("10.9.0.0/19");
    await caughtUp();
    expect(assigned().filter((one, at) => before[at] !== "" && one !== before[at])).toEqual([]);
    expect(new Set(assigned().filter((one) => rangeContains("10.9.0.0/19", one))).size).toBe(16 + 256);
  });

  test("another range waits until no allocation has an address", async () => {
    await run("shop", [group("g")]);
    const [{ ID }] = allocationsOf("shop");
    await report(ID, "running", "10.232.1.2");
    lead("172.20.0.0/16");
    await caughtUp();
    expect(subnetOf(1)).toMatch(/^10\./);
    await report(ID, "complete", "10.232.1.2");
    expect(`${subnetOf(1)} ${entryOf("shop").Assigned}`).toMatch(/^172\.20\.\S+ 172\.20\./);
  });

  test("a parameterized job has no address, and its child has one only while it runs", async () => {
    await run("work", [group("g")], { Type: "batch", ParameterizedJob: {} });
    const { DispatchedJobID: child } = (await server.ask("PUT", "/v1/job/work/dispatch", {})).json;
    await caughtUp();
    expect(entries("group\0")).toEqual([]);
    settle(server);
    await caughtUp();
    expect((await server.get(`/v1/job/${child}/names`)).json).toMatchObject([{ Names: ["g"] }]);
    await report(allocationsOf(child)[0].ID, "complete", "");
    expect(entries("group\0")).toEqual([]);
  });
});

test("targets are the instances that serve, else those that run, and never those that leave or are down", async () => {
  await run("shop", [group("g", {}, { Count: 2 })]);
  const [first, second] = allocationsOf("shop").map(({ ID }) => ID);
  const targets = () => entryOf("shop").Targets.join();
  const setStatus = async (status: string) => {
    server.apply("nodeStatusUpdate", { nodeID: nodeId(1), status, nowMs: 0, evaluations: [] });
    await caughtUp();
  };
  await report(first, "pending", "10.232.1.2");
  expect(targets()).toBe("");
  await report(first, "running", "10.232.1.2", { Health: "unhealthy" });
  await report(second, "running", "10.232.1.3", { Health: "unhealthy" });
  expect(targets()).toBe("10.232.1.2,10.232.1.3");
  await report(first, "running", "10.232.1.2", { Health: "unknown" });
  expect(targets()).toBe("10.232.1.2");
  await report(second, "running", "10.232.1.3", { Health: "starting" });
  expect(targets()).toBe("10.232.1.3");
  await report(second, "running", "10.232.1.3", {
    Health: "healthy",
    Events: [{ Type: "Waiting for shutdown delay" }],
  });
  expect(targets()).toBe("10.232.1.2");
  await setStatus("disconnected");
  expect(targets()).toBe("10.232.1.2");
  await setStatus("down");
  expect(targets()).toBe("");
  expect(subnetOf(1)).toBeDefined();
});

test("a node gets only the changes of the namespaces that it follows, and only with its secret", async () => {
  await run("shop", [group("g"), group("h")]);
  const kinds = ({ Entries }: { Entries: GroupEntry[] }) => Entries.map(({ Kind, TaskGroup }) => TaskGroup ?? Kind);
  const [all, other] = [await read("namespaces=default"), await read("namespaces=other")];
  expect([kinds(all), kinds(other)]).toEqual([
    ["range", "node", "namespace", "g", "h"],
    ["range", "node", "namespace"],
  ]);
  const changed = read(`namespaces=default&index=${all.Index}`);
  const unrelated = read(`namespaces=other&index=${other.Index}`);
  await report(allocationsOf("shop").find(({ TaskGroup }) => TaskGroup === "h")!.ID, "running", "10.232.1.2");
  expect([kinds(await changed), (await changed).IsComplete]).toEqual([["h"], false]);
  await addNode(2);
  expect(kinds(await unrelated)).toEqual(["node"]);
  server.state.dropHistory();
  expect((await read(`namespaces=default&index=${all.Index}`)).IsComplete).toBe(true);
  expect((await server.get(`/v1/node/${nodeId(1)}/cluster-network`, secretOf(nodeId(2)))).status).toBe(403);
});

describe("jobs", () => {
  test.each([
    [[group("g", { Mode: "bridge", Aliases: ["a"] })], "belong into the first network block"],
    [[group("g", { Aliases: ["a b"] })], "is no host name"],
    [[group("g", { Aliases: ["10.0.0.1"] })], "is no host name"],
    [[group("db"), group("g", { Aliases: ["DB"] })], 'belongs to the group "db" already'],
    [[group("g", { CNI: { Args: { IP: "10.232.0.9/24" } } })], "takes no cni block"],
    [[group("g", {}, { Services: [{ Name: "s", PortLabel: "80", AddressMode: "alloc_ipv6" }] })], "no IPv6"],
    [
      [group("g", {}, { Services: [{ Name: "s", PortLabel: "80", Connect: { SidecarService: {} } }] })],
      "invalid network mode",
    ],
  ])("what cannot work is refused: %#", async (groups, reason) => {
    expect((await register("bad", groups)).text).toContain(reason);
    expect(server.state.count("jobs")).toBe(0);
  });

  test("a plan shows a new alias as an update in place", async () => {
    await run("shop", [group("g")]);
    const Job = jobInput("shop", { TaskGroups: [group("g", { Aliases: ["primary"], SearchJob: "base" })] });
    const { json, text } = await server.ask("PUT", "/v1/job/shop/plan", { Job, Diff: true });
    expect(json.Annotations.DesiredTGUpdates.g).toMatchObject({ InPlaceUpdate: 1, DestructiveUpdate: 0 });
    for (const value of ["primary", "base"]) expect(text).toContain(`"New":"${value}"`);
  });

  test("the built-in loopback network needs a guarded mode, and shares its port numbers with the default", async () => {
    const port = (Value: number, HostNetwork = "loopback") => ({ ReservedPorts: [{ Label: "p", Value, HostNetwork }] });
    await run("local", [group("g", port(5432))]);
    expect(allocationsOf("local")[0].AllocatedResources.Shared.Ports).toMatchObject([{ HostIP: "127.0.0.1" }]);
    await run("same", [group("g", port(5432, "default"))]);
    await run("host", [group("g", { Mode: "host", ...port(6000) })]);
    expect([allocationsOf("same").length, allocationsOf("host").length]).toEqual([0, 0]);
    expect((await server.get("/v1/job/host/why")).text).toContain("bridge or cluster");
  });

  test("the built-in private network is the default address, on nodes where that is private", async () => {
    const addressOf = (Address: string) => ({
      NodeNetworks: [{ Mode: "host", Addresses: [{ Alias: "default", Address }] }],
    });
    const { NodeResources } = server.state.get("nodes", nodeId(1))!;
    const port = { Mode: "host", ReservedPorts: [{ Label: "p", Value: 5432, HostNetwork: "private-address" }] };
    for (const [at, address] of ["203.0.113.1", "192.168.7.2"].entries())
      await addWorker(server, nodeId(at + 1), { NodeResources: { ...NodeResources, ...addressOf(address) } });
    await run("db", [group("g", port, { Count: 2 })]);
    expect(allocationsOf("db").map(({ AllocatedResources }) => AllocatedResources.Shared.Ports)).toMatchObject([
      [{ HostIP: "192.168.7.2", HostNetwork: "private-address" }],
    ]);
    expect((await server.get("/v1/job/db/why")).text).toContain("must have a private address");
  });

  test("a job whose names would hide a public domain is refused, unless it has them already", async () => {
    const answer = (ID: string, status: number) => ({
      status,
      text: expect.stringContaining(`api.${ID} leads to the`),
    });
    for (const ID of ["example.com", "Example.co.UK", "example.io"])
      expect(await register(ID, [group("api")])).toMatchObject(answer(ID, 400));
    expect(await register("shop.db", [group("api")])).toMatchObject(answer("shop.db", 200));
    const job = { ...JSON.parse((await server.get("/v1/job/shop.db")).text), ID: "example.org" };
    await server.context.propose("jobRegister", { job, evaluation: null });
    expect(await register(job.ID, [group("api")])).toMatchObject(answer(job.ID, 200));
    expect((await register("example-1.2", [group("api")])).text).not.toContain("looks like a domain");
  });
});
