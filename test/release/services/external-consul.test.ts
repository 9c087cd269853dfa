// Two nodes share one real Consul agent that has ACLs. Node "a" has a management token and uses HTTP. Node "b" has the
// policy of the manual, and uses HTTPS with a client certificate. The tests build on each other.
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { freePorts } from "../../support/ports.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { NotYet, until } from "../../support/until.js";
import { startPeer } from "../../support/peers/peer.js";
import type { Target } from "../../support/peers/target.js";

const TOKEN_A = "6f1d7c52-8a0e-4b7f-9d35-0c2b6a41e7aa";
const TOKEN_B = "b93e20d4-57c1-4f68-a2be-7d19f05c38bb";
const POLICY_B = `
  agent_prefix "" { policy = "read" }
  node_prefix "" { policy = "read" }
  service_prefix "" { policy = "write" }
  service "forbidden" { policy = "read" }
  key_prefix "app/" { policy = "read" }`;
const SECOND_NS = 1e9;
const SAMPLE = JSON.parse(readFileSync(new URL("../../../cluster/jobs/beside-consul.json", import.meta.url), "utf8"));

let directory: string;
let port: number;
let consul: Target;
let cluster: Processes;
/** Every response of Steppe, to search for tokens. */
let responses = "";

async function startConsul(): Promise<void> {
  const config = {
    node_name: "old-agent",
    datacenter: "legacy",
    primary_datacenter: "legacy",
    acl: { enabled: true, default_policy: "deny", tokens: { master: TOKEN_A, agent: TOKEN_A } },
    ports: { https: port + 3 },
    verify_incoming_https: true,
    ca_file: join(directory, "consul-agent-ca.pem"),
    cert_file: join(directory, "dc1-server-consul-0.pem"),
    key_file: join(directory, "dc1-server-consul-0-key.pem"),
  };
  consul = await startPeer("consul", config, { port, token: TOKEN_A });
  await until(() => consul.json("PUT /v1/acl/policy", { Name: "steppe", Rules: POLICY_B }));
  await consul.json("PUT /v1/acl/token", { SecretID: TOKEN_B, Policies: [{ Name: "steppe" }] });
}

async function steppe(path: string, body?: object, method = body ? "PUT" : "GET") {
  const response = await cluster.json("s", path, { method, body });
  responses += JSON.stringify(response);
  return response;
}

/** Runs a job with one task on a node. */
async function run(id: string, node: string, task: object, group: object = {}): Promise<void> {
  const Config = { command: "/bin/sleep", args: ["3600"] };
  const Tasks = [{ Name: "t", Driver: "raw_exec", Config, Resources: { CPU: 20, MemoryMB: 32 }, ...task }];
  const Constraints = [{ LTarget: "${node.unique.name}", RTarget: node, Operand: "=" }];
  const defaults = { Update: { MinHealthyTime: SECOND_NS / 10 }, RestartPolicy: { Attempts: 9, Delay: SECOND_NS } };
  const TaskGroups = [{ Name: "g", Tasks, ...defaults, ...group }];
  await steppe("/v1/jobs", { Job: { ID: id, Name: id, Datacenters: ["*"], Constraints, TaskGroups } });
}

const template = (EmbeddedTmpl: string) => ({ Templates: [{ EmbeddedTmpl, DestPath: "local/out", Splay: 0 }] });
const timing = { Interval: SECOND_NS, Timeout: 10 * SECOND_NS };
/** A check whose exit code is the content of a file. */
const script = (file: string, more: object = {}) => {
  const Args = ["-c", `echo looked; exit $(cat ${join(directory, file)})`];
  return { Name: "script", Type: "script", Command: "/bin/sh", Args, ...timing, ...more };
};
const setExitCode = (file: string, code: number) => writeFileSync(join(directory, file), String(code));

const allocationOf = (job: string) => until(async () => (await steppe(`/v1/job/${job}/allocations`))[0]);
const taskOf = async (job: string) => Object.values((await allocationOf(job)).TaskStates ?? {})[0];
const deploymentOf = (job: string) => until(() => steppe(`/v1/job/${job}/deployment`));
const deployed = (job: string) =>
  until(async () => (await deploymentOf(job)).Status === "successful", `${job} deployed`);
const services = async () => Object.values(await consul.json("GET /v1/agent/services"));
const serviceOf = async (name: string) => (await services()).find(({ Service }) => Service === name);
const checksOf = async (name: string) =>
  Object.values(await consul.json("GET /v1/agent/checks")).filter(({ ServiceName }) => ServiceName === name);
const put = async (path: string, body?: unknown) => expect(await consul.text(`PUT ${path}`, body)).toMatch(/^200/);

