import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import https from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { stepsOf } from "../../support/manual/blocks.js";
import { Terminal } from "../../support/manual/terminal.js";
import { statusError, until } from "../../support/until.js";
import { Processes } from "../../support/processes/processes.js";

// docs/operating/backup.md, typed against three servers and two nodes with TLS and ACLs. Each test continues the one
// before it.

const SERVERS = ["s1", "s2", "s3"];
const NODES = ["n1", "n2"];
const TOKEN = "2b778dd9-f5f1-6f29-b4b4-9a5fa948757a";

const desk = mkdtempSync(join(tmpdir(), "steppe-desk-"));
const file = (name: string): string => join(desk, name);
let cluster: Processes;
let terminal: Terminal;

interface Allocation {
  ID: string;
  JobID: string;
  NodeName: string;
  ClientStatus: string;
}

const secured = (kind: "server" | "client") => ({
  acl: { enabled: true },
  tls: {
    http: true,
    rpc: true,
    ca_file: file("nomad-agent-ca.pem"),
    cert_file: file(`global-${kind}-nomad.pem`),
    key_file: file(`global-${kind}-nomad-key.pem`),
    verify_server_hostname: true,
  },
});

function send(agent: string, path: string, body?: unknown): Promise<{ status: number; index: number; text: string }> {
  const method = body === undefined ? "GET" : "PUT";
  const options = { method, ca: readFileSync(file("nomad-agent-ca.pem")), headers: { "X-Nomad-Token": TOKEN } };
  return new Promise((resolve, reject) => {
    const request = https.request(`https://${cluster.agent(agent).http}${path}`, { ...options, agent: false });
    request.on("error", reject).on("response", (response) => {
      const head = { status: response.statusCode ?? 0, index: Number(response.headers["x-nomad-index"]) };
      text(response).then((content) => resolve({ ...head, text: content }), reject);
    });
    request.end(body === undefined ? undefined : JSON.stringify(body));
  });
}

async function json<T>(path: string, body?: unknown, agent = "s2"): Promise<T> {
  const response = await send(agent, path, body);
  if (response.status !== 200) throw statusError(path, response.status, response.text);
  return JSON.parse(response.text) as T;
}

const putVariable = (path: string, v: string) => json<{ ModifyIndex: number }>(`/v1/var/${path}`, { Items: { v } });

async function follow(heading: string): Promise<void> {
  const blocks = ["docs/operating/backup.md", "docs/operating/cluster.md"]
    .flatMap(stepsOf)
    .filter((block) => block.heading === heading);
  expect(blocks).not.toEqual([]);
  await terminal.follow(blocks);
}

/** Each start of the task adds a line to a file. Any change of the template restarts it. */
const jobOf = (id: string, type: string, version: string) => ({
  Job: {
    ID: id,
    Type: type,
    TaskGroups: [
      {
        Name: "g",
        ...(type === "service" && { Update: { Canary: 1, MinHealthyTime: 1e8, HealthCheck: "task_states" } }),
        Tasks: [
          {
            Name: "t",
            Driver: "raw_exec",
            Env: { VERSION: version },
            Config: { command: "/bin/sh", args: ["-c", "echo $$ >>$NOMAD_ALLOC_DIR/data/starts; exec sleep 600"] },
            Resources: { CPU: 10, MemoryMB: 32 },
            Templates: [
              {
                DestPath: "local/value",
                EmbeddedTmpl: `{{ with nomadVar "nomad/jobs/${id}" }}{{ .v }}{{ end }}`,
                Splay: 0,
              },
            ],
          },
        ],
      },
    ],
  },
});

const running = async (): Promise<Allocation[]> =>
  (await json<Allocation[]>("/v1/allocations")).filter(({ ClientStatus }) => ClientStatus === "running");

const readOf = ({ ID, NodeName }: Allocation, path: string): string =>
  readFileSync(join(cluster.agent(NodeName).dataDir, "alloc", ID, path), "utf8");

async function destroy(name: string): Promise<void> {
  await cluster.kill(name, "SIGKILL");
  rmSync(cluster.agent(name).dataDir, { recursive: true });
}

let allocations: Allocation[];
let starts: string[];
let oldIndex: number;

beforeAll(async () => {
  const plan = [
    ...SERVERS.map((name) => ({ name, region: "global", role: "server" as const, config: secured("server") })),
    ...NODES.map((name) => ({ name, region: "global", role: "client" as const, config: secured("client") })),
  ];
  const server = {
    client_introduction: { enforcement: "certificate" },
    min_heartbeat_ttl: "2s",
    heartbeat_grace: "2m",
    snapshots: { interval: "1h", retain: 1, directory: file("scheduled") },
  };
  cluster = await Processes.layOut(plan, { server });
  const address = `https://${cluster.agent("s2").http}`;
  const env = { NOMAD_ADDR: address, NOMAD_CACERT: file("nomad-agent-ca.pem"), NOMAD_TOKEN: TOKEN };
  terminal = new Terminal({ directory: desk, env });
  await terminal.type("steppe tls ca create; steppe tls cert create -server; steppe tls cert create -client");
  cluster.startAll();
  await until(() => json("/v1/acl/bootstrap", { BootstrapSecret: TOKEN }), "a leader");
});

afterAll(async () => {
  await terminal[Symbol.asyncDispose]();
  await cluster.dispose();
  rmSync(desk, { recursive: true, force: true });
});

