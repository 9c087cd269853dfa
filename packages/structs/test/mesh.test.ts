import { readFileSync } from "node:fs";

import { expect, test } from "@jest/globals";

import { withShared } from "../../../test/support/prerequisite.js";
import { canonicalizeJob, decodeJob, type Job, newestFeatureOf, validateJob } from "../src/index.js";

const registered = (input: unknown): Job => canonicalizeJob(decodeJob(JSON.parse(JSON.stringify(input))), { nowNs: 1 });
const TASK = { Name: "t", Driver: "docker", Config: { image: "x" } };
const CHECK = { Type: "http", Path: "/health", Expose: true, Interval: 5e9, Timeout: 1e9 };

function job(Connect: object, service: object = {}, group: object = {}): Job {
  const Services = [{ Name: "s", PortLabel: "80", Connect, ...service }];
  const base = { Name: "g", ShutdownDelay: 1e9, Networks: [{ Mode: "bridge" }], Tasks: [TASK], Services };
  return registered({ ID: "j", Meta: { team: "blue" }, TaskGroups: [{ ...base, ...group }] });
}
const SIDECAR = { SidecarService: {} };
const proxy = (Proxy: object) => ({ SidecarService: { Proxy } });
const upstream = (fields: object) => proxy({ Upstreams: [{ DestinationName: "a", LocalBindPort: 1, ...fields }] });
const listener = (fields: object, more = {}) => ({
  Gateway: { Ingress: { Listeners: [{ Port: 1, Services: [{ Name: "a" }], ...fields }], ...more } },
});

test("registration adds the task, the ports and the exposed paths, and only once", () => {
  const Checks = [CHECK, { ...CHECK, Type: "grpc" }];
  const SidecarTask = { Resources: { MemoryMB: 64 }, KillTimeout: 9e9 };
  const first = job({ ...SIDECAR, SidecarTask }, { Name: "${NOMAD_META_team}-${NOMAD_JOB_NAME}", Checks });
  const [{ Tasks, Networks, Services, Constraints }] = first.TaskGroups;
  expect(Tasks[1]).toMatchObject({
    Name: "connect-proxy-blue-j",
    Kind: "connect-proxy:blue-j",
    Driver: "mesh_proxy",
    Lifecycle: { Hook: "prestart", Sidecar: true },
    Resources: { CPU: 250, MemoryMB: 64 },
    LogConfig: { MaxFiles: 2, MaxFileSizeMB: 2 },
    KillTimeout: 9e9,
    ShutdownDelay: 5e9,
  });
  const labels = ["connect-proxy-blue-j", "svc_blue-j_ck_000000", "svc_blue-j_ck_000001"];
  expect(Networks?.[0].DynamicPorts).toEqual(labels.map((Label) => ({ Label, To: -1, HostNetwork: "default" })));
  expect(Services?.[0].Checks?.map(({ PortLabel }) => PortLabel)).toEqual(labels.slice(1));
  expect(Services?.[0].Connect?.SidecarService?.Proxy?.Expose?.Paths).toEqual([
    { Path: "/health", Protocol: "", LocalPathPort: 80, ListenerPort: labels[1] },
    { Path: "/grpc.health.v1.Health/Check", Protocol: "http2", LocalPathPort: 80, ListenerPort: labels[2] },
  ]);
  expect(Constraints).toContainEqual({
    LTarget: "${attr.steppe.features}",
    Operand: "set_contains",
    RTarget: "connect",
  });
  expect(newestFeatureOf(first)).toEqual({ name: "connect", since: 5 });
  expect(validateJob(first)).toEqual({ errors: [], warnings: [] });
  expect(registered(first)).toEqual(first);
});

test("a gateway needs no task, and a native service marks its own", () => {
  const gateway = job(listener({}), {}, { Tasks: [], Networks: null });
  expect(gateway.TaskGroups[0].Tasks).toMatchObject([{ Name: "connect-ingress-s", Lifecycle: null }]);
  const native = job({ Native: true });
  expect(native.TaskGroups[0]).toMatchObject({ Tasks: [{ Kind: "connect-native:s" }], Services: [{ TaskName: "t" }] });
  for (const one of [gateway, native]) {
    expect(validateJob(one)).toEqual({ errors: [], warnings: [] });
    expect(registered(one)).toEqual(one);
  }
});

withShared.test("jobs as Nomad has stored them get Steppe's proxy in the place of Envoy, and nothing twice", () => {
  const file = new URL("../../../../shared/cases/csi-and-mesh/files/mesh/nomad-jobs.json", import.meta.url);
  const [pair, gates] = JSON.parse(readFileSync(file, "utf8")).map(({ body }) => body);
  pair.TaskGroups[1].Services[0].Connect.SidecarService.Proxy.Upstreams.pop();
  gates.TaskGroups[0].Services[0].Connect.Gateway.Ingress.Listeners.pop();
  gates.TaskGroups.splice(1, 2);
  for (const stored of [pair, gates]) {
    const own = registered(stored);
    expect(validateJob(own).errors).toEqual([]);
    const shape = ({ TaskGroups }: Job) =>
      TaskGroups.map(({ Tasks, Networks, Services }) => [
        Tasks.map(({ Name, Kind, Resources }) => [Name, Kind, Resources.MemoryMB]),
        Networks,
        Services?.[0].Connect?.SidecarService?.Proxy?.Expose,
      ]);
    expect(shape(own)).toEqual(shape(stored));
    expect(JSON.stringify(own)).not.toMatch(/envoy_bootstrap|meta\.connect|consul\.grpc|consul-cni/);
    expect(registered(own)).toEqual(own);
  }
});