/** Waits until the value matches, and shows the last one if it never does. */
function becomes(read: () => Promise<unknown>, pattern: RegExp) {
  return until(async () => {
    const text = String(await read());
    if (!pattern.test(text)) throw new NotYet(text);
    return true;
  }, String(pattern));
}
const hasStatus = (name: string, pattern: RegExp) =>
  becomes(async () => (await checksOf(name)).map(({ Status }) => Status), pattern);
const hasEvent = (job: string, pattern: RegExp) =>
  becomes(async () => (await taskOf(job))?.Events.map(({ DisplayMessage }) => DisplayMessage), pattern);
const fileOf = async (job: string, path = "t/local/out") =>
  (await cluster.request("s", `/v1/client/fs/cat/${(await allocationOf(job)).ID}?path=${path}`)).text;

async function setUp(): Promise<void> {
  directory = mkdtempSync(join(tmpdir(), "external-consul-"));
  const env = { PATH: process.env["PATH"], CHECKPOINT_DISABLE: "1" };
  for (const command of ["ca create", "cert create -server", "cert create -client"])
    execFileSync("consul", ["tls", ...command.split(" ")], { cwd: directory, env });
  port = await freePorts(4);
  const overTls = {
    // The node also has `consul_api`, which by default keeps it on the built-in catalog.
    enabled: true,
    address: `https://127.0.0.1:${port + 3}`,
    token: TOKEN_B,
    tls_server_name: "server.dc1.consul",
    ca_file: join(directory, "consul-agent-ca.pem"),
    cert_file: join(directory, "dc1-client-consul-0.pem"),
    key_file: join(directory, "dc1-client-consul-0-key.pem"),
  };
  const plan = [
    { name: "s", region: "global", role: "server" },
    {
      name: "a",
      region: "global",
      role: "client",
      config: { consul_api: {}, consul: { address: `127.0.0.1:${port}`, token: TOKEN_A } },
    },
    { name: "b", region: "global", role: "client", config: { consul: overTls } },
  ] as const;
  const server = { heartbeat_grace: "1h" };
  cluster = await Processes.layOut(plan, {
    config: { log_level: "DEBUG" },
    server,
    client: { network_interface: "lo" },
  });
  cluster.startAll();
  await startConsul();
  await cluster.waitForNodes("s", 2);
}

