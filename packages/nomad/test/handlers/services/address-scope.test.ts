import { beforeEach, expect, test } from "@jest/globals";
import { jobKey } from "@steppe/state";
import { INGRESS_JOB, LOCAL_SUBNETS_ATTRIBUTE } from "@steppe/structs";

import { jobInput, secretOf, TestServer, uuid } from "../fixture.js";

const HTTPS = ["shop.example.com"];
const LOOPBACK_PORT = { Mode: "bridge", DynamicPorts: [{ Label: "http", HostNetwork: "loopback" }] };
const FORMS = {
  "a bridge's address": [{ Mode: "bridge" }, { PortLabel: "8000", AddressMode: "alloc" }],
  "a port on loopback": [LOOPBACK_PORT, { PortLabel: "http" }],
};
let server: TestServer;

beforeEach(() => void (server = new TestServer()));

async function addMachine(digit: string, subnet = "172.26.64.0/20"): Promise<void> {
  const ID = uuid(digit);
  const own = { ID, Name: digit, Datacenter: "dc1", Status: "ready", HTTPAddr: `10.0.0.${digit}:4646` };
  const Node = { ...own, Attributes: { [LOCAL_SUBNETS_ATTRIBUTE]: subnet } };
  expect((await server.ask("PUT", `/v1/node/${ID}/register`, { Node }, secretOf(ID))).status).toBe(200);
}

function register([network, service]: object[], more: object = { HTTPS }, Type = "service") {
  const Services = [{ Name: "shop", Provider: "nomad", ...service, ...more }];
  const group = { ...jobInput("shop").TaskGroups[0], Count: 1, Networks: [network], Services };
  return server.ask("PUT", "/v1/jobs", { Job: jobInput(`shop-${Type}`, { Type, TaskGroups: [group] }) });
}

test.each(Object.entries(FORMS))("a domain on %s is refused once a second machine needs it", async (_, form) => {
  await addMachine("1");
  expect((await register(form)).status).toBe(200);
  await addMachine("2");
  expect(await register(form)).toMatchObject({ status: 400, text: expect.stringContaining("other nodes cannot") });
  expect((await register(form, {})).json.Warnings).toContain("other nodes cannot reach its address");
  expect((await register(form, { HTTPS }, "system")).status).toBe(200);
});

test("bridges with a subnet for each node, and published ports, can have a domain", async () => {
  await addMachine("1", "10.8.1.0/24");
  await addMachine("2", "10.8.2.0/24");
  expect((await register(FORMS["a bridge's address"])).status).toBe(200);
  await addMachine("3", "10.8.2.0/24");
  const published = [{ Mode: "bridge", DynamicPorts: [{ Label: "http" }] }, { PortLabel: "http" }];
  expect((await register(published)).status).toBe(200);
});

test("a proxy gets the local addresses of a stored job only on their own node", async () => {
  await addMachine("1");
  await register(FORMS["a bridge's address"]);
  await addMachine("2");
  await server.ask("PUT", "/v1/namespace", { Name: INGRESS_JOB.Namespace });
  await server.ask("PUT", "/v1/jobs", { Job: jobInput(INGRESS_JOB.ID, { ...INGRESS_JOB, Type: "system" }) });
  const ingress = server.state.get("jobs", jobKey(INGRESS_JOB.Namespace, INGRESS_JOB.ID));
  server.place(ingress, uuid("a"), uuid("1"));
  server.place(ingress, uuid("b"), uuid("2"));
  const [NodeID, AllocID] = [uuid("1"), uuid("c")];
  server.place(server.state.get("jobs", jobKey("default", "shop-service")), AllocID, NodeID);
  const running = { ID: AllocID, NodeID, ClientStatus: "running", TaskStates: { t: { State: "running" } } };
  server.apply("allocClientUpdate", { allocs: [running], evaluations: [], nowNs: 1e18 });
  const addresses = ["10.0.0.1", "127.0.0.1", "172.26.64.2"];
  const row = { ServiceName: "shop", Namespace: "default", JobID: "shop-service", NodeID, AllocID, Port: 8000, HTTPS };
  const Upserts = addresses.map((Address) => ({ ...row, ID: Address, Address }));
  await server.ask("PUT", `/v1/node/${NodeID}/services`, { Upserts }, secretOf(NodeID));
  const routedFrom = async (id: string) =>
    (await server.get(`/v1/node/${id}/ingress/routes`, secretOf(id))).json.Routes[0].Instances.map(
      (one) => one.Address,
    );
  expect([await routedFrom(uuid("1")), await routedFrom(uuid("2"))]).toEqual([addresses, ["10.0.0.1"]]);
});
