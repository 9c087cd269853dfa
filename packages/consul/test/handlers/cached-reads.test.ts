import { afterEach, expect, test } from "@jest/globals";
import { seededRandom } from "@steppe/shared";

import { SEED } from "../../../../test/support/search.js";
import { TestConsul } from "../fixture.js";

const READS = [
  "/v1/health/service/web?passing",
  "/v1/health/service/db?",
  "/v1/health/service/unknown?",
  "/v1/health/checks/web?",
  "/v1/health/node/n0?",
  "/v1/health/state/critical?",
  "/v1/catalog/nodes?",
  "/v1/catalog/services?",
  "/v1/catalog/service/web?tag=a",
  "/v1/catalog/node/n1?",
  "/v1/catalog/node-services/n2?",
  "/v1/kv/a/?recurse",
  "/v1/kv/b/?keys",
  "/v1/kv/?recurse",
];
const RULES = [
  'service "web" { policy = "read" } node_prefix "" { policy = "read" } key_prefix "a/" { policy = "read" }',
  'service_prefix "" { policy = "read" } node "n1" { policy = "read" } key_prefix "" { policy = "read" }',
  'operator = "read"',
];

let consul: TestConsul;
afterEach(() => consul.stop());

test("after any write or change of permissions, each caller's cached response equals a new one", async () => {
  consul = new TestConsul({ acl: true });
  const random = seededRandom(SEED);
  const pick = <T>(...items: T[]): T => items[Math.floor(random.next() * items.length)] as T;
  const { SecretID: root } = await consul.json<{ SecretID: string }>("PUT", "/v1/acl/bootstrap");
  const put = (url: string, body: unknown) => consul.json<{ ID: string; SecretID: string }>("PUT", url, body, root);
  const { ID: policy } = await put("/v1/acl/policy", { Name: "changing", Rules: RULES[0] });
  const { ID: fixed } = await put("/v1/acl/policy", { Name: "fixed", Rules: RULES[1] });
  const tokens = [root, ""];
  for (const ID of [policy, fixed]) tokens.push((await put("/v1/acl/token", { Policies: [{ ID }] })).SecretID);

  const [node, service] = [() => pick("n0", "n1", "n2"), () => pick("web", "db")];
  const key = () => `/v1/kv/${pick("a", "b", "c")}/${pick(1, 2)}`;
  const register = () => {
    const ID = service();
    return put("/v1/catalog/register", {
      Node: node(),
      Address: pick("127.0.0.1", "127.0.0.2"),
      Service: { ID, Service: ID, Tags: [pick("a", "b")] },
      Check: { Name: pick("one", "two"), ServiceID: pick(ID, ""), Status: pick("passing", "critical") },
    });
  };
  const writes = [
    register,
    register,
    () => put("/v1/catalog/deregister", { Node: node(), ...pick({}, { ServiceID: service() }, { CheckID: "one" }) }),
    () => put(key(), String(random.next())),
    () => consul.json("DELETE", key(), undefined, root),
    () => put(`/v1/acl/policy/${policy}`, { Name: "changing", Rules: pick(...RULES) }),
  ];

  for (let step = 0; step < 40; step++) {
    await pick<() => Promise<unknown>>(...writes)();
    for (const url of READS)
      for (const token of tokens) {
        // No earlier request had this parameter, so no cache has its response.
        const fresh = await consul.ask("GET", `${url}&unused=${step}-${tokens.indexOf(token)}`, undefined, token);
        expect([step, url, await consul.ask("GET", url, undefined, token)]).toEqual([step, url, fresh]);
      }
  }
});