test("a backup is saved after two key rotations and a replaced server", async () => {
  await follow("Create the recovery key");
  for (const path of ["first", "nomad/jobs/agent", "nomad/jobs/web"]) await putVariable(path, path);
  await json("/v1/jobs", jobOf("agent", "system", "1"));
  await json("/v1/jobs", jobOf("web", "service", "1"));
  await until(async () => (allocations = await running()).length === 3, "three running allocations");
  await until(() => (starts = allocations.map((one) => readOf(one, "alloc/data/starts"))).every(Boolean));

  await json("/v1/operator/keyring/rotate", {});
  await putVariable("second", "second");
  const replaced = readFileSync(join(cluster.agent("s1").dataDir, "keystore/server.key"));
  writeFileSync(file("replaced.key"), replaced);
  await destroy("s1");
  cluster.start("s1");
  await until(async () => (await send("s1", "/v1/var/second?stale")).status === 200, "s1 to get the state and keys");
  await json("/v1/operator/keyring/rotate", {});
  await putVariable("third", "third");
  await follow("Save");

  await expect(terminal.type("steppe operator snapshot inspect -key replaced.key state.snap")).rejects.toThrow(
    "the key does not open 1 of the root keys, with 1 variables",
  );
  // The old cluster goes on, and a watcher sees indexes that are not in the snapshot.
  for (let i = 0; i < 20; i++) oldIndex = (await putVariable("third", "lost")).ModifyIndex;
});

test("nodes keep their tasks while empty servers run at the old addresses", async () => {
  const scheduled = await until(() => readdirSync(file("scheduled")).filter((name) => name.endsWith(".snap")));
  for (const name of SERVERS) await destroy(name);
  // One agent restarts meanwhile: it must remember its cluster.
  await cluster.kill("n2", "SIGKILL");
  for (const name of [...SERVERS, "n2"]) cluster.start(name);
  for (const name of NODES) {
    await until(async () => (await send(name, "/v1/agent/health")).text.includes("steppe node adopt"));
    await until(() => cluster.log(name).includes("the servers belong to another cluster"));
  }
  await until(() => SERVERS.some((name) => cluster.log(name).includes("refusing nodes that run the tasks")));
  await until(() => readdirSync(file("scheduled")).filter((name) => name.endsWith(".snap")).length > scheduled.length);
  expect(readdirSync(file("scheduled"))).toEqual(expect.arrayContaining(scheduled));
});

test("one command restores everything, and no task has restarted", async () => {
  await follow("Restore into a new cluster");
  for (const name of NODES) await until(async () => (await send(name, "/v1/agent/health")).status === 200);
  for (const server of SERVERS)
    for (const path of ["first", "second", "third", "nomad/jobs/web"]) {
      const read = () => json<{ Items: object }>(`/v1/var/${path}?consistent`, undefined, server);
      expect((await until(read)).Items).toEqual({ v: path });
    }
  // A node has applied the restored assignments once it runs a job that was registered after them.
  await putVariable("nomad/jobs/later", "later");
  await json("/v1/jobs", jobOf("later", "system", "1"));
  await until(async () => (await running()).filter(({ JobID }) => JobID === "later").length === 2);
  expect((await running()).map(({ ID }) => ID)).toEqual(expect.arrayContaining(allocations.map(({ ID }) => ID)));
  expect(allocations.map((one) => readOf(one, "alloc/data/starts"))).toEqual(starts);
  for (const pid of starts) expect(process.kill(Number(pid), 0)).toBe(true);
});

test("watches, templates and canaries work afterwards", async () => {
  const woken = await send("s3", `/v1/var/third?index=${oldIndex}&wait=10m`);
  expect(woken.index).toBeGreaterThan(oldIndex);
  const watch = send("s3", `/v1/var/third?index=${woken.index}&wait=10m`);
  await putVariable("third", "new");
  expect((await watch).text).toContain('"v":"new"');

  await putVariable("nomad/jobs/agent", "changed");
  for (const one of allocations.filter(({ JobID }) => JobID === "agent"))
    await until(() => readOf(one, "t/local/value") === "changed", "the template to follow its variable");

  await json("/v1/jobs", jobOf("web", "service", "2"));
  type Deployment = { JobVersion: number; Status: string; TaskGroups: { g: { HealthyAllocs: number } } };
  const deployment = () => json<Deployment>("/v1/job/web/deployment");
  await until(async () => {
    const { JobVersion, TaskGroups } = await deployment();
    return JobVersion === 1 && TaskGroups.g.HealthyAllocs === 1;
  }, "a healthy canary");
  await terminal.type("steppe job promote -detach web");
  await until(async () => (await deployment()).Status === "successful");
});

test("metrics show the newest snapshot's age, the state's size and the certificates' expiry", async () => {
  const gauge = async (agent: string, name: string): Promise<number> => {
    const { Gauges } = await json<{ Gauges: { Name: string; Value: number }[] }>("/v1/metrics", undefined, agent);
    return Gauges.find(({ Name }) => Name === name)?.Value ?? NaN;
  };
  expect(await gauge("s1", "steppe.snapshot.age_seconds")).toBeLessThan(3600);
  expect(await gauge("s1", "steppe.state.size_bytes")).toBeLessThan(await gauge("s1", "steppe.state.limit_bytes"));
  for (const agent of ["s1", "n1"])
    expect(Math.round((await gauge(agent, "steppe.tls.certificate_remaining_seconds")) / 86_400)).toBe(365);
});
