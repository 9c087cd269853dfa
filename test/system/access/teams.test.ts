import { execFileSync } from "node:child_process";
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import https from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import type { NodeRuleName } from "@steppe/structs";

import { Processes } from "../../support/processes/processes.js";
import { statusError, until } from "../../support/until.js";
import { missingRoot, unlessMissing } from "../../support/prerequisite.js";

/**
 * A cluster as docs/operating/security.md sets it up, for two teams: one server, TLS and ACLs, a node for everybody, and one for team-a that allows
 * more. What one team must not reach is tried with ordinary requests and job files. Needs the build, and root for tasks of the driver exec.
 */
const STEPPE = fileURLToPath(new URL("../../../packages/cli/bin/steppe.js", import.meta.url));
const files = mkdtempSync(join(tmpdir(), "steppe-teams-"));
const TEAMS = ["team-a", "team-b"] as const;
type Team = (typeof TEAMS)[number];

let cluster: Processes;
let root = "";
const tokens = {} as Record<Team, string>;

const steppe = (args: readonly string[], input = ""): string =>
  execFileSync(process.execPath, [STEPPE, ...args], {
    ...{ cwd: files, input, encoding: "utf8" },
    env: {
      ...process.env,
      ...{ NOMAD_ADDR: `https://${cluster?.agent("s1").http}`, NOMAD_CACERT: "nomad-agent-ca.pem", NOMAD_TOKEN: root },
    },
  });

interface Answer {
  readonly status: number;
  readonly text: string;
}

interface Asked {
  readonly token?: string;
  readonly method?: string;
  readonly body?: object;
  readonly headers?: Readonly<Record<string, string>>;
  readonly agent?: string;
}

function ask(path: string, { token = "", method = "GET", body, headers = {}, agent = "s1" }: Asked = {}) {
  return new Promise<Answer>((resolve, reject) => {
    const [host, port] = cluster.agent(agent).http.split(":");
    const request = https.request(
      {
        ...{
          host,
          port,
          path,
          method,
          agent: false,
          timeout: 60_000,
          ca: readFileSync(join(files, "nomad-agent-ca.pem")),
        },
        headers: { ...(token === "" ? {} : { "X-Nomad-Token": token }), ...headers },
      },
      (incoming) => {
        let text = "";
        incoming.on("data", (chunk: Buffer) => (text += chunk.toString()));
        incoming.on("close", () => resolve({ status: incoming.statusCode ?? 0, text }));
      },
    );
    request.on("error", reject);
    request.end(body && JSON.stringify(body));
  });
}

async function json<T>(path: string, asked: Asked = {}): Promise<T> {
  const { status, text } = await ask(path, { token: root, ...asked });
  if (status !== 200) throw statusError(path, status, text);
  return JSON.parse(text) as T;
}

const sh = (script: string) => ({ Driver: "exec", Config: { command: "/bin/sh", args: ["-c", script] } });

interface Wanted {
  readonly job?: object;
  readonly group?: object;
  readonly task?: object;
}

let count = 0;
const jobOf = (team: Team, { job, group, task }: Wanted) => ({
  ...{ ID: `${team}-${++count}`, Namespace: team, Type: "batch", Datacenters: ["*"] },
  ...job,
  TaskGroups: [
    {
      ...{ Name: "g", RestartPolicy: { Attempts: 0, Mode: "fail" }, ReschedulePolicy: { Attempts: 0 }, ...group },
      Tasks: [{ Name: "t", Resources: { CPU: 20, MemoryMB: 32 }, ...sh("id -u"), ...task }],
    },
  ],
});

const register = (team: Team, wanted: Wanted): Promise<Answer> =>
  ask("/v1/jobs", { method: "PUT", token: tokens[team], body: { Job: jobOf(team, wanted) } });

interface Allocation {
  readonly ID: string;
  readonly ClientStatus: string;
  readonly TaskStates: Record<string, { Events: { DisplayMessage: string }[] }> | null;
}

