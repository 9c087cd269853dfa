import { afterEach, describe, expect, test } from "@jest/globals";
import { canonicalizeJob, nodeToken } from "@steppe/structs";

import { until } from "../../../../test/support/until.js";
import { jobInput, secretOf, uuid } from "../../../nomad/test/handlers/fixture.js";
import { TestConsul } from "../fixture.js";

const NODE = uuid("a");
const NODE_TOKEN = nodeToken(NODE, `secret-of-${NODE}`);
const NATIVE = { Connect: { Native: true }, TaskName: "t" };
let consul: TestConsul;
let root: string;
let serial = 0;

async function start(acl = true) {
  consul = new TestConsul({ acl });
  Object.assign(consul.server.context.config, { consulApiEnabled: true });
  root = acl ? (await consul.json<{ SecretID: string }>("PUT", "/v1/acl/bootstrap")).SecretID : "";
  await consul.server.addNode(NODE);
  for (const name of ["prod", "staging"]) await reserve(name);
  // The loops run only once the catalog is in use.
  await consul.json("PUT", "/v1/catalog/register", { Node: "vm", Address: "10.0.0.9" }, root);
  consul.loops.start();
}
afterEach(() => consul.stop());

const send = (method: string, path: string, body?: object) =>
  consul.server.ask(method, path, body, { "x-nomad-token": root });
const reserve = (Name: string, ...ServiceNames: string[]) =>
  send("PUT", "/v1/namespace", { Name, Capabilities: { ServiceNames } });
const purge = (namespace: string) => send("DELETE", `/v1/job/app?namespace=${namespace}&purge=true`);
const stored = (namespace: string) => consul.server.state.get("jobs", `${namespace}\0app`)!;
const notesOf = async (namespace: string) => (await send("GET", `/v1/job/app/why?namespace=${namespace}`)).text;

const jobWith = (Namespace: string, service: object) =>
  jobInput("app", {
    Namespace,
    Meta: { role: "db" },
    TaskGroups: [{ Name: "g", Tasks: [{ Name: "t", Driver: "mock_driver" }], Services: [service] }],
  });

/** Returns `accepted`, or `warned` or `refused` with the first words of the reason. */
async function run(namespace: string, Name: string, more = {}) {
  const { status, text, json } = await send("PUT", "/v1/jobs", { Job: jobWith(namespace, { Name, ...more }) });
  const message = status === 200 ? (json as { Warnings: string }).Warnings : text;
  const reason = /(belongs to|is also used by) namespace "\w+"(?=.*service_names)/.exec(message)?.[0];
  if (status !== 200) return `refused: ${reason ?? text}`;
  return reason ? `warned: ${reason}` : "accepted";
}
const REFUSED = 'refused: belongs to namespace "prod"';

/** Places the namespace's job, and reports its service as a node agent does. */
async function report(Namespace: string, ServiceName: string, more = {}) {
  const AllocID = uuid("b").slice(0, -4) + String(++serial).padStart(4, "0");
  consul.server.place(stored(Namespace), AllocID, NODE);
  const place = { ID: `_nomad-task-${AllocID}`, NodeID: NODE, JobID: "app", AllocID, Namespace, Address: "10.0.0.1" };
  const row = { ...place, ServiceName, Port: 80, Provider: "consul", Tags: [Namespace], ...more };
  await consul.server.ask("PUT", `/v1/node/${NODE}/services`, { Upserts: [row] }, secretOf(NODE));
  return consul.server.state.get("allocations", AllocID)!;
}

const end = ({ ID }: { ID: string }) =>
  consul.server.ask(
    "PUT",
    `/v1/node/${NODE}/allocations`,
    { Allocs: [{ ID, ClientStatus: "complete" }] },
    secretOf(NODE),
  );

