import { expect, test } from "@jest/globals";
import type { Member } from "@steppe/peers";
import type { ServerMembers } from "@steppe/structs";

import { TestServer, uuid } from "../fixture.js";

const BUILD = "0.2.0+5b0d2c81";

function serverBeside(...others: Partial<Member>[]): TestServer {
  const self = { ...new TestServer().context.members.self(), build: BUILD };
  const all = [self, ...others.map((fields) => ({ ...self, ...fields }))];
  const members = { members: () => all, self: () => self, conflict: () => undefined };
  return new TestServer(undefined, { context: { members } });
}

const membersOf = async (server: TestServer): Promise<ServerMembers> =>
  (await server.get("/v1/agent/members")).json as ServerMembers;
const builtFrom = (revision: string): object => ({
  Attributes: { "steppe.version": "0.2.0", "nomad.revision": revision },
});

test("a member has its version and its revision in separate tags, as in Nomad", async () => {
  expect((await membersOf(serverBeside({ build: "0.1.0" }))).Members).toMatchObject([
    { Tags: { build: "0.2.0", revision: "5b0d2c81" } },
    { Tags: { build: "0.1.0", revision: "" } },
  ]);
});

test("the list of nodes has their builds on request", async () => {
  const server = serverBeside();
  await server.addNode(uuid("a"), "ready", builtFrom("5b0d2c81"));
  expect((await server.get("/v1/nodes?build=true")).json).toMatchObject([{ Build: BUILD }]);
  expect((await server.get("/v1/nodes")).json).not.toHaveProperty("0.Build");
});

test("another version or another revision makes a region mixed", async () => {
  const server = serverBeside({}, { build: "0.1.0", status: "failed" });
  await server.addNode(uuid("a"), "ready", builtFrom("5b0d2c81"));
  await server.addNode(uuid("b"), "ready", builtFrom("ad01b7e3"));
  expect((await membersOf(server)).MixedBuilds).toBe(
    `Region global runs 3 different builds of Steppe: 0.1.0 (1 server), ${BUILD} (2 servers, 1 node), 0.2.0+ad01b7e3 (1 node)`,
  );
  for (const digit of "cdef") await server.addNode(uuid(digit), "ready", builtFrom(digit.repeat(8)));
  expect((await membersOf(server)).MixedBuilds).toMatch(/runs 7 .*dddddddd \(1 node\), \.\.\.$/);
});

test("other regions, servers that have left, and nodes that are down or name no build do not count", async () => {
  const server = serverBeside({ build: "0.1.0", status: "left" }, { build: "0.1.0", region: "eu" });
  await server.addNode(uuid("a"), "down", builtFrom("ad01b7e3"));
  await server.addNode(uuid("b"));
  expect((await server.get("/v1/nodes")).json).toMatchObject([{ Status: "down" }, { Status: "ready" }]);
  expect(await membersOf(server)).not.toHaveProperty("MixedBuilds");
});