/** Runs the job to its end; what it has written, or what its task's events say where it did not get to run. */
async function outcome(team: Team, wanted: Wanted): Promise<string> {
  const Job = jobOf(team, wanted);
  const answer = await ask("/v1/jobs", { method: "PUT", token: tokens[team], body: { Job } });
  if (answer.status !== 200) return `${answer.status} ${answer.text}`;
  const query = `namespace=${team}`;
  return await until(async () => {
    const [alloc] = await json<Allocation[]>(`/v1/job/${Job.ID}/allocations?${query}`);
    if (alloc === undefined) {
      const evaluations = await json<{ Status: string; FailedTGAllocs: object | null }[]>(
        `/v1/job/${Job.ID}/evaluations?${query}`,
      );
      return evaluations.some(({ FailedTGAllocs }) => FailedTGAllocs) ? "not placed" : undefined;
    }
    if (alloc.ClientStatus === "failed")
      return (alloc.TaskStates?.["t"]?.Events ?? []).map(({ DisplayMessage }) => DisplayMessage).join("; ");
    if (alloc.ClientStatus !== "complete") return undefined;
    return (await ask(`/v1/client/fs/logs/${alloc.ID}?task=t&type=stdout&plain=true&${query}`, { token: root })).text;
  }, `the end of ${Job.ID}`);
}

function startNode(name: string, pool: string, more: object): void {
  const agent = cluster.agent(name);
  // The configuration that the command prints, and beside it what lets several agents live on one machine.
  rmSync(agent.file);
  const script = steppe([
    "node",
    "add",
    `-node-pool=${pool}`,
    `-config-dir=${agent.file}`,
    `-data-dir=${agent.dataDir}`,
    name,
  ]);
  execFileSync("/bin/sh", ["-s"], { input: script });
  const { ports, bind_addr } = agent.config as { ports: object; bind_addr: string };
  writeFileSync(join(agent.file, "local.json"), JSON.stringify({ ports, bind_addr, log_level: "INFO", ...more }));
  cluster.start(name);
}

beforeAll(async () => {
  steppe(["tls", "ca", "create"]);
  steppe(["tls", "cert", "create", "-server"]);
  const path = (name: string): string => join(files, name);
  const tls = {
    ...{ http: true, rpc: true, verify_server_hostname: true, ca_file: path("nomad-agent-ca.pem") },
    ...{ cert_file: path("global-server-nomad.pem"), key_file: path("global-server-nomad-key.pem") },
  };
  const plan = [
    { name: "s1", region: "global", role: "server" as const, config: { tls, acl: { enabled: true } } },
    ...["n1", "n2", "stranger"].map((name) => ({ name, region: "global", role: "client" as const })),
  ];
  cluster = await Processes.layOut(plan, { server: { client_introduction: undefined } });
  cluster.start("s1");
  root = await until(async () => {
    const { status, text } = await ask("/v1/acl/bootstrap", { method: "PUT" }).catch(() => ({ status: 0, text: "" }));
    return status === 200 ? (JSON.parse(text) as { SecretID: string }).SecretID : undefined;
  }, "the first token");
  for (const team of TEAMS) {
    steppe(["namespace", "apply", team]);
    const volume = team === "team-a" ? 'host_volume "data" { policy = "write" }' : "";
    steppe(["acl", "policy", "apply", team, "-"], `namespace "${team}" { policy = "write" }\n${volume}`);
    const made = await json<{ SecretID: string }>("/v1/acl/token", {
      method: "PUT",
      body: { Name: team, Type: "client", Policies: [team] },
    });
    tokens[team] = made.SecretID;
  }
  steppe(["node", "pool", "apply", "-"], 'node_pool "theirs" { namespaces = ["team-a"] }');
  mkdirSync(join(files, "data"));
  chmodSync(join(files, "data"), 0o777);
  startNode("n1", "default", { client: { host_volume: { data: { path: join(files, "data") } } } });
  startNode("n2", "theirs", { plugin: { raw_exec: { config: { enabled: true } } } });
  await until(async () => {
    const nodes = await json<{ Status: string }[]>("/v1/nodes");
    return nodes.filter(({ Status }) => Status === "ready").length === 2;
  }, "both nodes");
});

afterAll(async () => {
  await cluster.dispose();
  rmSync(files, { recursive: true, force: true });
});

