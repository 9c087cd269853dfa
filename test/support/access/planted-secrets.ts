import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";

import type { Processes } from "../processes/processes.js";
import { until } from "../until.js";

/**
 * `outsider` has every right in another namespace, and may read nodes, agents, the catalog and ACLs. `reader` has the
 * same, and `policy = "read"` in the namespace of the secrets.
 */
export type Viewer = "nobody" | "outsider" | "reader" | "management";

/** By name: the secret, and the viewers who may read it. */
export type Secrets = Record<string, readonly [value: string, viewers: readonly Viewer[]]>;

/** Secrets of the server's configuration. */
export const CONFIGURED = {
  gossip: Buffer.from("gossip-key-marker-of-32-bytes-ok").toString("base64"),
  replication: "5ec2e700-0000-4000-8000-000000000001",
  registration: "registration-token-marker",
};

type Row = Record<string, string>;

const OUTSIDER_RULES = `
namespace "default" {
  policy = "write"
  variables {
    path "*" { capabilities = ["read", "write", "list"] }
  }
}
node { policy = "read" }
agent { policy = "read" }
operator { policy = "read" }
node_pool "*" { policy = "read" }
quota { policy = "read" }`;
const CONSUL_RULES = ["node", "service", "query", "session", "agent"]
  .map((kind) => `${kind}_prefix "" { policy = "read" }\n`)
  .join("")
  .concat('key_prefix "public/" { policy = "write" }\nacl = "read"\noperator = "read"');

