import { afterEach, beforeEach, expect, test } from "@jest/globals";
import { type Intention, type IntentionDecisions, parseServiceUri, serviceUri } from "@steppe/structs";
import * as fc from "fast-check";

import { parseConfigEntry } from "../../src/handlers/mesh/config-entries.js";
import { TestConsul } from "../fixture.js";

const PATH = "/v1/connect/intentions";
let consul: TestConsul;

beforeEach(() => void (consul = new TestConsul()));
afterEach(() => consul.stop());

const exact = (source: string, destination: string) => `${PATH}/exact?source=${source}&destination=${destination}`;
const entry = (Name: string, Sources: object[], more = {}) => ({ Kind: "service-intentions", Name, Sources, ...more });
const list = async () =>
  (await consul.json<Intention[]>("GET", PATH)).map((one) => `${one.SourceName} ${one.DestinationName} ${one.Action}`);

test("what one form of the API writes, the other two read, change and delete", async () => {
  const { ID } = await consul.json<Intention>("POST", PATH, {
    SourceName: "web",
    DestinationName: "db",
    Action: "allow",
  });
  await consul.json("PUT", exact("default/api", "db"), { Action: "allow" });
  await consul.json("PUT", exact("web", "db"), { Action: "deny" });
  expect(await consul.json("GET", `${PATH}/${ID}`)).toMatchObject({ SourceName: "web", Action: "deny" });
  const stored = await consul.json<{ Sources: object[] }>("GET", "/v1/config/service-intentions/db");
  expect(stored.Sources).toMatchObject([{ Name: "web", Action: "deny" }, { Name: "api" }]);

  await consul.json("PUT", "/v1/config", entry("db", [{ Name: "batch", Action: "allow" }]));
  expect([await list(), (await consul.ask("GET", `${PATH}/${ID}`)).status]).toEqual([["batch db allow"], 404]);
  const batch = await consul.json<Intention>("GET", exact("batch", "db"));
  const moved = await consul.ask("PUT", `${PATH}/${batch.ID}`, { ...batch, DestinationName: "cache" });
  expect(moved.text).toContain("destination cannot change");
  await consul.json("DELETE", `${PATH}/${batch.ID}`);
  expect(await consul.json("GET", "/v1/config/service-intentions")).toEqual([]);
});

test("concurrent writes for one destination are all kept, and wake a waiting sidecar", async () => {
  const { headers } = await consul.ask("GET", `${PATH}/decisions/db`);
  const waiting = consul.json<IntentionDecisions>("GET", `${PATH}/decisions/db?index=${headers["X-Consul-Index"]}`);
  // The first write of a new state has the index that an empty table reports.
  await consul.json("PUT", "/v1/kv/a", "b");
  await consul.json("PUT", exact("*", "*"), { Action: "deny" });
  expect(await waiting).toEqual({ Sources: [], Default: false });
  await Promise.all(
    Array.from({ length: 20 }, (_, at) => consul.json("PUT", exact(`s${at}`, "db"), { Action: "allow" })),
  );
  expect(await list()).toHaveLength(21);
});

test("check, authorize and a sidecar's decisions all follow the most specific intention", async () => {
  const name = fc.constantFrom("a", "b", "*");
  const rules = fc.uniqueArray(fc.tuple(name, name, fc.boolean()), { selector: ([from, to]) => from + to });
  const property = fc.property(rules, async (given) => {
    for (const [from, to, allows] of given)
      await consul.json("PUT", exact(from, to), { Action: allows ? "allow" : "deny" });
    const decisions = await consul.json<IntentionDecisions>("GET", `${PATH}/decisions/a`);
    for (const service of ["a", "b", "c"]) {
      const order = [`${service}a`, "*a", `${service}*`, "**"];
      const [match] = order.flatMap((pair) => given.filter(([from, to]) => from + to === pair));
      const body = {
        Target: "a",
        ClientCertURI: serviceUri({ trustDomain: "t.consul", datacenter: "global", service }),
      };
      expect([
        (await consul.json<{ Allowed: boolean }>("GET", `${PATH}/check?source=${service}&destination=a`)).Allowed,
        (await consul.json<{ Authorized: boolean }>("POST", "/v1/agent/connect/authorize", body)).Authorized,
        decisions.Sources.find(({ Name }) => Name === service)?.Allowed ?? decisions.Default,
      ]).toEqual(Array(3).fill(match?.[2] ?? true));
    }
    for (const [from, to] of given) await consul.json("DELETE", exact(from, to));
  });
  await fc.assert(property, { numRuns: 25 });
});