/** With enough memory for a guest, so that the rule is the only reason to refuse it. */
const guest = (Config: object): Wanted => ({ task: { Driver: "qemu", Config, Resources: { CPU: 20, MemoryMB: 256 } } });
const volume = { v: { Name: "v", Type: "host", Source: "data" } };
const mounted = { VolumeMounts: [{ Volume: "v", Destination: "/v" }] };
const raw = { Driver: "raw_exec", Config: { command: "/usr/bin/id", args: ["-u"] } };

/** For each way by which a job names something of its node: what one team is refused, and what goes. A new rule needs a case. */
const CASES: Readonly<Record<NodeRuleName, readonly (readonly [Team, Wanted, string | RegExp])[]>> = {
  pool: [
    ["team-b", { job: { NodePool: "theirs" } }, /^400 [^]*runs no jobs of namespace/],
    ["team-a", { job: { NodePool: "theirs" } }, /^\d+\n$/],
    ["team-b", { job: { NodePool: "nowhere" } }, /^400 [^]*nonexistent node pool/],
  ],
  driver: [
    ["team-b", { job: { NodePool: "all" }, task: raw }, "not placed"],
    ["team-a", { job: { NodePool: "theirs" }, task: raw }, "0\n"],
  ],
  user: [
    ["team-b", { task: { User: "0" } }, /not allowed/],
    ["team-b", { task: { User: "root" } }, /not allowed/],
    ["team-b", {}, /^[1-9]\d*\n$/],
  ],
  path: [
    ["team-b", { task: { Templates: [{ EmbeddedTmpl: "x", DestPath: "../../../x" }] } }, /escapes/],
    [
      "team-b",
      { task: { Templates: [{ SourcePath: "/etc/shadow", DestPath: "local/x" }] } },
      /escapes|not in the allocation directory/,
    ],
    ["team-b", { task: { ...sh("cat /local/x"), Templates: [{ EmbeddedTmpl: "mine", DestPath: "local/x" }] } }, "mine"],
  ],
  source: [
    ["team-b", { task: { Artifacts: [{ GetterSource: "/etc/shadow" }] } }, /failed to download artifact/],
    ["team-b", { task: { Artifacts: [{ GetterSource: "file:///etc/shadow" }] } }, /failed to download artifact/],
    ["team-b", { task: { Artifacts: [{ GetterSource: "git::file:///etc" }] } }, /failed to download artifact/],
  ],
  secretProvider: [
    ["team-b", { task: { Secrets: [{ Name: "x", Provider: "none", Path: "p" }] } }, /there is no provider none/],
    ["team-b", { task: { Secrets: [{ Name: "x", Provider: "../sh", Path: "p" }] } }, /is not a valid provider name/],
  ],
  hostVolume: [
    ["team-b", { group: { Volumes: volume }, task: mounted }, /^403 [^]*host_volume/],
    ["team-a", { group: { Volumes: volume }, task: { ...mounted, ...sh("echo mine >/v/f; cat /v/f") } }, "mine\n"],
  ],
  network: [
    ["team-b", { task: { Driver: "docker", Config: { image: "x", network_mode: "host" } } }, /^400 [^]*network mode/],
    ["team-b", { task: { Driver: "podman", Config: { image: "x", network_mode: "host" } } }, /^400 [^]*network mode/],
  ],
  hostPath: [
    ["team-b", { task: { Driver: "docker", Config: { image: "x", volumes: ["/etc:/e"] } } }, /not (allowed|placed)/],
  ],
  capability: [
    ["team-b", { task: { ...sh("id"), Config: { command: "id", cap_add: ["sys_admin"] } } }, /not allowed/],
    ["team-b", { task: { ...sh("id"), Config: { command: "id", cap_add: ["dac_override"] } } }, /not allowed/],
  ],
  privileged: [["team-b", { task: { ...sh("id"), Config: { command: "id", pid_mode: "host" } } }, /not allowed/]],
  guestFile: [["team-b", guest({ image_path: "/etc/passwd" }), /image_paths|not placed/]],
  guestArgument: [
    ["team-b", guest({ image_path: "x", args: ["-serial", "file:/tmp/x"] }), /args_allowlist|not placed/],
  ],
};

