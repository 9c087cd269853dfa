import { afterEach, beforeEach, expect, test } from "@jest/globals";
import type { ServiceRegistration } from "@steppe/structs";

import { until } from "../../../../../test/support/until.js";
import { uuid } from "../../../../nomad/test/handlers/fixture.js";
import { TestConsul } from "../../fixture.js";

const NODE = uuid("a");
const ID = "_nomad-task-1";
let consul: TestConsul;

beforeEach(async () => {
  consul = new TestConsul();
  consul.loops.start();
  await consul.json("PUT", "/v1/catalog/register", { Node: "other", Address: "10.0.0.9" });
  await consul.server.addNode(NODE);
});
afterEach(() => consul.stop());

/** Registers the service as a node agent does, and returns it from the catalog once its check has that status. */
async function register(Status: string, fields: Partial<ServiceRegistration>) {
  const Checks = [{ ID: "1", Name: "up", Type: "tcp", Status, Output: "", Notes: "Call the database team" }];
  const place = { Namespace: "default", NodeID: NODE, Datacenter: "dc1", JobID: "web", AllocID: uuid("b") };
  const row = { ID, ServiceName: "web", Tags: ["replica"], Address: "10.0.0.1", Port: 80, Checks, ...place, ...fields };
  consul.server.apply("servicesUpdate", { nodeID: NODE, upserts: [row as ServiceRegistration], deletes: [] });
  type Entry = { Service: object; Checks: { Name: string; Status: string }[] };
  return await until(async () => {
    const entries = await consul.json<Entry[]>("GET", "/v1/health/service/web");
    return entries.find((entry) => entry.Checks.some((check) => check.Name === "up" && check.Status === Status));
  }, "the service");
}

test("the weights, tagged addresses and notes of a job's service are in the catalog", async () => {
  const { Service, Checks } = await register("passing", {
    Weights: { Passing: 100_000, Warning: 0 },
    TaggedAddresses: { wan: "192.0.2.1", lan: "10.0.0.2:81", lan_ipv6: "[fd00::1]:82", wan_ipv6: "fd00::2" },
  });
  expect(Service).toMatchObject({
    Weights: { Passing: 65_535, Warning: 0 },
    TaggedAddresses: {
      wan: { Address: "192.0.2.1", Port: 80 },
      lan: { Address: "10.0.0.2", Port: 81 },
      lan_ipv6: { Address: "fd00::1", Port: 82 },
      wan_ipv6: { Address: "fd00::2", Port: 80 },
    },
  });
  expect(Checks).toContainEqual(expect.objectContaining({ Notes: "Call the database team" }));
});

test.each([
  [true, "primary"],
  [false, "replica"],
])(
  "with enable_tag_override = %j, a tag that was changed in the catalog ends as %s",
  async (EnableTagOverride, tag) => {
    await register("passing", { EnableTagOverride });
    const Service = { ID, Service: "web", Tags: ["primary"] };
    await consul.json("PUT", "/v1/catalog/register", {
      Node: "n1",
      Address: "10.0.0.1",
      SkipNodeUpdate: true,
      Service,
    });
    expect((await register("critical", { EnableTagOverride })).Service).toMatchObject({
      Tags: [tag],
      EnableTagOverride,
    });
  },
);

test.each(["before", "after"])(
  "a reinstalled machine that registers %s its old node is disconnected does not have that node's instances",
  async (order) => {
    await register("passing", {});
    const { server } = consul;
    const setStatus = (status: string) =>
      server.apply("nodeStatusUpdate", { nodeID: NODE, status, nowMs: 1, message: "", evaluations: [] });
    const successor = { ...server.state.get("nodes", NODE), ID: uuid("c"), SecretID: uuid("d") };
    const isListed = async () => (await consul.json<object[]>("GET", "/v1/catalog/service/web")).length > 0;

    if (order === "after") setStatus("disconnected");
    server.apply("nodeRegister", { node: successor, nowMs: 1, evaluations: [] });
    if (order === "before") setStatus("disconnected");
    await until(async () => !(await isListed()), "the old instance to leave the catalog");

    setStatus("ready");
    await until(isListed, "the instance of the node that has returned");
    expect(consul.loops.status().filter(({ repairs }) => repairs > 0)).toEqual([]);
  },
);

