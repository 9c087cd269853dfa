// One object of each kind, and the steps that change and delete them. A new kind of object joins all three.
import { generateKeyPairSync } from "node:crypto";
import { gzipSync } from "node:zlib";

import { startMockAuthority } from "../../../packages/access/test/https/mock-authority.js";
import { imageOf } from "../images/archives.js";
import { notYet, until } from "../until.js";
import type { Api, Site } from "./site.js";

/** By the name that a path has in angle brackets. */
export const ids: Record<string, string> = {};
export const withIds = (text: string): string => text.replace(/<(\w+)>/g, (_, name: string) => ids[name] ?? "");

/** A request, and for a creation `NAME=FIELD`: the name for the ID in that field of the response. */
type Write = readonly [api: Api, line: string, body?: unknown, id?: string];
export type Step = Write | ((site: Site) => Promise<unknown>);

export async function take(site: Site, step: Step): Promise<unknown> {
  if (typeof step === "function") return step(site);
  const [api, line, body, id] = step;
  const filled: unknown = body && JSON.parse(withIds(JSON.stringify(body)));
  const token = /updatestatus|instance\/register/.test(line) ? ids["hostToken"] : undefined;
  const text = JSON.stringify(await site.write(api, withIds(line).replace(/\/$/, ""), filled, token));
  for (const [name = "", field] of (id?.split(" ") ?? []).map((pair) => pair.split("=")))
    ids[name] = new RegExp(`"${field}":\\[?"([^"]+)`).exec(text)?.[1] ?? "";
  return text;
}

/** Waits until the response to a GET matches. */
const seen =
  (api: Api, path: string, pattern: RegExp, id?: string): Step =>
  (site) =>
    until(
      async () => pattern.test(String(await take(site, [api, `GET ${path}`, undefined, id]))),
      `${pattern} in ${path}`,
      60_000,
    );