/** The namespaces of a service's instances in the catalog, once the leader has copied a later registration. */
async function listed(name: string) {
  const { state } = consul.server;
  const ID = `_nomad-task-marker-${++serial}`;
  const marker = { ID, ServiceName: "marker", Namespace: "default", NodeID: NODE, JobID: "marker", AllocID: "" };
  consul.server.apply("servicesUpdate", { nodeID: NODE, upserts: [marker as never], deletes: [] });
  await until(() => state.get("catalogServices", `n1\0${ID}`), "the marker");
  return state.byIndex("catalogServices", "byName", name).flatMap(({ ServiceTags }) => ServiceTags);
}

const statusOf = async (token: string, request: string, body?: object) =>
  (await consul.ask(...(request.split(" ") as [string, string]), body, token)).status;

describe("a service name", () => {
  test("of another namespace is refused in every spelling, until its job is purged and has ended", async () => {
    await start();
    expect(await run("prod", "db")).toBe("accepted");
    for (const name of ["db", "DB", "db-sidecar-proxy", "${NOMAD_META_role}"])
      expect(await run("staging", name)).toBe(REFUSED);
    expect(await run("staging", "db-${NOMAD_NAMESPACE}")).toBe("accepted");
    await send("DELETE", "/v1/job/app?namespace=prod");
    expect(await run("staging", "db")).toBe(REFUSED);
    const alloc = await report("prod", "db");
    await purge("prod");
    expect(await run("staging", "db")).toBe(REFUSED);
    await end(alloc);
    expect(await run("staging", "db")).toBe("accepted");
  });

  test("goes to one of two jobs that are registered at once", async () => {
    await start();
    const name = "db-${node.datacenter}";
    expect([
      ["accepted", REFUSED],
      [REFUSED.replace("prod", "staging"), "accepted"],
    ]).toContainEqual(await Promise.all([run("prod", name), run("staging", name)]));
  });

  test("is not taken back by a revert", async () => {
    await start();
    for (const name of ["db", "other"]) await run("staging", name);
    await run("prod", "db");
    const { text } = await send("PUT", "/v1/job/app/revert?namespace=staging", { JobID: "app", JobVersion: 0 });
    expect(text).toContain('service "db" belongs to namespace "prod"');
  });

  test("stays with a job that can roll back to it", async () => {
    await start();
    const markStable = (JobVersion: number) =>
      send("PUT", "/v1/job/app/stable?namespace=prod", { JobID: "app", JobVersion, Stable: true });
    await run("prod", "db");
    await markStable(0);
    await send("PUT", "/v1/jobs", { Job: { ...jobWith("prod", { Name: "renamed" }), Update: { AutoRevert: true } } });
    expect(await run("staging", "db")).toBe(REFUSED);
    expect((await send("PUT", "/v1/validate/job", { Job: jobWith("staging", { Name: "db" }) })).text).toContain(
      "belongs",
    );
    await markStable(1);
    expect(await run("staging", "db")).toBe("accepted");
  });

  test("stays reserved while its former owner has a job with it", async () => {
    await start();
    await run("staging", "db");
    await reserve("prod", "db");
    await run("prod", "db");
    expect(await reserve("prod")).toMatchObject({ status: 409, text: expect.stringContaining('jobs of "staging"') });
    expect(await reserve("prod", "d*")).toMatchObject({ status: 200 });
    await purge("staging");
    expect(await reserve("prod")).toMatchObject({ status: 200 });
  });

  test("is not shared by different patterns of one length", async () => {
    await start();
    await Promise.all([reserve("prod", "pay-*"), reserve("staging", "*-api")]);
    expect([await run("staging", "pay-api"), await run("prod", "pay-api")]).toEqual([REFUSED, "accepted"]);
    expect((await reserve("prod", "db-sidecar-proxy")).text).toContain("list the service");
  });

  test("is shared without ACLs, with a warning, unless it is reserved", async () => {
    await start(false);
    await run("prod", "db");
    expect(await run("staging", "db")).toBe('warned: is also used by namespace "prod"');
    await reserve("prod", "db");
    expect(await run("staging", "db")).toBe(REFUSED);
  });

  test("that collided before the upgrade stays in both namespaces until the operator decides", async () => {
    await start();
    for (const namespace of ["prod", "staging"]) {
      const job = canonicalizeJob(jobWith(namespace, { Name: "db" }), { nowNs: 1e18, namespace });
      consul.server.apply("jobRegister", { job } as never, 5);
      await report(namespace, "db");
    }
    expect(await run("staging", "db", { Tags: ["new"] })).toBe('warned: is also used by namespace "prod"');
    expect(await notesOf("prod")).toContain("callers reach either");
    expect(await listed("db")).toEqual(["prod", "staging"]);
    await reserve("prod", "d*");
    expect([await run("staging", "db"), await listed("db")]).toEqual([REFUSED, ["prod"]]);
    await reserve("staging", "d*");
    expect([await run("staging", "db"), await listed("db")]).toEqual(["accepted", ["prod", "staging"]]);
    await reserve("prod", "DB");
    expect(await listed("db")).toEqual(["prod"]);
    expect((await reserve("prod", "two words")).text).toContain("service_names takes");
  });

  test.each([true, false])("of Nomad's provider lists only its owner in the catalog (ACLs: %j)", async (acl) => {
    await start(acl);
    const nomad = { Provider: "nomad" };
    await run("prod", "api", nomad);
    expect(await run("staging", "api", nomad)).toBe('warned: belongs to namespace "prod"');
    await report("staging", "api", nomad);
    const alloc = await report("prod", "api", nomad);
    expect([await run("prod", "api", nomad), await listed("api")]).toEqual(["accepted", ["prod"]]);
    expect((await send("GET", "/v1/service/api?namespace=staging")).json).toMatchObject([{ Tags: ["staging"] }]);
    // Production's callers must not reach staging while production is away.
    await Promise.all([purge("prod"), end(alloc)]);
    await report("staging", "api", nomad);
    expect(await listed("api")).toEqual([]);
    expect([await run("staging", "api", nomad), await listed("api")]).toEqual(["accepted", ["staging", "staging"]]);
  });

  test("that only the node knows gets neither the owner's callers nor its certificate", async () => {
    await start();
    await consul.server.makeRootKey();
    await run("prod", "db", NATIVE);
    expect(await run("staging", "${meta.role}", NATIVE)).toBe("accepted");
    await report("staging", "db");
    const leaf = "GET /v1/agent/connect/ca/leaf/db";
    expect(await statusOf(NODE_TOKEN, leaf)).toBe(403);
    await report("prod", "db");
    expect(await listed("db")).toEqual(["prod"]);
    expect(await notesOf("staging")).toContain("omit this job's instances");
    expect(await statusOf(NODE_TOKEN, `${leaf}?job-namespace=staging`)).toBe(403);
    expect(await statusOf(NODE_TOKEN, `${leaf}?job-namespace=prod`)).toBe(200);
  });

  test("that was written through Consul's API belongs to the default namespace", async () => {
    await start();
    const Listeners = [{ Port: 7001, Services: [{ Name: "shop" }] }];
    await consul.json("PUT", "/v1/config", { Kind: "ingress-gateway", Name: "edge", Listeners }, root);
    await consul.json(
      "PUT",
      "/v1/catalog/register",
      { Node: "vm", Address: "10.0.0.9", Service: { Service: "db" } },
      root,
    );
    for (const name of ["edge", "db"]) {
      expect(await run("staging", name)).toBe('refused: belongs to namespace "default"');
      expect(await run("default", name)).toBe("accepted");
    }
    // The entry that a job's gateway leaves behind does not keep the job from returning.
    await run("staging", "own");
    const alloc = await report("staging", "own", { Kind: "ingress-gateway", Proxy: {} });
    await until(() => consul.server.state.get("configEntries", "ingress-gateway\0own"), "the entry");
    await Promise.all([purge("staging"), end(alloc)]);
    expect(await run("staging", "own")).toBe("accepted");
  });
});