unlessMissing(missingRoot).describe("what a job names of its node", () => {
  test.each(Object.keys(CASES) as NodeRuleName[])("%s", async (rule) => {
    if (rule === "network")
      steppe(["namespace", "apply", "-"], 'name = "team-b"\ncapabilities { disabled_network_modes = ["host"] }');
    const found = await Promise.all(CASES[rule].map(([team, wanted]) => outcome(team, wanted)));
    found.forEach((text, i) => expect(text).toEqual(expect.stringMatching(CASES[rule][i]?.[2] ?? "")));
    if (rule === "network") steppe(["namespace", "apply", "-"], 'name = "team-b"');
  });
});

test("a machine joins with what node add prints, and by nothing else", async () => {
  const agent = cluster.agent("stranger");
  steppe(["tls", "cert", "create", "-cli"]);
  const tls = {
    ...{ http: true, ca_file: join(files, "nomad-agent-ca.pem") },
    ...{ cert_file: join(files, "global-cli-nomad.pem"), key_file: join(files, "global-cli-nomad-key.pem") },
  };
  writeFileSync(agent.file, JSON.stringify({ ...agent.config, log_level: "INFO", tls }));
  cluster.start("stranger");
  await until(() => Promise.resolve(/introduction|not introduced/i.test(cluster.log("stranger"))), "its refusal");
  expect(await json<object[]>("/v1/nodes")).toHaveLength(2);
  await cluster.kill("stranger", "SIGTERM");
});

test("strangers hear nothing of jobs from any agent, and nothing of an agent's configuration", async () => {
  expect((await register("team-a", { task: sh("exec sleep 60") })).status).toBe(200);
  for (const agent of ["s1", "n1", "n2"]) {
    expect((await ask("/v1/metrics", { agent })).text).not.toContain("team-a");
    for (const path of ["/v1/agent/self", "/v1/agent/servers"])
      expect([agent, path, (await ask(path, { agent })).status]).toEqual([agent, path, 403]);
  }
  expect((await ask("/v1/metrics", { token: root })).text).toContain("team-a");
  expect((await ask("/v1/agent/self", { token: root, agent: "n1" })).status).toBe(200);
});

test("a page of another site changes nothing", async () => {
  const headers = { Origin: "https://evil.example", "Content-Type": "text/plain" };
  const answer = await ask("/v1/jobs", { method: "POST", token: tokens["team-a"], body: {}, headers });
  expect(answer.status).toBe(403);
});

test("an event stream and a followed log end with their token", async () => {
  const { SecretID: token, AccessorID } = await json<{ SecretID: string; AccessorID: string }>("/v1/acl/token", {
    method: "PUT",
    body: { Name: "leaver", Type: "client", Policies: ["team-a"] },
  });
  const Job = jobOf("team-a", { task: sh("while :; do echo x; sleep 1; done") });
  await ask("/v1/jobs", { method: "PUT", token, body: { Job } });
  const alloc = await until(async () => {
    const [found] = await json<Allocation[]>(`/v1/job/${Job.ID}/allocations?namespace=team-a`);
    return found?.ClientStatus === "running" ? found.ID : undefined;
  }, "the task");
  const streams = [
    ask("/v1/event/stream?namespace=team-a&topic=Job", { token }),
    ask(`/v1/client/fs/logs/${alloc}?task=t&type=stdout&follow=true&namespace=team-a`, { token }),
  ];
  await json(`/v1/job/${Job.ID}?namespace=team-a`, { token });
  expect((await ask(`/v1/acl/token/${AccessorID}`, { method: "DELETE", token: root })).status).toBe(200);
  for (const stream of await Promise.all(streams)) expect(stream.status).toBe(200);
});

test("the how-to's table says what the rules say", async () => {
  const { NODE_RULES } = await import("@steppe/structs");
  const text = readFileSync(new URL("../../../docs/operating/security.md", import.meta.url), "utf8").replace(
    / +/g,
    " ",
  );
  for (const { what, byDefault } of Object.values(NODE_RULES)) expect(text).toContain(`| ${what} | ${byDefault} |`);
  expect(existsSync(files)).toBe(true);
});