const ownTask = (fields: object) => ({ Tasks: [TASK, { Name: "p", Driver: "mesh_proxy", ...fields }] });
const exposed = (path: object) =>
  proxy({ Expose: { Paths: [{ Path: "/m", ListenerPort: "connect-proxy-s", ...path }] } });

test.each<[string, Job]>([
  ["has 0 networks", job(SIDECAR, {}, { Networks: null })],
  ['uses network mode "host"', job(SIDECAR, {}, { Networks: [{ Mode: "host" }] })],
  ["exclusively native", job({ ...SIDECAR, Native: true })],
  ["provider nomad cannot include Connect", job(SIDECAR, { Provider: "nomad" })],
  ['only services defined in a "group"', job({}, {}, { Tasks: [{ ...TASK, Services: [{ Connect: SIDECAR }] }] })],
  ["tcp checks are not valid", job(SIDECAR, { Checks: [{ ...CHECK, Type: "tcp" }] })],
  ["Missing tasks", job(SIDECAR, {}, { Tasks: [] })],
  ["no variable that only the node knows", job(SIDECAR, { Name: "${node.unique.name}" })],
  [
    "same address for upstreams (:1)",
    job(proxy({ Upstreams: ["a", "b"].map((DestinationName) => ({ DestinationName, LocalBindPort: 1 })) })),
  ],
  ["local_bind_port must be", job(upstream({ LocalBindPort: 70000 }))],
  ["local_bind_address must be an IP", job(upstream({ LocalBindAddress: "localhost" }))],
  ["local_bind_socket_path is not supported", job(upstream({ LocalBindSocketPath: "/etc/passwd" }))],
  ['datacenter "dc2" is not supported', job(upstream({ Datacenter: "dc2" }))],
  ["no peering", job(upstream({ DestinationPeer: "p" }))],
  ["no Envoy image", job({ ...SIDECAR, SidecarTask: { Config: { image: "envoyproxy/envoy" } } })],
  ["no Envoy image", job(SIDECAR, {}, ownTask({ ...TASK, Name: "p", Kind: "connect-proxy:s" }))],
  ["config has envoy_public_listener_json", job(proxy({ Config: { envoy_public_listener_json: "{}" } }))],
  ["must be an IP address with a port", job(proxy({ Config: { envoy_prometheus_bind_addr: "9102" } }))],
  ["no service has a connect block for it", job({}, {}, ownTask({}))],
  ["takes no config, user", job(SIDECAR, {}, ownTask({ Kind: "connect-proxy:s", User: "root" }))],
  ["needs a listener_port", job(exposed({ ListenerPort: "nothing" }))],
  ['must begin with "/"', job(exposed({ Path: "m" }))],
  ["exclude_outbound_cidrs has", job(proxy({ TransparentProxy: { ExcludeOutboundCIDRs: ["1.1.1.1/8 -j LOG"] } }))],
  ['needs the network mode "bridge"', job(proxy({ TransparentProxy: {} }), {}, { Networks: [{ Mode: "cni/x" }] })],
  ["One Consul Gateway Configuration", job({ Gateway: { Proxy: {} } })],
  ["terminating gateways are not supported", job({ Gateway: { Terminating: {} } })],
  ["mesh gateways are not supported", job({ Gateway: { Mesh: {} } })],
  ['only "tcp" is supported', job(listener({ Protocol: "http" }))],
  ["exactly one service", job(listener({ Services: [{ Name: "a" }, { Name: "b" }] }))],
  ["tls of an ingress gateway", job(listener({}, { TLS: { Enabled: true } }))],
])("refused: %s", (text, refused) => {
  expect(validateJob(refused).errors.join()).toContain(text);
});

test.each<[string, Job]>([
  ['config "protocol" of service "s" has no effect', job(proxy({ Config: { protocol: "http" } }))],
  ["it needs a local_bind_port", job(upstream({ LocalBindPort: 0 }))],
  // Releases have accepted these, though Nomad refuses them.
  ["connect of group", job({})],
  ["needs to name its task", job({ Native: true }, {}, { Tasks: [TASK, { ...TASK, Name: "u" }] })],
  ["check.expose of group", job({ Native: true }, { Checks: [CHECK] })],
])("accepted with a warning: %s", (text, accepted) => {
  expect(validateJob(accepted)).toEqual({ errors: [], warnings: [expect.stringContaining(text)] });
});
