import { expect, test } from "@jest/globals";
import { decode, DynamicHostVolumeSchema } from "@steppe/structs";

import { jobInput, TestServer, uuid } from "../fixture.js";
import { addWorker, settle } from "../scheduling.js";

const [FORMER, HOLDER, OTHER] = [uuid("a"), uuid("b"), uuid("c")];
const RESTORE = "steppe backup restore shop -node OTHER_NODE -old-node-is-off";

function addVolume(server: TestServer, ID: string, fields: object): void {
  const volume = { ID, Name: "data", Namespace: "default", State: "ready", HostPath: "/data", ...fields };
  server.apply("hostVolumeUpsert", { volume: decode(DynamicHostVolumeSchema, volume) });
}

/** The job still has the ID of a removed node, from which its volume was moved to node-b. */
async function afterMove({ MemoryMB = 64, isPinned = true } = {}): Promise<TestServer> {
  const server = new TestServer();
  await addWorker(server, HOLDER, { HostVolumes: { data: { Name: "data", ID: uuid("d"), Path: "/data" } } });
  await addWorker(server, OTHER);
  addVolume(server, uuid("d"), { NodeID: HOLDER, FormerNodeIDs: [FORMER] });
  const group = {
    Name: "db",
    Constraints: isPinned ? [{ LTarget: "${node.unique.id}", Operand: "=", RTarget: FORMER }] : [],
    Volumes: { data: { Type: "host", Source: "data" } },
    Tasks: [{ Name: "t", Driver: "mock_driver", Resources: { CPU: 100, MemoryMB } }],
  };
  await server.ask("PUT", "/v1/jobs", { Job: jobInput("shop", { TaskGroups: [group] }) });
  settle(server);
  return server;
}

async function powerOff(server: TestServer): Promise<void> {
  server.apply("nodeStatusUpdate", { nodeID: HOLDER, status: "down", nowMs: 1, evaluations: [] });
  await evaluate(server);
}

async function evaluate(server: TestServer): Promise<void> {
  await server.ask("PUT", "/v1/job/shop/evaluate", {});
  settle(server);
}

/** The job's health, and the answer of `job why`. */
async function reports(server: TestServer): Promise<string[]> {
  const [{ Health }] = (await server.get("/v1/jobs/statuses")).json;
  return [Health.Description, (await server.get("/v1/job/shop/why")).text];
}

test("a group whose moved volume is on a node that is down names that node, and the restore", async () => {
  const server = await afterMove();
  await powerOff(server);
  for (const text of await reports(server)) {
    expect(text).toContain("cannot place group db: its volume data is on node node-b, which is down");
    expect(text).toContain("If that machine runs, start its agent, which loses nothing");
    expect(text).toContain(RESTORE);
    expect(text).not.toContain(FORMER);
  }
});

test("a node that was removed keeps the name that the allocations have", async () => {
  const server = await afterMove();
  server.apply("nodeDelete", { nodeIDs: [HOLDER], evaluations: [] });
  await evaluate(server);
  for (const text of await reports(server)) expect(text).toContain("node-b, which is no longer in the cluster");
});

test("no restore is advised while the volume's node is up, and only lacks room", async () => {
  for (const text of await reports(await afterMove({ MemoryMB: 100_000 }))) expect(text).not.toContain("restore");
});

test("the reasons of the other nodes have the ID of the node that has the volume now", async () => {
  const [, why] = await reports(await afterMove({ MemoryMB: 100_000 }));
  expect(why).toContain(`\${node.unique.id} = ${HOLDER}`);
});

test.each([
  [true, true],
  [false, false],
])(
  "with a volume of that name on another node, a pin (%s) decides whether the group is stranded",
  async (isPinned, is) => {
    const server = await afterMove({ MemoryMB: 100_000, isPinned });
    addVolume(server, uuid("e"), { NodeID: OTHER });
    await powerOff(server);
    expect((await reports(server)).map((text) => text.includes(RESTORE))).toEqual([is, is]);
  },
);