test("a native service authorizes its callers and finds mesh addresses, and nothing else", async () => {
  await start();
  await consul.server.makeRootKey();
  await run("prod", "db", NATIVE);
  const Checks = [{ ID: "1", Name: "MARKER", Type: "tcp", Status: "passing", Output: "MARKER" }];
  await report("prod", "db", { Native: true, Tags: ["MARKER"], Meta: { key: "MARKER" }, Checks });
  const intention = { Action: "allow", Description: "MARKER" };
  await consul.json("PUT", "/v1/connect/intentions/exact?source=front&destination=db", intention, root);
  await run("staging", "own", NATIVE);
  const { jwt } = (await consul.server.context.identities.sign(await report("staging", "own"), "t", ""))!;
  await listed("db");

  const paths =
    "catalog/services catalog/nodes health/state/any health/service/db connect/intentions health/connect/db catalog/connect/db";
  for (const path of paths.split(" "))
    expect(JSON.stringify(await consul.json("GET", `/v1/${path}`, undefined, jwt))).not.toMatch(/MARKER|"n1"/);
  const addresses = () => consul.json("GET", "/v1/health/connect/db", undefined, jwt);
  expect(await addresses()).toMatchObject([{ Service: { Address: "10.0.0.1", Port: 80, Connect: { Native: true } } }]);
  const ClientCertURI = `spiffe://${NODE}.consul/ns/default/dc/global/svc/front`;
  const authorize = (Target: string) => statusOf(jwt, "POST /v1/agent/connect/authorize", { Target, ClientCertURI });
  expect([await authorize("own"), await authorize("db")]).toEqual([200, 403]);
  expect(await statusOf(jwt, "PUT /v1/agent/service/register", { Name: "own" })).toBe(403);

  const Rules = 'service "own" { policy = "deny" }\nservice "db" { policy = "deny" }';
  await consul.json("PUT", "/v1/acl/policy", { Name: "denied", Rules }, root);
  await consul.json("PUT", "/v1/acl/role", { Name: "nomad-tasks-staging", Policies: [{ Name: "denied" }] }, root);
  expect([await authorize("own"), await addresses()]).toEqual([403, []]);
});

