import { afterEach, beforeEach, expect, test } from "@jest/globals";
import type { ServiceRegistration } from "@steppe/structs";

import { until } from "../../../../test/until.js";
import { uuid } from "../../../nomad/test/handlers/fixture.js";
import { TestConsul } from "../fixture.js";

const NODE = uuid("a");
const ID = "_nomad-task-1";
let consul: TestConsul;

beforeEach(async () => {
  consul = new TestConsul();
  consul.api.lead(true);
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