unlessMissing(missingPrograms("consul")).describe("nodes with an external Consul", () => {
  beforeAll(setUp);
  afterAll(async () => {
    await cluster?.dispose();
    await consul?.stop();
    rmSync(directory, { recursive: true, force: true });
  });

  test("report its attributes", async () => {
    for (const { ID } of await steppe("/v1/nodes")) {
      const read = async () => (await steppe(`/v1/node/${ID}`)).Attributes;
      await until(async () => (await read())["consul.datacenter"] === "legacy");
      expect(await read()).toMatchObject({
        "consul.agent_version": (await consul.json("GET /v1/agent/self")).Config.Version,
        "consul.version": expect.stringMatching(/^1\.(8|9|\d\d)\./),
        "consul.server": "true",
        "consul.connect": "true",
        "consul.grpc": "-1",
        "consul.dns.port": "-1",
        "consul.sku": "oss",
        "consul.source": "external",
        "unique.consul.name": "old-agent",
      });
    }
  });

  test("run the sample job, whose template follows a key and a service", async () => {
    await put("/v1/agent/service/register", { Name: "olddb", Address: "127.0.0.1", Port: 5432 });
    await steppe("/v1/jobs", SAMPLE);
    await hasEvent("beside-consul", /Missing: kv.block\(app\/color\)/);
    await put("/v1/kv/app/color", "red");
    await deployed("beside-consul");
    const { Address, Port } = await serviceOf("beside-consul");
    const page = async () => (await fetch(`http://${Address}:${Port}/`)).text();
    expect(await page()).toBe("color=red db=127.0.0.1:5432 ");
    // The output shows that Consul has run the check.
    expect(await checksOf("beside-consul")).toMatchObject([
      { Type: "http", Output: expect.stringMatching(/^HTTP GET/) },
    ]);
    await put("/v1/kv/app/color", "blue");
    await becomes(page, /^color=blue/);
    const builtIn = await fetch(`http://${cluster.agent("s").consul}/v1/catalog/service/beside-consul`);
    expect(await builtIn.json()).toEqual([]);
  });

  test("serve the other template functions, and leave Nomad's services to the servers", async () => {
    const text =
      '{{ with node }}{{ .Node.Node }}{{ end }} {{ if node "nobody" }}?{{ end }}{{ datacenters }} ' +
      '{{ range ls "app" }}{{ .Key }}{{ end }} {{ keyOrDefault "app/none" "default" }} ' +
      "{{ range nodes }}{{ .Datacenter }}{{ end }} {{ range services }}{{ .Name }},{{ end }} " +
      '{{ len (service "olddb~_agent") }} {{ len (nomadService "native") }}';
    await run("functions", "b", { ...template(text), Services: [{ Name: "native", Provider: "nomad" }] });
    await becomes(
      () => fileOf("functions"),
      /^old-agent \[legacy\] color default legacy beside-consul,consul,olddb, 1 1$/,
    );
    expect(await serviceOf("native")).toBeUndefined();
    await steppe("/v1/job/functions", undefined, "DELETE");
  });

  test("register all fields, feed a script check, and wait for it in a deployment", async () => {
    setExitCode("api", 2);
    const service = {
      Name: "api",
      PortLabel: "http",
      Tags: ["on-${node.unique.name}"],
      Meta: { team: "blue" },
      Weights: { Passing: 5, Warning: 2 },
      TaggedAddresses: { wan: "127.0.0.2:80" },
      Checks: [script("api")],
    };
    await run("api", "a", { Services: [service] }, { Networks: [{ DynamicPorts: [{ Label: "http" }] }] });
    await becomes(async () => (await checksOf("api"))[0]?.Output, /looked/);
    expect(await checksOf("api")).toMatchObject([{ Type: "ttl", Status: "critical" }]);
    const { ID } = await allocationOf("api");
    expect(await serviceOf("api")).toMatchObject({
      ID: `_steppe-task-${ID}-t-api-http`,
      Address: "127.0.0.1",
      Port: (await steppe(`/v1/allocation/${ID}`)).AllocatedResources.Shared.Ports[0].Value,
      Tags: ["on-a"],
      Meta: { team: "blue", "external-source": "nomad" },
      Weights: { Passing: 5, Warning: 2 },
      TaggedAddresses: { wan: { Address: "127.0.0.2", Port: 80 } },
    });
    setExitCode("api", 1);
    await hasStatus("api", /^warning$/);
    expect((await deploymentOf("api")).Status).toBe("running");
    setExitCode("api", 0);
    await deployed("api");
  });

  test("restart a task whose check fails in Consul, and name a service that the token may not register", async () => {
    const check = { Name: "tcp", Type: "tcp", ...timing, CheckRestart: { Limit: 2, Grace: 1 } };
    const Networks = [{ DynamicPorts: [{ Label: "closed" }] }];
    await run("deaf", "b", { Services: [{ Name: "deaf", PortLabel: "closed", Checks: [check] }] }, { Networks });
    await run("denied", "b", { Services: [{ Name: "forbidden" }, { Name: "allowed" }] });
    await run("unreadable", "b", template('{{ key "private/key" }}'));
    await hasEvent("deaf", /healthcheck: check "tcp" unhealthy/);
    await hasEvent("denied", /Service "forbidden" is not registered yet: Consul at \S+ refused the request.*403/);
    await hasEvent("unreadable", /Missing: kv.block\(private\/key\) \(Consul at \S+ refused the request.*403/);
    await until(() => serviceOf("allowed"));
    expect((await deploymentOf("denied")).Status).toBe("running");
    for (const job of ["deaf", "unreadable"]) await steppe(`/v1/job/${job}`, undefined, "DELETE");
    await until(async () => !(await serviceOf("deaf")));
  });

  test("follow in-place updates that add the first service and remove the last", async () => {
    await run("inplace", "a", {});
    await deployed("inplace");
    await run("inplace", "a", { Services: [{ Name: "added" }] });
    await until(() => serviceOf("added"));
    await run("inplace", "a", {});
    await until(async () => !(await serviceOf("added")));
    expect(await steppe("/v1/job/inplace/allocations")).toHaveLength(1);
  });

  test("change the tags of a promoted canary", async () => {
    const Update = { Canary: 1, MinHealthyTime: SECOND_NS / 10 };
    const Services = [{ Name: "canary", Tags: ["live"], CanaryTags: ["new"] }];
    const tags = async () =>
      (await services()).flatMap(({ Service, Tags }) => (Service === "canary" ? Tags : [])).sort();
    await run("canary", "a", { Services }, { Update });
    await deployed("canary");
    await run("canary", "a", { Services, Env: { VERSION: "2" } }, { Update });
    await becomes(tags, /^live,new$/);
    await until(async () => (await deploymentOf("canary")).TaskGroups.g.HealthyAllocs === 1);
    const { ID } = await deploymentOf("canary");
    await steppe(`/v1/deployment/promote/${ID}`, { DeploymentID: ID, All: true });
    await becomes(tags, /^live$/);
  });

  test("repair what has drifted, and remove only their own", async () => {
    const api = await serviceOf("api");
    const [check] = await checksOf("beside-consul");
    const unknown = "00000000-0000-4000-8000-000000000000";
    const others = [
      { ID: `_nomad-task-${unknown}-t-web-http`, Name: "of-nomad", Meta: { "external-source": "nomad" } },
      { ID: `_steppe-task-${unknown}-t-web-http`, Name: "of-another-node", Meta: { "steppe-owner": "other" } },
    ];
    const stale = { ID: `_steppe-task-${unknown}-t-stale-`, Name: "stale", Meta: api.Meta };
    for (const service of [...others, stale, { ID: api.ID, Name: "api", Port: 1, Tags: ["wrong"] }])
      await put("/v1/agent/service/register", service);
    for (const ID of ["of-operator", "_steppe-check-stale"])
      await put("/v1/agent/check/register", { ID, Name: ID, ServiceID: api.ID, TTL: "1h", Status: "passing" });
    await put(`/v1/agent/check/deregister/${check.CheckID}`);
    await until(async () => (await serviceOf("api")).Port === api.Port && !(await serviceOf("stale")));
    await becomes(async () => (await checksOf("api")).map(({ Name }) => Name).sort(), /^of-operator,script$/);
    await hasStatus("beside-consul", /^passing$/);
    expect(await serviceOf("api")).toEqual(api);
    const names = (await services()).map(({ Service }) => Service);
    expect(names).toEqual(expect.arrayContaining(["olddb", "of-nomad", "of-another-node", "allowed"]));
    await put("/v1/agent/check/deregister/of-operator");
  });

  test("keep their services when the agent is killed, and catch up afterwards", async () => {
    const catalog = async () => (await consul.json("GET /v1/catalog/service/api"))[0];
    const api = await serviceOf("api");
    await until(async () => (await catalog()).ServicePort === api.Port);
    const before = await catalog();
    await cluster.kill("a", "SIGKILL");
    await steppe("/v1/job/canary", undefined, "DELETE");
    setExitCode("api", 1);
    cluster.start("a");
    await hasStatus("api", /^warning$/);
    await until(async () => !(await serviceOf("canary")));
    expect(await catalog()).toEqual(before);
    expect(await taskOf("api")).toMatchObject({ State: "running", Restarts: 0 });
    setExitCode("api", 0);
  });

  test("let tasks run and new ones wait while Consul is away, and fill it when it restarts empty", async () => {
    setExitCode("steady", 0);
    const Checks = [script("steady", { CheckRestart: { Limit: 1, Grace: 1 } })];
    const peers = template('{{ range service "api" }}{{ .Name }}{{ end }}');
    await hasStatus("api", /^passing$/);
    await becomes(async () => (await consul.json("GET /v1/health/service/api?passing")).length, /^1$/);
    await run("steady", "a", { ...peers, Services: [{ Name: "steady", Checks }] });
    await deployed("steady");

    await consul.stop();
    await run("waits", "b", peers);
    await run("unregistered", "a", { Services: [{ Name: "late" }] });
    await hasEvent("waits", /Missing: health.service\(api\) \(Consul at \S+ is unavailable: .*ECONNREFUSED/);
    await hasEvent("unregistered", /Service "late" is not registered yet: Consul at \S+ is unavailable/);
    expect(await taskOf("waits")).toMatchObject({ State: "pending", StartedAt: null });
    expect((await deploymentOf("unregistered")).Status).toBe("running");

    await startConsul();
    await deployed("unregistered");
    for (const name of ["api", "steady", "beside-consul"]) await hasStatus(name, /^passing$/);
    await deployed("waits");
    for (const job of ["steady", "waits"]) {
      expect(await fileOf(job)).toBe("api");
      expect(await taskOf(job)).toMatchObject({ State: "running", Restarts: 0 });
    }
    // The key is lost, so the file keeps its last content.
    expect(await fileOf("beside-consul", "web/local/page")).toMatch(/^color=blue db=127/);
  });

  test("deregister the services of stopped jobs", async () => {
    for (const { ID } of await steppe("/v1/jobs")) await steppe(`/v1/job/${ID}`, undefined, "DELETE");
    await becomes(async () => (await services()).length, /^0$/);
    expect(await consul.json("GET /v1/agent/checks")).toEqual({});
  });

  test("show no token in a log, an event or a response", async () => {
    for (const { ID } of await steppe("/v1/allocations")) await steppe(`/v1/allocation/${ID}`);
    for (const { ID } of await steppe("/v1/nodes")) await steppe(`/v1/node/${ID}`);
    for (const { name } of cluster.agents) responses += JSON.stringify(await cluster.json(name, "/v1/agent/self"));
    const everything = responses + cluster.agents.map(({ name }) => cluster.log(name)).join("");
    expect(everything).toContain("cannot sync services with Consul");
    expect(everything).toContain("is not registered yet");
    expect([TOKEN_A, TOKEN_B].filter((token) => everything.includes(token))).toEqual([]);
  });
});
