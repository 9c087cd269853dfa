import { expect, test } from "@jest/globals";

import { jobInput, TestServer, uuid } from "../fixture.js";
import { addWorker } from "../scheduling.js";

async function warnings(group: object, job: object = {}, nodes: object[] = [{}]): Promise<string> {
  const server = new TestServer();
  for (const [i, fields] of nodes.entries()) await addWorker(server, uuid("abc"[i]), fields);
  const TaskGroups = [{ Name: "g", Tasks: [{ Name: "t", Driver: "mock_driver" }], ...group }];
  const { json } = await server.ask("PUT", "/v1/validate/job", { Job: jobInput("web", { TaskGroups, ...job }) });
  expect(json.ValidationErrors).toBeNull();
  return json.Warnings;
}

const withDriver = (Driver: string) => ({ Tasks: [{ Name: "t", Driver }] });
const qemu = (Healthy: boolean) => ({ Drivers: { qemu: { Detected: Healthy, Healthy } } });

test.each([
  [withDriver("lxc"), 'group "g" cannot be placed: no node offers the driver "lxc"'],
  [{ Networks: [{ Mode: "cni/mine" }] }, 'no node offers the network "cni/mine"'],
  [{ Volumes: { v: { Type: "host", Source: "data" } } }, 'no node offers the volume "data"'],
  [
    { Constraints: [{ LTarget: "${attr.consul.grpc}", Operand: ">", RTarget: "0" }] },
    "no node meets the constraint ${attr.consul.grpc} > 0",
  ],
])("job validate names what no node has for %j", async (group, message) => {
  expect(await warnings(group)).toContain(message);
});

test("one suitable node is enough, if the job can use it", async () => {
  const nodes = [qemu(false), { ...qemu(true), Datacenter: "far" }];
  expect(await warnings(withDriver("qemu"), { Datacenters: ["*"] }, nodes)).toBe("");
  expect(await warnings(withDriver("qemu"), { Datacenters: ["dc1"] }, nodes)).toContain(
    'no node in node pool "default" and the datacenters dc1 offers the driver "qemu"',
  );
  expect(await warnings({}, { Datacenters: ["moon"] })).toContain("there is no node in");
});

test("a cluster without nodes gets no such warning", async () => {
  expect(await warnings(withDriver("lxc"), {}, [])).toBe("");
});

test("job validate names the fields that a task's driver does not have", async () => {
  const Tasks = [{ Name: "t", Driver: "docker", Config: { image: "x", memory_swap: "1m", working_dir: "/" } }];
  expect(await warnings({ Tasks }, {}, [])).toContain(
    "the docker driver has no field memory_swap, working_dir in config",
  );
  expect(await warnings({ Tasks: [{ ...Tasks[0], Driver: "podman" }] }, {}, [])).toBe("");
});

test("job validate says why no node can run a sidecar", async () => {
  const group = { Networks: [{ Mode: "bridge" }], Services: [{ Name: "s", Connect: { SidecarService: {} } }] };
  const outside = { Drivers: { mesh_proxy: { Detected: false, HealthDescription: "it uses an outside Consul" } } };
  expect(await warnings(group, {}, [{}, outside])).toContain(
    "no node can run the proxy of a connect block: its agent is too old; it uses an outside Consul",
  );
});

test("a job is warned of a stored resolver of its upstream that the mesh does not follow", async () => {
  const server = new TestServer();
  const entry = { Kind: "service-resolver", Name: "api", Entry: { Redirect: { Datacenter: "eu" } } };
  server.apply("configEntrySet", { entry: { ...entry, CreateIndex: 0, ModifyIndex: 0 } });
  const Connect = { SidecarService: { Proxy: { Upstreams: [{ DestinationName: "api", LocalBindPort: 9000 }] } } };
  const group = { Name: "g", Networks: [{ Mode: "bridge" }], Services: [{ Name: "s", Connect }] };
  const Job = jobInput("web", { TaskGroups: [{ ...group, ...withDriver("mock_driver") }] });
  const { json } = await server.ask("PUT", "/v1/jobs", { Job });
  expect(json.Warnings).toContain('entry "api" is stored, but the mesh does not follow Redirect with a datacenter');
});