test("a service's URI gives back its parts, and no text makes the parser throw", async () => {
  const part = fc.string({ unit: "grapheme", minLength: 1 });
  const parts = fc.record({ trustDomain: fc.uuid(), datacenter: part, service: part });
  await fc.assert(fc.property(parts, (given) => expect(parseServiceUri(serviceUri(given))).toEqual(given)));
  for (const text of ["%", "a/b", ""])
    expect(parseServiceUri(`spiffe://t/ns/default/dc/d/svc/${text}`)).toBeUndefined();
});

const HTTP_RULES = { Name: "web", Permissions: [{ Action: "allow", HTTP: { PathPrefix: "/public" } }] };

test("HTTP intentions are refused by name, and those that were stored or are migrated deny", async () => {
  const refusals = [
    await consul.ask("PUT", "/v1/config", entry("db", [HTTP_RULES])),
    await consul.ask("PUT", exact("web", "db"), HTTP_RULES),
    await consul.ask("PUT", "/v1/config", entry("db", [], { JWT: { Providers: [{ Name: "sso" }] } })),
  ];
  for (const { status, text } of refusals)
    expect([status, text]).toEqual([501, expect.stringMatching(/HTTP intention|JWT/)]);

  const sources = [HTTP_RULES, { name: "api", action: "allow" }, { Name: "batch", Peer: "eu", Action: "allow" }];
  const row = { Kind: "service-intentions", Name: "db", Entry: entry("db", sources), CreateIndex: 0, ModifyIndex: 0 };
  consul.server.apply("configEntrySet", { entry: row });
  expect(await list()).toEqual(["api db allow", "web db deny"]);

  const reported: string[] = [];
  consul.server.apply("configEntrySet", {
    entry: parseConfigEntry(entry("db", sources), (name) => reported.push(name)),
  });
  expect([reported, await list()]).toEqual([["web"], ["api db allow", "web db deny"]]);
});

test("a resolver or a splitter is stored only if the mesh follows it", async () => {
  const write = (Kind: string, fields: object) => consul.ask("PUT", "/v1/config", { Kind, Name: "web", ...fields });
  const Subsets = { live: { Filter: "live in Service.Tags" } };
  const followed = await write("service-resolver", { Subsets, DefaultSubset: "live" });
  expect([followed.text, followed.headers["X-Steppe-Warning"]]).toEqual(["true", undefined]);
  expect((await write("service-resolver", { Name: "alias", Redirect: { Service: "web" } })).text).toBe("true");
  const cases: [string, object, string][] = [
    ["service-resolver", { Redirect: { Datacenter: "eu" } }, "does not follow Redirect with a datacenter"],
    ["service-resolver", { Failover: { "*": { Targets: [{ Peer: "p" }] } } }, "does not follow Failover with"],
    ["service-resolver", { LoadBalancer: { Policy: "maglev" } }, "does not follow the LoadBalancer policy maglev"],
    ["service-resolver", { Subsets, DefaultSubset: "old" }, 'the subset "old" is not among Subsets'],
    ["service-resolver", { Subsets: { live: { Filter: "live in" } } }, 'the Filter of the subset "live" is invalid'],
    ["service-splitter", { Splits: [{ Weight: 90 }] }, "must add up to 100, not 90"],
    ["service-splitter", { Splits: [{ Weight: 110 }, { Weight: -10, Service: "b" }] }, "is negative"],
    ["service-splitter", { Splits: [{ Weight: 100, ServiceSubset: "typo" }] }, 'needs the subset "typo"'],
    ["service-resolver", { Redirect: { Service: "b", ServiceSubset: "live" } }, 'in the resolver of "b"'],
    ["service-resolver", { Redirect: { Service: "alias" } }, "the redirects of web, alias form a loop"],
  ];
  for (const [kind, fields, reason] of cases) expect((await write(kind, fields)).text).toContain(reason);
  expect((await write("service-splitter", { Splits: [{ Weight: 100, ServiceSubset: "live" }] })).text).toBe("true");
  expect((await consul.ask("DELETE", "/v1/config/service-resolver/web")).text).toContain("service-splitter/web needs");
  expect(await consul.json("GET", "/v1/config/service-resolver/web")).toMatchObject({ DefaultSubset: "live" });
});