/** Puts a secret of every kind into a cluster of the server `s` and the node `n`. */
export async function plantSecrets(cluster: Processes) {
  const { http, consul, controller } = cluster.agent("s");
  const secrets: Secrets = {};
  const mark = (name: string, viewers: Viewer[], value = `marked-${name}-${"x".repeat(8)}`): string => {
    secrets[name] = [value, viewers];
    return value;
  };
  const send = async <T = Row>(
    address: string,
    path: string,
    body: unknown = {},
    token = cluster.token,
    method = "PUT",
  ) => {
    const text = typeof body === "string" ? body : JSON.stringify(body);
    const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
    const answer = await fetch(`http://${address}${path}`, { method, headers, body: text });
    const said = await answer.text();
    if (!answer.ok) throw new Error(`${path}: ${answer.status} ${said}`);
    return JSON.parse(said || "null") as T;
  };
  const [TEAM, MANAGEMENT]: [Viewer[], Viewer[]] = [["reader", "management"], ["management"]];

  for (const [name, value] of Object.entries(CONFIGURED)) mark(name, name === "gossip" ? MANAGEMENT : [], value);
  mark("management-token", MANAGEMENT, cluster.token);
  mark("node-secret", [], readFileSync(join(cluster.agent("n").dataDir, "client/secret-id"), "utf8").trim());
  await send(http, "/v1/namespace/team", { Name: "team" });

  // Tokens and logins.
  await send(http, "/v1/acl/policy/outsider", { Name: "outsider", Rules: OUTSIDER_RULES });
  await send(http, "/v1/acl/policy/reader", { Name: "reader", Rules: 'namespace "team" { policy = "read" }' });
  const consulPolicy = await send(consul, "/v1/acl/policy", { Name: "catalog", Rules: CONSUL_RULES });
  const tokenWith = async (Policies: string[]): Promise<Row> => {
    const token = await send(http, "/v1/acl/token", { Type: "client", Policies });
    await send(consul, `/v1/acl/token/${token["AccessorID"]}`, { Policies: [{ ID: consulPolicy["ID"] }] });
    return token;
  };
  const [outsider, reader] = [await tokenWith(["outsider"]), await tokenWith(["outsider", "reader"])];
  const other = await tokenWith(["reader"]);
  mark("client-token", MANAGEMENT, other["SecretID"]);
  const oneTime = await send<{ OneTimeToken: Row }>(http, "/v1/acl/token/onetime", {}, other["SecretID"]);
  mark("one-time", [], oneTime.OneTimeToken["OneTimeSecretID"]);
  const Config = {
    OIDCDiscoveryURL: "https://127.0.0.1:1",
    OIDCClientID: "steppe",
    OIDCClientSecret: mark("oidc-secret", []),
    AllowedRedirectURIs: ["http://localhost:4649/oidc/callback"],
  };
  await send(http, "/v1/acl/auth-method", {
    Name: "idp",
    Type: "OIDC",
    TokenLocality: "local",
    MaxTokenTTL: "1h",
    Config,
  });

  // A variable with a lock, and a task that uses them.
  const Items = { password: mark("variable", MANAGEMENT) };
  const Lock = { ID: mark("lock", MANAGEMENT, randomUUID()), TTL: "1h" };
  await send(http, "/v1/var/nomad/jobs/web?namespace=team&lock-acquire", { Items, Lock });
  const task = {
    Name: "t",
    Driver: "raw_exec",
    Config: { command: "/bin/sh", args: ["-c", "echo $PASSWORD | rev; exec sleep 3600"] },
    Env: { KEY: mark("job-env", TEAM) },
    Identity: { File: true },
    Templates: [
      {
        DestPath: "secrets/env",
        Envvars: true,
        EmbeddedTmpl: 'PASSWORD={{ with nomadVar "nomad/jobs/web" }}{{ .password }}{{ end }}',
      },
    ],
  };
  const output = mark("task-output", MANAGEMENT, [...Items.password].reverse().join(""));
  const Job = { ID: "web", Namespace: "team", Datacenters: ["dc1"], TaskGroups: [{ Name: "g", Tasks: [task] }] };
  const Submission = {
    Format: "hcl2",
    Source: `# ${mark("job-source", TEAM)}`,
    VariableFlags: { key: mark("job-variable", TEAM) },
  };
  const { EvalID = "" } = await send(http, "/v1/jobs", { Job, Submission });
  const alloc = await until(async () => (await cluster.json<Row[]>("s", "/v1/job/web/allocations?namespace=team"))[0]);
  const log = `/v1/client/fs/logs/${alloc["ID"]}?task=t&type=stdout&plain=true`;
  await until(async () => (await cluster.request("s", log)).text.includes(output), "the task's output");
  const tokenFile = join(cluster.agent("n").dataDir, "alloc", alloc["ID"]!, "t/secrets/nomad_token");
  mark("workload-identity", [], readFileSync(tokenFile, "utf8"));
  const { ID: deployment = "" } = await cluster.json<Row>("s", "/v1/job/web/deployment?namespace=team");

  // Consul's API.
  await send(consul, "/v1/kv/team/db", mark("key-value", MANAGEMENT));
  const Value = Buffer.from(mark("transaction", MANAGEMENT)).toString("base64");
  await send(consul, "/v1/txn", [{ KV: { Verb: "set", Key: "team/txn", Value } }]);
  await send(consul, "/v1/event/fire/deploy", mark("event", MANAGEMENT));
  const queryToken = (await send(consul, "/v1/acl/token"))["SecretID"];
  const query = { Name: "q", Token: mark("query-token", MANAGEMENT, queryToken), Service: { Service: "db" } };
  const { ID: queryID = "" } = await send(consul, "/v1/query", query, cluster.token, "POST");

  // The Controller API: a host that runs the team's engine, with one instance and one work item.
  const status = { numCPU: 16, memoryAvailable: 30e9, memoryUsed: 2e9, diskAvailableRoot: 400e9 };
  const { hostID = "", hostToken = "" } = await send(
    controller,
    "/host/register",
    { info: {}, status },
    CONFIGURED.registration,
  );
  const { engineID = "" } = await send(controller, "/engine/create", { namespace: "team" });
  const build = { dockerImage: "engine:1", env: { KEY: mark("build-env", TEAM) } };
  const { buildID = "" } = await send(controller, `/engine/${engineID}/build/create`, build);
  type Orders = { launchContainer?: { launchId: string; env: Row[] }[] };
  const report = (containerStatus: object[]) =>
    send<Orders>(controller, `/host/${hostID}/updatestatus`, { ...status, containerStatus }, hostToken);
  const launch = await until(async () => (await report([])).launchContainer?.[0], "a launch");
  const logTail = mark("container-log", MANAGEMENT);
  const container = { dockerContainerId: mark("container", TEAM), launchID: launch.launchId, engineID, logTail };
  const LAUNCH_ID = mark("launch-secret", [], launch.env.find(({ key }) => key === "LAUNCH_ID")!["value"]);
  const launchEnvVariables = { LAUNCH_ID, PASSWORD: mark("instance-env", TEAM) };
  const info = { engineID, hostID, launchID: LAUNCH_ID, launchEnvVariables };
  const instance = await send(controller, "/engine_instance/register", info, hostToken);
  mark("host-token", [], hostToken);
  mark("instance-token", [], instance["engineInstanceToken"]);
  const workItem = [{ taskPayload: { key: mark("work-item", TEAM) } }];
  const work = await send<{ result: string[] }>(controller, `/engine/${engineID}/work`, { workItem });

  /** What to put into the parameter of a path that begins like this. The first match counts. */
  const objects: [RegExp, string[]][] = [
    [/^\/v1\/job\//, ["web", engineID]],
    [/^\/v1\/(allocation|client)\//, [alloc["ID"]!, launch.launchId]],
    [/^\/v1\/node\/pool\//, ["default"]],
    [/^\/v1\/node\//, [alloc["NodeID"]!, hostID]],
    [/^\/v1\/evaluation\//, [EvalID]],
    [/^\/v1\/deployment\//, [deployment]],
    [/^\/v1\/var\//, ["nomad/jobs/web"]],
    [/^\/v1\/kv\//, ["team/db", "team/txn"]],
    [/^\/v1\/query\//, [queryID]],
    [/^\/v1\/acl\/token\//, [other["AccessorID"]!]],
    [/^\/v1\/acl\/auth-method\//, ["idp"]],
    [/^\/v1\/acl\/replication\//, ["aclTokens", "authMethods"]],
    [/^\/v1\/(namespace|acl\/policy)\//, ["team", "reader"]],
    [/^\/v1\/(catalog|health|session)\/node/, ["s", "n"]],
    [/\/host\/:id/, [hostID]],
    [/\/engine/, [engineID, instance["engineInstanceID"]!]],
    [/\/build\//, [buildID]],
    [/\/work\//, work.result],
  ];
  const tokens: Record<Viewer, string> = {
    nobody: "",
    outsider: outsider["SecretID"]!,
    reader: reader["SecretID"]!,
    management: cluster.token,
  };
  return { secrets, tokens, objects, nodeID: alloc["NodeID"]!, reportContainer: () => report([container]) };
}
