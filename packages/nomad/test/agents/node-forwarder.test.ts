import { once } from "node:events";
import { createServer } from "node:http";

import { afterAll, expect, test } from "@jest/globals";
import { decode, NodeSchema } from "@steppe/structs";

import { makeRequest } from "@steppe/pipeline";
import { NodeForwarder } from "../../src/agents/node-forwarder.js";

const forwarder = new NodeForwarder({ localHandler: () => undefined, region: "global" });
afterAll(() => forwarder.close());

test("a host of the Controller API has no agent to ask: no address is not this very machine", async () => {
  const host = decode(NodeSchema, { Name: "host-1" });
  const answer = forwarder.serve(host, makeRequest({ url: "/v1/client/fs/logs/1" }));
  await expect(answer).rejects.toMatchObject({ code: "nodeWithoutAgent", status: 404 });
});

test("a node gets its own secret, and nothing with which the caller has authenticated", async () => {
  const agent = createServer((request, response) => response.end(JSON.stringify(request.headers)));
  await once(agent.listen(0, "127.0.0.1"), "listening");
  const node = decode(NodeSchema, { SecretID: "of-the-node", HTTPAddr: `127.0.0.1:${agent.address().port}` });
  const headers = {
    "x-nomad-token": "of-the-caller",
    authorization: "Bearer of-the-caller",
    "x-steppe-node-proof": "of-the-caller",
    "sec-websocket-protocol": "steppe.exec, steppe.token.of-the-caller",
  };
  const { body } = await forwarder.serve(node, makeRequest({ url: "/v1/client/stats", headers })).finally(() => {
    agent.close();
    agent.closeAllConnections();
  });
  expect(body.toString()).not.toContain("of-the-caller");
  expect(JSON.parse(body.toString())).toMatchObject({
    "x-steppe-node-secret": "of-the-node",
    "sec-websocket-protocol": "steppe.exec",
  });
});
