import { expect, test } from "@jest/globals";

import { canonicalizeJob, FIELDS_WITHOUT_EFFECT, type JobInput, validateJob } from "../src/index.js";

interface Parts {
  job?: object;
  group?: object;
  task?: object;
}

function warnings({ job, group, task }: Parts): string[] {
  const Tasks = [{ Name: "t", Driver: "exec", ShutdownDelay: 1e9, ...task }];
  const input = { ID: "a", ...job, TaskGroups: [{ Name: "g", Tasks, ...group }] };
  const verdict = validateJob(canonicalizeJob(input as JobInput));
  expect(verdict.errors).toEqual([]);
  return verdict.warnings;
}

const system = (parts: Parts): Parts => ({ ...parts, job: { Type: "sysbatch" } });
const volume = (fields: object, group = {}): Parts => ({
  group: { Volumes: { v: { Type: "host", Source: "data", ...fields } }, ...group },
});
const mount = (fields: object, Driver = "exec"): Parts => ({
  ...volume({}),
  task: { Driver, VolumeMounts: [{ Volume: "v", Destination: "/v", ...fields }] },
});
const network = (fields: object): Parts => ({ group: { Networks: [fields] } });
const service = (fields: object): Parts => ({ task: { Services: [{ Name: "s", ...fields }] } });
const resources = (Resources: object): Parts => ({ task: { Resources } });
const connect = (Connect: object): Parts => ({
  group: { Networks: [{ Mode: "bridge" }], Services: [{ Name: "s", Connect }] },
});
const sidecarTask = (SidecarTask: object): Parts => connect({ SidecarService: {}, SidecarTask });
const proxy = (Proxy: object): Parts => connect({ SidecarService: { Proxy } });
const upstream = (fields: object): Parts =>
  proxy({ Upstreams: [{ DestinationName: "a", LocalBindPort: 1, ...fields }] });
const gateway = (fields: object, Proxy = {}, TLS?: object): Parts =>
  connect({ Gateway: { Proxy, Ingress: { TLS, Listeners: [{ Port: 1, Services: [{ Name: "a", ...fields }] }] } } });
const Affinities = [{ LTarget: "${node.class}", RTarget: "a" }];

const EXAMPLES: Record<string, Parts> = {
  "Job.ConsulNamespace": { job: { ConsulNamespace: "team" } },
  "Job.VaultNamespace": { job: { VaultNamespace: "team" } },
  "TaskGroup.Consul": { group: { Consul: { Namespace: "team" } } },
  "TaskGroup.MaxRunDuration": { group: { MaxRunDuration: 1e9 } },
  "TaskGroup.Count": system({ group: { Count: 2 } }),
  "Job.Affinities": { job: { Type: "sysbatch", Affinities } },
  "Job.Spreads": { job: { Type: "sysbatch", Spreads: [{ Attribute: "${node.class}" }] } },
  "Task.DispatchPayload": { task: { DispatchPayload: { File: "a" } } },
  "TaskGroup.Affinities": system({ group: { Affinities } }),
  "TaskGroup.Spreads": system({ group: { Spreads: [{ Attribute: "${node.class}" }] } }),
  "TaskGroup.MaxClientDisconnect": { group: { MaxClientDisconnect: 60e9, Disconnect: {} } },
  "TaskGroup.PreventRescheduleOnLost": { group: { PreventRescheduleOnLost: true, Disconnect: {} } },
  "UpdateStrategy.Stagger": { job: { Update: { Stagger: 10e9 } } },
  "NetworkResource.Device": network({ Device: "eth0" }),
  "NetworkResource.CIDR": network({ CIDR: "10.0.0.0/8" }),
  "NetworkResource.IP": network({ IP: "10.0.0.1" }),
  "NetworkResource.Hostname": network({ Hostname: "db" }),
  "NetworkResource.DNS": { ...network({ DNS: { Servers: ["10.0.0.1"] } }), task: { Driver: "raw_exec" } },
  "NetworkResource.CNI": network({ CNI: { Args: { a: "b" } } }),
  "VolumeRequest.MountOptions": volume({ MountOptions: { FSType: "ext4" } }),
  "VolumeRequest.Sticky": system(volume({ Sticky: true })),
  "VolumeRequest.AttachmentMode": volume({ AttachmentMode: "block-device" }),
  "Service.Cluster": service({ Cluster: "other" }),
  "Service.Identity": service({ Identity: { Audience: ["consul.io"] } }),
  "Service.Kind": service({ Kind: "api-gateway" }),
  "Service.Connect": connect({}),
  "SidecarTask.Driver": sidecarTask({ Driver: "podman" }),
  "SidecarTask.Config": sidecarTask({ Config: { args: ["-l", "debug"] } }),
  "SidecarTask.Env": sidecarTask({ Env: { NODE_OPTIONS: "--inspect" } }),
  "SidecarTask.VolumeMounts": sidecarTask({ VolumeMounts: [{ Volume: "v" }] }),
  "SidecarTask.User": sidecarTask({ User: "root" }),
  "ConsulUpstream.MeshGateway": upstream({ MeshGateway: { Mode: "local" } }),
  "ConsulUpstream.LocalBindSocketMode": upstream({ LocalBindSocketMode: "0600" }),
  "ConsulTransparentProxy.UID": proxy({ TransparentProxy: { UID: "101" } }),
  "ConsulGatewayProxy.EnvoyGatewayBindTaggedAddresses": gateway({}, { EnvoyGatewayBindTaggedAddresses: true }),
  "ConsulGatewayProxy.EnvoyDNSDiscoveryType": gateway({}, { EnvoyDNSDiscoveryType: "STRICT_DNS" }),
  "ConsulIngressConfigEntry.TLS": gateway({}, {}, { TLSMinVersion: "TLSv1_3" }),
  "ConsulIngressService.Hosts": gateway({ Hosts: ["a.example"] }),
  "ConsulIngressService.TLS": gateway({ TLS: {} }),
  "ConsulIngressService.RequestHeaders": gateway({ RequestHeaders: { Remove: ["a"] } }),
  "ConsulIngressService.ResponseHeaders": gateway({ ResponseHeaders: { Remove: ["a"] } }),
  "ConsulIngressService.MaxConnections": gateway({ MaxConnections: 1 }),
  "ConsulIngressService.MaxPendingRequests": gateway({ MaxPendingRequests: 1 }),
  "ConsulIngressService.MaxConcurrentRequests": gateway({ MaxConcurrentRequests: 1 }),
  "ServiceCheck.Expose": service({
    Checks: [{ Type: "http", PortLabel: "80", Path: "/", Interval: 10e9, Timeout: 1e9, Expose: true }],
  }),
  "Task.Consul": { task: { Consul: { Partition: "team" } } },
  "Task.Kind": { task: { Kind: "connect-proxy:web" } },
  "Task.Schedule": { task: { Schedule: { Cron: { Start: "0 9 * * *", End: "0 17" } } } },
  "Task.ScalingPolicies": { task: { ScalingPolicies: [{ Type: "vertical_cpu", Max: 500 }] } },
  "Task.Affinities": system({ task: { Affinities } }),
  "Task.VolumeMounts": mount({}, "raw_exec"),
  "Resources.DiskMB": resources({ DiskMB: 100 }),
  "Resources.IOPS": resources({ IOPS: 100 }),
  "Resources.NUMA": resources({ NUMA: { Affinity: "require" } }),
  "Template.VaultGrace": { task: { Templates: [{ EmbeddedTmpl: "x", DestPath: "local/x", VaultGrace: 15e9 }] } },
  "VolumeMount.SELinuxLabel": mount({ SELinuxLabel: "z" }),
  "WorkloadIdentity.ExtraClaims": { task: { Identities: [{ Name: "a", ExtraClaims: { team: "a" } }] } },
  "WorkloadIdentity.ServiceName": { task: { Identity: { ServiceName: "web" } } },
  "WorkloadIdentity.Filepath": { task: { Identity: { Filepath: "local/token" } } },
};

