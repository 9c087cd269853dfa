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