test("a node's secret changes only its own node in the catalog, and lists no intentions", async () => {
  await start();
  const on = (Node: string) => ({ Node, Address: "10.0.0.9", SkipNodeUpdate: true, Service: { Service: "db" } });
  await consul.json("PUT", "/v1/catalog/register", on("other"), root);
  for (const [Node, status] of [
    ["n1", 200],
    ["other", 403],
  ] as const) {
    expect(await statusOf(NODE_TOKEN, "PUT /v1/catalog/register", on(Node))).toBe(status);
    expect(await statusOf(NODE_TOKEN, "PUT /v1/catalog/deregister", { Node, ServiceID: "db" })).toBe(status);
  }
  const deletion = [{ Service: { Verb: "delete", Node: "other", Service: { ID: "db", Service: "db" } } }];
  expect(await statusOf(NODE_TOKEN, "PUT /v1/txn", deletion)).toBe(403);
  for (const path of ["connect/intentions", "config/service-intentions"])
    expect(await statusOf(NODE_TOKEN, `GET /v1/${path}`)).toBe(403);
  expect(await statusOf(NODE_TOKEN, "GET /v1/connect/intentions/decisions/db")).toBe(200);
});

test("the indexes of owners leave the state as servers without them have it", async () => {
  await start();
  await run("prod", "db");
  await Promise.all([end(await report("prod", "db")), purge("prod")]);
  let snapshot = "";
  for await (const chunk of consul.server.state.snapshotChunks()) snapshot += Buffer.from(chunk).toString();
  expect(snapshot).toContain("serviceRegistrations/byName");
  expect(snapshot).not.toContain("byOwnedName");
});