const ROWS = Object.entries(FIELDS_WITHOUT_EFFECT).flatMap(([struct, rows]) =>
  Object.entries(rows).map(([field, [key]]) => [`${struct}.${field}`, key] as [string, string]),
);

test.each(ROWS)("%s gives one warning, about %s", (field, key) => {
  expect(warnings(EXAMPLES[field] ?? {})).toEqual([expect.stringMatching(`^${key} of .* has no effect: .`)]);
});

test.each<Parts>([
  {},
  { job: { Type: "batch" }, group: { MaxRunDuration: 1e9 } },
  { group: { Consul: {}, Affinities, MaxClientDisconnect: 60e9 } },
  network({ Mode: "bridge", Hostname: "db", DNS: { Servers: ["10.0.0.1"] } }),
  volume({ Sticky: true, AttachmentMode: "file-system", AccessMode: "single-node-single-writer" }),
  mount({ SELinuxLabel: "Z", PropagationMode: "bidirectional" }, "docker"),
  resources({ NUMA: {} }),
  { ...network({ DNS: { Servers: ["10.0.0.1"] } }), task: { Driver: "docker" } },
  { job: { Type: "system", Update: { Stagger: 5e9 } } },
])("%j has its effect and gives none", (parts) => {
  expect(warnings(parts)).toEqual([]);
});

test.each([
  [volume({ Type: "" }), 'write type = "host"'],
  [volume({ Source: "" }), "has no source"],
  [volume({ AccessMode: "multi-node-multi-writer" }), "unknown access mode"],
  [volume({ AccessMode: "single-node-reader-only" }), "needs read_only = true"],
  [volume({ PerAlloc: true }, { Update: { Canary: 1 } }), "shared between a canary"],
  [volume({ Sticky: true, AccessMode: "single-node-single-writer" }, { Update: { Canary: 1 } }), "waits forever"],
  [{ group: { EphemeralDisk: { Sticky: true }, Update: { Canary: 1 } } }, "a canary starts with an empty"],
  [system(volume({ PerAlloc: true })), "data[0]"],
  [mount({ PropagationMode: "shared" }), "the mount is private"],
  [mount({ PropagationMode: "bidirectional" }), "the mount is host-to-task"],
  [mount({ SELinuxLabel: "rw" }, "docker"), "use z or Z"],
])("a volume that cannot work as written: %j", (parts, warning) => {
  expect(warnings(parts)).toEqual([expect.stringContaining(warning)]);
});

test("a pre_stop timeout above the nodes' usual limit gives a warning", () => {
  const withTimeout = (Timeout: number) => warnings({ task: { PreStop: { Command: "true", Timeout } } });
  expect(withTimeout(3601e9)).toEqual([expect.stringMatching(/^pre_stop of task "t" .*max_kill_timeout/)]);
  expect(withTimeout(3600e9)).toEqual([]);
});

test.each([
  ["bridge", "bridge", 1],
  ["cni/own", "host", 1],
  ["bridge", "container:db-${NOMAD_ALLOC_ID}", 0],
  ["host", "bridge", 0],
])("in a group's %s network, network_mode %s gives %d warnings", (Mode, network_mode, count) => {
  const found = warnings({ ...network({ Mode }), task: { Driver: "docker", Config: { network_mode } } });
  expect(found).toEqual(Array(count).fill(expect.stringMatching(/^network_mode takes task "t" out of/)));
});