const Resources = { CPU: 20, MemoryMB: 32 };
const shell = (script: string) => ({
  Name: "t",
  Driver: "raw_exec",
  Config: { command: "/bin/sh", args: ["-c", script] },
  Resources,
});
const web = (version: number) => ({
  Submission: { Source: `version ${version}`, Format: "hcl2" },
  Job: {
    ID: "web",
    TaskGroups: [
      {
        Name: "g",
        Count: 1,
        Update: { MinHealthyTime: 1e6 },
        Scaling: { Min: 0, Max: 5 + version },
        Networks: [{ DynamicPorts: [{ Label: "p" }] }],
        Services: [{ Name: "web", Provider: "nomad", PortLabel: "p", Tags: [`v${version}`] }],
        Volumes: { v: { Name: "v", Type: "host", Source: "v", Sticky: true } },
        Tasks: [shell(`echo ${version}; exec sleep 600`)],
      },
    ],
  },
});
const once = { RestartPolicy: { Attempts: 0, Mode: "fail" }, ReschedulePolicy: { Attempts: 0, Unlimited: false } };
const run = {
  Job: {
    ID: "run",
    Type: "batch",
    ParameterizedJob: {},
    TaskGroups: [{ Name: "g", ...once, Tasks: [shell("echo bad; exit 1")] }],
  },
};
const { publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
const Config = { JWTValidationPubKeys: [publicKey.export({ type: "spki", format: "pem" })], BoundAudiences: ["a"] };
const RequestedCapabilities = [{ AccessMode: "single-node-writer", AttachmentMode: "file-system" }];
const status = { numCPU: 8, memoryAvailable: 30e9, memoryUsed: 2e9, diskAvailableRoot: 4e11 };

/** The writes that create an object in version 1, and change it in a later one. */
function upserts(version: number): Write[] {
  const Description = `version ${version}`;
  const named = { Name: "x", Description };
  const node = { Node: "x", Address: `192.0.2.${version}` };
  const Checks = [{ CheckID: "x", Name: "x", Status: "passing", ServiceID: "x", Output: Description }];
  const proxy = { Kind: "connect-proxy", Service: "proxy", Port: version, Proxy: { DestinationServiceName: "x" } };
  const Listeners = [{ Port: 8000 + version, Protocol: "tcp", Services: [{ Name: "x" }] }];
  const create = version === 1 ? "POST" : "PUT";
  return [
    ["http", "PUT /v1/acl/policy/x", { ...named, Rules: `node { policy = "${version === 1 ? "read" : "write"}" }` }],
    ["http", "PUT /v1/acl/role/<role>", { ...named, ID: "<role>", Policies: [{ Name: "x" }] }, "role=ID"],
    [
      "http",
      "PUT /v1/acl/token/<token>",
      { AccessorID: "<token>", Name: Description, Type: "client", Policies: ["x"] },
      "token=AccessorID secret=SecretID",
    ],
    [
      "http",
      "PUT /v1/acl/auth-method/<method>",
      { Name: "x", Type: "JWT", TokenLocality: "local", MaxTokenTTL: `${version}h`, Config },
      "method=Name",
    ],
    [
      "http",
      "PUT /v1/acl/binding-rule/<rule>",
      { ID: "<rule>", AuthMethod: "x", Description, BindType: "policy", BindName: "x" },
      "rule=ID",
    ],
    ["http", "PUT /v1/quota/x", { ...named, Limits: [{ Region: "us", RegionLimit: { CPU: 10_000 * version } }] }],
    ["http", "PUT /v1/namespace/x", named],
    ["http", "PUT /v1/node/pool/x", named],
    ["http", "PUT /v1/var/x", { Items: { Description } }],
    [
      "http",
      "PUT /v1/volume/csi/x/create",
      { Volumes: [{ ID: "x", PluginID: "disks", RequestedCapabilities, RequestedCapacityMin: 1000 * version }] },
    ],
    ["consul", "PUT /v1/kv/x", Description],
    ["consul", "PUT /v1/catalog/register", { ...node, Service: { Service: "x", Tags: [`v${version}`] }, Checks }],
    ["consul", "PUT /v1/catalog/register", { ...node, Service: proxy }],
    [
      "consul",
      "PUT /v1/catalog/register",
      { ...node, Service: { Kind: "ingress-gateway", Service: "gate", Port: version } },
    ],
    ["consul", "PUT /v1/config", { Kind: "ingress-gateway", Name: "gate", Listeners }],
    ["consul", "PUT /v1/coordinate/update", { Node: "x", Coord: { Vec: Array(8).fill(version), Error: 1, Height: 0 } }],
    ["consul", "PUT /v1/event/fire/x", Description],
    [
      "consul",
      `${create} /v1/query/<query>`,
      { Name: "x", Service: { Service: "x", Tags: [`v${version}`] } },
      version === 1 ? "query=ID" : undefined,
    ],
    [
      "consul",
      `${create} /v1/connect/intentions/<intention>`,
      { SourceName: "y", DestinationName: "x", Action: version === 1 ? "deny" : "allow" },
      version === 1 ? "intention=ID" : undefined,
    ],
  ];
}

const setIngress =
  (AccessLog: boolean): Step =>
  async (site) => {
    const { settings, stop } = await startMockAuthority();
    await site.write("http", "PUT /v1/ingress", { ...settings, Proxy: { AccessLog } }).finally(stop);
  };

export const CREATIONS: readonly Step[] = [
  ...upserts(1),
  seen("http", "/v1/nodes?filter=Name==node", /ready/, "node=ID"),
  [
    "http",
    "PUT /v1/volume/host/create",
    { Volume: { Name: "v", PluginID: "mkdir", NodeID: "<node>", RequestedCapabilities } },
    "volume=ID",
  ],
  ["http", "PUT /v1/jobs", web(1), "evaluation=EvalID"],
  ["http", "PUT /v1/jobs", run],
  ["http", "PUT /v1/job/run/dispatch", {}],
  ["consul", "PUT /v1/session/create", { Node: "x", NodeChecks: ["x"] }, "session=ID"],
  ["consul", "PUT /v1/acl/policy", { Name: "y", Rules: 'acl = "read"' }, "consulPolicy=ID"],
  ["consul", "PUT /v1/acl/role", { Name: "y" }, "consulRole=ID"],
  ["consul", "PUT /v1/acl/auth-method", { Name: "y", Type: "jwt", Config }],
  ["consul", "PUT /v1/acl/binding-rule", { AuthMethod: "y", BindType: "role", BindName: "y" }, "consulRule=ID"],
  // The first read creates the authority, which fails until the leader has made its root key.
  (site) => until(() => site.write("consul", "GET /v1/connect/ca/roots"), "the mesh's authority"),
  async (site) => {
    const { push, digest, config } = imageOf();
    await site.write("http", "PUT /v1/images/push", push);
    await site.write("http", `PUT /v1/image/${digest}/blob/${digest}`, gzipSync(config));
    await until(async () => (await site.write("http", "PUT /v1/images/push", push)).IsComplete, "the image");
  },
  setIngress(false),
  ["http", "PUT /v1/namespace/steppe-ingress", { Name: "steppe-ingress" }],
  [
    "http",
    "PUT /v1/jobs",
    {
      Job: {
        ID: "ingress",
        Namespace: "steppe-ingress",
        TaskGroups: [{ Name: "g", Tasks: [{ Name: "t", Driver: "fake" }] }],
      },
    },
  ],
  seen("http", "/v1/job/ingress/allocations?namespace=steppe-ingress", /ID/),
  async (site) => {
    for (const { name } of site.cluster.agents)
      await site.send(name, "consul", "/v1/agent/service/register", { method: "PUT", body: { Name: "local" } });
  },
  ["controller", "PUT /host/register", { info: { dockerHostID: "x" }, status }, "host=hostID hostToken=hostToken"],
  ["controller", "PUT /engine/create", { engineName: "x", instances: 1 }, "engine=engineID"],
  ["controller", "PUT /engine/<engine>/build/create", { dockerImage: "x" }, "build=buildID"],
  seen("http", "/v1/job/<engine>/allocations", /ID/, "launch=ID"),
  [
    "controller",
    "PUT /engine_instance/register",
    { engineID: "<engine>", launchID: "<launch>", hostID: "<host>" },
    "instance=engineInstanceID",
  ],
  ["controller", "PUT /engine/<engine>/work", { workItem: [{ taskPayload: {} }] }, "work=result"],
  seen("http", "/v1/job/web/deployment", /"successful"/, "deployment=ID"),
  seen("http", "/v1/job/web/allocations", /"running"/, "allocation=ID evaluation=EvalID"),
  seen("http", "/v1/scaling/policies", /ID/, "scaling=ID"),
  seen("http", "/v1/job/run/runs", /"failed"/, "run=ID"),
  seen("http", "/v1/job/run/runs/output?run=<run>", /./),
];

const deletions = (api: Api, paths: string): Write[] => paths.split(" ").map((path) => [api, `DELETE /v1/${path}`]);
const collect: Write = ["http", "PUT /v1/system/gc"];

export const CHANGES: readonly Step[] = [
  ...upserts(2),
  setIngress(true),
  [
    "consul",
    "PUT /v1/catalog/register",
    { Node: "y", Address: "192.0.2.9", Service: { Service: "y", Port: 1, Connect: { Native: true } } },
  ],
  ["consul", "PUT /v1/kv/x?acquire=<session>", "locked"],
  ["consul", "PUT /v1/connect/ca/rotate"],
  ["controller", "PUT /engine/<engine>/work", { workItem: [{ taskPayload: {} }] }],
  ["controller", "PUT /engine/<engine>/update", { engineName: "y" }],
  ["controller", "PUT /host/<host>/pause", {}],
  ["http", "PUT /v1/namespace/default", { Name: "default", Quota: "x" }],
  // Only the node's report changes the allocation here.
  async (site) => {
    await take(site, ["http", "PUT /v1/client/allocation/<allocation>/signal", { Signal: "SIGCONT" }]);
    await take(site, seen("http", "/v1/allocation/<allocation>", /Signaling/));
  },
  ["http", "PUT /v1/jobs", web(2)],
  seen("http", "/v1/job/web/deployment", /"JobVersion":1.*"successful"/),
  ["http", "PUT /v1/job/web/scale", { Target: { Group: "g" }, Message: "an event" }],
  ["http", "PUT /v1/job/web/versions/first/tag", { Version: 0 }],
  ["http", "DELETE /v1/job/web/versions/first/tag"],
  ["http", "PUT /v1/job/web/stable", { JobID: "web", JobVersion: 0, Stable: false }],
  ["http", "PUT /v1/job/run/dispatch", {}],
  ["http", "PUT /v1/operator/keyring/rotate"],
  collect,
  ["http", "PUT /v1/node/<node>/eligibility", { Eligibility: "ineligible" }],
  ["http", "PUT /v1/namespace/default", { Name: "default" }],
  ["http", "DELETE /v1/job/web"],
  seen("http", "/v1/job/web/allocations", /^(?!.*"ClientStatus":"running")/),
  ...deletions("http", "job/web?purge=true job/run?purge=true"),
  ["http", "PUT /v1/jobs", web(3)],
  ...deletions("http", "job/web?purge=true"),
  ["controller", "DELETE /work/<work>"],
  ["controller", "DELETE /engine/<engine>"],
  ["controller", "PUT /host/<host>/terminate", { reason: "user" }],
  collect,
  ...deletions("http", "acl/binding-rule/<rule> acl/auth-method/x acl/role/<role> acl/policy/x acl/token/<token>"),
  ...deletions("http", "ingress namespace/x quota/x node/pool/x var/x volume/host/<volume> volume/csi/x"),
  ["consul", "PUT /v1/session/destroy/<session>"],
  ...deletions("consul", "kv/x query/<query> connect/intentions/<intention> config/ingress-gateway/gate"),
  ["consul", "PUT /v1/catalog/deregister", { Node: "x", CheckID: "x" }],
  ["consul", "PUT /v1/catalog/deregister", { Node: "x", ServiceID: "x" }],
  ["consul", "PUT /v1/catalog/deregister", { Node: "x" }],
  async (site) => {
    await site.cluster.kill("eu-1", "SIGKILL");
    await until(() => site.write("http", "DELETE /v1/cluster/region/eu").catch(notYet), "the removal of eu", 60_000);
  },
  // The leader collects the work of a deleted engine in the background.
  (site) => until(async () => (await site.send(site.leader, "controller", withIds("/work/<work>"))).status === 404),
  // The objects that have a name, and no ID, come back.
  ...upserts(1).filter(([, line]) => !line.includes("<")),
  (site) => site.cluster.kill("node", "SIGKILL"),
  ["http", "PUT /v1/node/<node>/purge"],
  ["http", "PUT /v1/node/<host>/purge"],
  ["http", "PUT /v1/node/<storage>/purge"],
  collect,
];
