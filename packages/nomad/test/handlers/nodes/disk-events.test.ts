import { expect, test } from "@jest/globals";

import { secretOf, TestServer, uuid } from "../fixture.js";

const NODE = uuid("a");

test("a node gets one event when its disk is nearly full, and one when it has room again", async () => {
  const server = new TestServer();
  await server.addNode(NODE);
  const row = server.state.get("nodes", NODE);
  const low = { "unique.storage.low": "/var/lib/steppe" };
  for (const Attributes of [{}, low, low, {}])
    await server.ask("PUT", `/v1/node/${NODE}/register`, { Node: { ...row, Attributes } }, secretOf(NODE));

  expect(server.state.get("nodes", NODE)?.Events.map(({ Message }) => Message)).toEqual([
    "Node registered",
    "The disk of /var/lib/steppe is nearly full: the node takes no additional work",
    "The disk has room again",
  ]);
});
