import { afterEach, beforeEach, expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { CONFIG_ENTRY_SHAPES } from "../../src/mesh/config-entry-kinds.js";
import { TestConsul } from "../fixture.js";

const INDEXES = { CreateIndex: 0, ModifyIndex: 0 };

let consul: TestConsul;
let root: string;

const get = (path: string) => consul.json("GET", path, undefined, root);
const put = (path: string, body: unknown) => consul.ask("PUT", path, body, root);

beforeEach(async () => {
  consul = new TestConsul({ acl: true });
  root = (await consul.json<{ SecretID: string }>("PUT", "/v1/acl/bootstrap")).SecretID;
});
afterEach(() => consul.stop());

test("a configuration entry of an earlier version reads with canonical keys, or whole if it is invalid", async () => {
  const store = (Name: string, Entry: Record<string, unknown>) =>
    consul.server.apply("configEntrySet", { entry: { Kind: "service-defaults", Name, Entry, ...INDEXES } });
  store("a", { kind: "service-defaults", protocol: "http" });
  store("b", { Protocl: "http" });
  const common = {
    Kind: "service-defaults",
    TransparentProxy: {},
    MeshGateway: {},
    Expose: {},
    CreateIndex: expect.any(Number),
    ModifyIndex: expect.any(Number),
  };
  expect(await get("/v1/config/service-defaults")).toEqual([
    { ...common, Name: "a", Protocol: "http" },
    { ...common, Name: "b", Protocl: "http" },
  ]);
});

test("any JSON in a configuration entry is refused with 400, or has a stable canonical form", async () => {
  const key = fc.constantFrom("meta", "Expose", "paths", "config", "routes", "connect_timeout", "subsets", "__proto__");
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.jsonValue({ maxDepth: 0 }),
      fc.constant("90s"),
      fc.array(tie("value"), { maxLength: 2 }),
      fc.dictionary(key, tie("value"), { maxKeys: 2 }),
    ),
  }));
  const property = fc.property(fc.constantFrom(...CONFIG_ENTRY_SHAPES.values()), key, value, (shape, name, given) => {
    let canonical;
    try {
      canonical = shape({ [name]: given }, "");
    } catch (error) {
      return expect(error).toMatchObject({ status: 400 });
    }
    expect(JSON.stringify(shape(canonical, ""))).toBe(JSON.stringify(canonical));
  });
  await fc.assert(property, { numRuns: 1000 });
});

test("a prepared query keeps its Targets, and fails over to them", async () => {
  const Failover = { Targets: [{ Datacenter: "dc2" }] };
  const { ID } = await consul.json<{ ID: string }>(
    "POST",
    "/v1/query",
    { Service: { Service: "web", Failover } },
    root,
  );
  expect(await get(`/v1/query/${ID}`)).toMatchObject([{ Service: { Failover: { ...Failover, Datacenters: [] } } }]);
  expect(await get(`/v1/query/${ID}/execute`)).toMatchObject({ Wanted: { Failover: { Datacenters: ["dc2"] } } });
});

test.each([{ Connect: true }, { Peer: "p" }, { SamenessGroup: "g" }, { Failover: { Targets: [{ Peer: "p" }] } }])(
  "a prepared query with %j is refused",
  async (fields) => {
    const response = await consul.ask("POST", "/v1/query", { Service: { Service: "web", ...fields } }, root);
    expect(response).toMatchObject({ status: 501, text: expect.stringContaining("is not supported") });
  },
);

test("the anonymous token keeps its description", async () => {
  const path = "/v1/acl/token/00000000-0000-0000-0000-000000000002";
  await put(path, { Description: "for DNS" });
  expect(await get(path)).toMatchObject({ Description: "for DNS" });
});

test("events of an earlier version keep their IDs, and one with an invalid pattern is for nobody", async () => {
  const event = { Name: "e", Payload: "", ServiceFilter: "", TagFilter: "", Version: 1, LTime: 0, ...INDEXES };
  for (const NodeFilter of ["(", "n1", "n2"])
    consul.server.apply("userEventFire", { event: { ...event, ID: `id-${NodeFilter}`, NodeFilter } });
  expect(await get("/v1/event/list")).toMatchObject([{ ID: "id-n1" }]);
});

test("a blocking query for events ends with the next one for its agent", async () => {
  const list = (query: string) => consul.ask("GET", `/v1/event/list?${query}`, undefined, root);
  const blocked = list(`index=${(await list("")).headers["X-Consul-Index"]}`);
  await put("/v1/event/fire/other?node=n2", "");
  await put("/v1/event/fire/own?node=n1", "");
  expect(JSON.parse((await blocked).text)).toMatchObject([{ Name: "own" }]);
});
