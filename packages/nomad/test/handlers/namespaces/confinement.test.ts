import { expect, test } from "@jest/globals";

import { jobInput, secretOf, TestServer, uuid } from "../fixture.js";

const NODE = uuid("a");

test("a node learns which of its allocations must not use its network, also from stubs", async () => {
  const server = new TestServer();
  await server.addNode(NODE);
  await server.ask("PUT", "/v1/jobs", { Job: jobInput("web") });
  server.place(server.state.get("jobs", "default\0web"), uuid("b"), NODE);
  const confinedBy = async (Capabilities: object) => {
    await server.ask("PUT", "/v1/namespace/default", { Name: "default", Capabilities });
    const path = `/v1/node/${NODE}/assignments?index=${server.state.index}&wait=1ms`;
    const { json } = await server.ask("GET", path, undefined, secretOf(NODE));
    return json[0].ConfinedFrom;
  };

  expect(await confinedBy({})).toBeUndefined();
  expect(await confinedBy({ EnabledNetworkModes: ["cluster"] })).toBe("10.232.0.0/14");
  expect(await confinedBy({ DisabledNetworkModes: ["host"] })).toBe("10.232.0.0/14");
  expect(await confinedBy({ DisabledNetworkModes: ["bridge"] })).toBeUndefined();
});
