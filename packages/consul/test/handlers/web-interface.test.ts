import { afterEach, beforeEach, expect, test } from "@jest/globals";
import type { KeyDetails, KeyList, ServiceOverview, ServiceRegistration, VisibleRows } from "@steppe/structs";

import { until } from "../../../../test/support/until.js";
import { uuid } from "../../../nomad/test/handlers/fixture.js";
import { TestConsul } from "../fixture.js";

const NODE = uuid("a");
const BASE = "/v1/internal/steppe";
let consul: TestConsul;
let root: string;

const put = <T>(url: string, body?: unknown) => consul.json<T>("PUT", url, body, root);
const get = <T>(path: string, token = root) => consul.json<T>("GET", BASE + path, undefined, token);
const keyPath = (key: string) => `/v1/kv/${encodeURIComponent(key)}`;

async function tokenWith(Rules: string): Promise<string> {
  const { ID } = await put<{ ID: string }>("/v1/acl/policy", { Name: `p${Rules.length}`, Rules });
  return (await put<{ SecretID: string }>("/v1/acl/token", { Policies: [{ ID }] })).SecretID;
}

function register(ID: string, Status: string, fields: Partial<ServiceRegistration> = {}): void {
  const Checks = [{ ID, Name: "up", Type: "tcp", Status, Output: Status === "critical" ? "refused" : "" }];
  const place = { Namespace: "default", NodeID: NODE, Datacenter: "dc1", JobID: "web", AllocID: uuid("b") };
  const row = {
    ID: `_nomad-task-${ID}`,
    ServiceName: "web",
    Address: "10.0.0.1",
    Port: 80,
    Checks,
    ...place,
    ...fields,
  };
  consul.server.apply("servicesUpdate", { nodeID: NODE, upserts: [row as ServiceRegistration], deletes: [] });
}

const services = async (query = "", token = root) =>
  (await get<VisibleRows<ServiceOverview>>(`/services${query}`, token)).Rows.map(
    ({ Name, Namespace, Sources, Counts }) =>
      `${Name}@${Namespace} ${Sources.join()} ${Counts.passing}/${Counts.warning}/${Counts.critical}`,
  );

beforeEach(async () => {
  consul = new TestConsul({ acl: true });
  ({ SecretID: root } = await consul.json<{ SecretID: string }>("PUT", "/v1/acl/bootstrap"));
  await consul.server.addNode(NODE);
});
afterEach(() => consul.stop());

test("jobs' services are listed without the catalog, and once when it has them too", async () => {
  register("1", "passing", { Provider: "consul" });
  register("2", "critical", { Provider: "nomad" });
  register("3", "pending", { Namespace: "ops" });
  expect(await services()).toEqual(["web@default consul,nomad 1/0/1", "web@ops nomad 0/0/1"]);
  consul.loops.start();
  const Check = { Name: "disk", Status: "warning" };
  await put("/v1/catalog/register", { Node: "far", Address: "10.0.0.9", Service: { Service: "web" }, Check });
  await until(() => consul.server.state.byIndex("catalogServices", "byName", "web").length === 4, "the catalog");
  expect(await services("?search=WE")).toEqual(["web@default consul,nomad,catalog 1/1/1", "web@ops nomad 0/0/1"]);
  expect(await services("?namespace=ops")).toEqual(["web@ops nomad 0/0/1"]);
  expect(await get("/instances?node=far")).toMatchObject({
    Rows: [{ Address: "10.0.0.9", Status: "warning", Owner: null, Checks: [{ Name: "disk", OfNode: true }] }],
  });

  const reader = await tokenWith('service "web" { policy = "read" }\nnode_prefix "" { policy = "read" }');
  expect(await services("", reader)).toEqual(["web@ catalog 1/1/2"]);
  expect(await get("/instances?job=web", reader)).toMatchObject({ Rows: [] });
  expect(await services("", await tokenWith('service "web" { policy = "read" }'))).toEqual([]);
  expect((await consul.ask("GET", `${BASE}/services`)).status).toBe(403);
});

test.each([
  ["/services", () => register("1", "critical")],
  ["/keys?prefix=app/", () => consul.ask("DELETE", "/v1/kv/app/a", undefined, root)],
  ["/key/missing", () => put("/v1/kv/missing", "1")],
])("a blocking query of %s returns on a change", async (path, change) => {
  register("1", "passing");
  await put("/v1/kv/app/a", "1");
  const before = await consul.ask("GET", BASE + path, undefined, root);
  const waiting = get(`${path}${path.includes("?") ? "&" : "?"}index=${before.headers["X-Consul-Index"]}`);
  await until(() => consul.api.pipeline.waiting === 1, "the query to wait");
  await change();
  expect(await waiting).not.toEqual(JSON.parse(before.text));
});

test("folders count the keys that the token may read, and a search looks into them", async () => {
  for (const key of ["app/a", "app/db/url", "app/db/user", "app/secret/x", "app.x", "other"])
    await put(keyPath(key), "12345");
  await put(keyPath("app/"), "");
  const token = await tokenWith(
    'key_prefix "app" { policy = "read" }\nkey_prefix "app/db/" { policy = "write" }\nkey_prefix "app/secret" { policy = "deny" }',
  );
  const list = async (query: string) => {
    const { Rows, CanWriteSome, CanWriteAll } = await get<KeyList>(`/keys?${query}`, token);
    return [Rows.map(({ Key, Keys, Bytes }) => `${Key} ${Keys} ${Bytes}`), CanWriteSome, CanWriteAll];
  };
  expect(await list("")).toEqual([["app.x 1 5", "app/ 4 15"], true, false]);
  expect(await list("prefix=app/")).toEqual([["app/a 1 5", "app/db/ 2 10"], true, false]);
  expect(await list("prefix=app/db/&search=URL")).toEqual([["app/db/url 1 5"], true, true]);
  expect(await list("prefix=app/secret/")).toEqual([[], false, false]);
});

test.each(["a/../b", "a//b", "a/", "100% ?#+é"])("the page's requests reach exactly the key %s", async (key) => {
  await put(keyPath("b"), "other");
  expect(await put(`${keyPath(key)}?cas=0&flags=18446744073709551615`, "1")).toBe(true);
  expect(await get<KeyDetails>(`/key/${encodeURIComponent(key)}`)).toMatchObject({
    Entry: { Key: key, Value: "MQ==", Flags: "18446744073709551615" },
  });
  const left = async (folder: string) => {
    await consul.ask("DELETE", `${keyPath(folder)}?recurse=true`, undefined, root);
    return [...consul.server.state.scan("keyValues")].map(({ Key }) => Key);
  };
  expect(await left("/")).toEqual([key, "b"]);
  expect(await left(key)).toEqual(["b"]);
});