const CheckID = "_nomad-check-1";
const onNode = { Node: "n1", Address: "10.0.0.1", SkipNodeUpdate: true };

test.each([
  ["a deleted service", "deregister", { Node: "n1", ServiceID: ID }],
  ["a deleted check", "deregister", { Node: "n1", CheckID }],
  ["a changed service", "register", { ...onNode, Service: { ID, Service: "other", Port: 1 } }],
  ["a changed check", "register", { ...onNode, Check: { CheckID, Name: "up", ServiceID: ID, Status: "critical" } }],
])("%s of a running job is restored in the catalog without a full pass", async (_, verb, body) => {
  await register("passing", {});
  const { state } = consul.server;
  const { index } = state;
  await consul.json("PUT", `/v1/catalog/${verb}`, body);
  const isRestored = () =>
    state.get("catalogServices", `n1\0${ID}`)?.ServicePort === 80 &&
    state.get("catalogChecks", `n1\0${CheckID}`)?.Status === "passing";
  await until(isRestored, "the service and its check");
  expect(state.get("catalogChecks", `n1\0${CheckID}`)?.ServiceName).toBe("web");
  expect(Math.max(state.tableIndex("catalogServices"), state.tableIndex("catalogChecks"))).toBeGreaterThan(index);
  expect(consul.loops.status().filter(({ repairs }) => repairs > 0)).toEqual([]);
});

/** Registers services of the mesh as a node agent does. */
function registerAll(...rows: object[]): void {
  const place = { Namespace: "default", NodeID: NODE, JobID: "web", AllocID: uuid("b"), Address: "10.0.0.1", Port: 80 };
  const upserts = rows.map((row) => ({ ...place, ...row }) as ServiceRegistration);
  consul.server.apply("servicesUpdate", { nodeID: NODE, upserts, deletes: [] });
}

test("a job's sidecar has the health of its service, wakes its watchers, and gets a virtual address", async () => {
  await register("passing", {});
  const Proxy = { DestinationServiceName: "web", DestinationServiceID: ID };
  registerAll({
    ID: `${ID}-sidecar-proxy`,
    ServiceName: "web-sidecar-proxy",
    Kind: "connect-proxy",
    Port: 21_000,
    Proxy,
  });
  const url = "/v1/health/connect/web?passing";
  const { text, headers } = await until(async () => {
    const answer = await consul.ask("GET", url);
    return answer.text !== "[]" && answer;
  }, "the sidecar");
  expect(JSON.parse(text)).toMatchObject([{ Service: { Kind: "connect-proxy", Port: 21_000, Proxy } }]);
  const waiting = consul.json("GET", `${url}&index=${headers["X-Consul-Index"]}`);
  await register("critical", {});
  await waiting;
  await until(async () => (await consul.ask("GET", url)).text === "[]", "the sidecar to be unhealthy");

  registerAll({ ID: "_nomad-task-2", ServiceName: "Api", Native: true });
  const addresses = () => consul.json<object[]>("GET", "/v1/connect/virtual-addresses");
  await until(async () => (await addresses()).length === 2, "both addresses");
  expect(await addresses()).toMatchObject([
    { Service: "api", Address: "240.0.0.2" },
    { Service: "web", Address: "240.0.0.1" },
  ]);
});

test("a job's gateway gets a config entry, which only the job changes", async () => {
  const Proxy = { Upstreams: [{ DestinationName: "web", LocalBindPort: 8080 }] };
  registerAll({ ID, ServiceName: "edge", Kind: "ingress-gateway", Proxy });
  const gateways = () => consul.json<object[]>("GET", "/v1/health/ingress/web");
  await until(async () => (await gateways()).length > 0, "the gateway");
  expect(await gateways()).toMatchObject([{ Service: { Service: "edge", Port: 8080 } }]);
  const entry = await consul.json("GET", "/v1/config/ingress-gateway/edge");
  expect(entry).toMatchObject({ Listeners: [{ Port: 8080, Protocol: "tcp", Services: [{ Name: "web" }] }] });
  expect((await consul.ask("PUT", "/v1/config", entry)).text).toContain("change its listeners in the job");
});