test("routers are stored with a warning, and gateways other than for TCP are refused", async () => {
  const { text, headers } = await consul.ask("PUT", "/v1/config", { Kind: "service-router", Name: "web" });
  expect([text, headers["X-Steppe-Warning"]]).toEqual([
    "true",
    expect.stringContaining("service-router entry is stored, but has no effect"),
  ]);
  const Services = [{ Name: "web" }];
  const ingress = (...Listeners: object[]) => ({ Kind: "ingress-gateway", Name: "edge", Listeners });
  const cases: [object, string][] = [
    [{ Kind: "terminating-gateway", Name: "out" }, '"terminating-gateway" is not supported'],
    [ingress({ Port: 80, Protocol: "http", Services }), 'Protocol "http" is not supported'],
    [ingress({ Port: 80, TLS: { Enabled: true }, Services }), "TLS at a gateway is not supported"],
    [ingress({ Port: 80, Services }, { Port: 80, Services }), "two listeners"],
    [ingress({ Port: 80, Services: [{ Name: "*" }] }), "exactly one service"],
  ];
  for (const [body, reason] of cases) expect((await consul.ask("PUT", "/v1/config", body)).text).toContain(reason);
});

test("with ACLs the default denies, and only `intentions = write` lets a service's owner change that", async () => {
  await consul.stop();
  consul = new TestConsul({ acl: true });
  const { SecretID: root } = await consul.json<{ SecretID: string }>("PUT", "/v1/acl/bootstrap");
  const statuses = async (Name: string, Rules: string) => {
    await consul.json("PUT", "/v1/acl/policy", { Name, Rules }, root);
    const { SecretID } = await consul.json<{ SecretID: string }>(
      "PUT",
      "/v1/acl/token",
      { Policies: [{ Name }] },
      root,
    );
    const answers = [
      await consul.ask("GET", `${PATH}/decisions/db`, undefined, SecretID),
      await consul.ask("PUT", exact("web", "db"), { Action: "deny" }, SecretID),
      await consul.ask("PUT", "/v1/config", entry("db", [{ Name: "web", Action: "deny" }]), SecretID),
      await consul.ask("PUT", exact("web", "*"), { Action: "deny" }, SecretID),
    ];
    return answers.map(({ status }) => status);
  };
  const rule = (block: string, intentions: string) => `${block} {\npolicy = "write"\nintentions = "${intentions}"\n}\n`;
  const [db, all] = ['service "db"', 'service_prefix ""'];
  expect(await statuses("owner", rule(db, ""))).toEqual([200, 403, 403, 403]);
  expect(await statuses("blind", rule(db, "deny"))).toEqual([403, 403, 403, 403]);
  expect(await statuses("guard", rule(db, "write"))).toEqual([200, 200, 200, 403]);
  expect(await statuses("most", rule(all, "write") + rule('service "bank"', "read"))).toEqual([200, 200, 200, 403]);
  expect(await statuses("all", rule(all, "write"))).toEqual([200, 200, 200, 200]);
  expect(await consul.json("GET", `${PATH}/check?source=a&destination=b`, undefined, root)).toEqual({ Allowed: false });
});

test("concurrent intentions for one destination take one log entry each", async () => {
  const { index } = consul.server.state;
  await Promise.all([..."abcdefghij"].map((name) => consul.json("PUT", exact(name, "db"), { Action: "allow" })));
  expect([(await list()).length, consul.server.state.index - index]).toEqual([10, 10]);
});
