import { expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";

import { jobInput, secretOf, TestServer, uuid } from "../fixture.js";

const [ALLOC, NODE, OTHER] = [uuid("a"), uuid("b"), uuid("c")];

test("only an allocation's node gets the login, and only for that registry", async () => {
  const server = new TestServer(systemClock, { acl: true });
  await server.makeRootKey();
  const root = { "x-nomad-token": (await server.ask("PUT", "/v1/acl/bootstrap")).json.SecretID };
  const path = "/v1/var/nomad/registries/a_example_com";
  await server.ask("PUT", path, { Items: { username: "team", password: "hunter2" } }, root);
  await server.ask("PUT", "/v1/jobs", { Job: jobInput("web") }, root);
  for (const node of [NODE, OTHER]) await server.addNode(node);
  server.place(server.state.get("jobs", "default\0web")!, ALLOC, NODE);
  const request = (node: string, headers = secretOf(node), Image = "a.example.com/app") =>
    server.ask("PUT", `/v1/node/${node}/registry-login`, { AllocID: ALLOC, Image }, headers);

  expect((await request(NODE)).json).toMatchObject({ Login: { Username: "team", Password: "hunter2" } });
  expect((await request(NODE, undefined, "b.example.com/app")).json).toMatchObject({ Login: null });
  expect([(await request(NODE, root)).status, (await request(OTHER)).status]).toEqual([403, 403]);
  const Requests = [{ AllocID: ALLOC, TaskName: "t", IdentityName: "" }];
  const [{ JWT }] = (await server.ask("PUT", `/v1/node/${NODE}/identities`, { Requests }, secretOf(NODE))).json
    .Identities;
  expect((await server.get(path, { authorization: `Bearer ${JWT}` })).status).toBe(403);
});
