import { rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { PATIENCE_MS, until } from "../../support/until.js";

/** A web server that is ill as soon as the file is there. */
const illness = join(tmpdir(), `steppe-ill-${process.pid}`);
const SERVER = `const fs=require("fs");require("http").createServer((q,r)=>{r.statusCode=fs.existsSync(process.env.ILLNESS)?500:200;
r.end()}).listen(process.env.NOMAD_PORT_http,process.env.NOMAD_IP_http)`;

let cluster: Processes;

beforeAll(async () => {
  cluster = await Processes.layOut([
    { name: "s", region: "global", role: "server" },
    { name: "a", region: "global", role: "client" },
  ]);
  cluster.startAll();
  await cluster.waitForLeader("global");
  await cluster.waitForNodes("s", 1);
});

afterAll(async () => {
  await cluster.dispose();
  await rm(illness, { force: true });
});

interface Entry {
  readonly Node: { readonly Node: string };
  readonly Service: Record<string, unknown> & { readonly ID: string };
  readonly Checks: { readonly CheckID: string; readonly Status: string; readonly ServiceID: string }[];
}

async function health(query: string): Promise<{ entries: Entry[]; index: string }> {
  const url = `http://${cluster.agent("s").consul}/v1/health/service/web?${query}`;
  const response = await fetch(url, { signal: AbortSignal.timeout(PATIENCE_MS) });
  return { entries: (await response.json()) as Entry[], index: response.headers.get("x-consul-index") ?? "" };
}

/** Follows the watch until what it shows is as wanted: every look but the first one blocks. */
async function watched(query: string, holds: (entries: Entry[]) => boolean): Promise<Entry[]> {
  let last = await health(query);
  const deadlineMs = Date.now() + PATIENCE_MS;
  while (!holds(last.entries)) {
    if (Date.now() > deadlineMs) throw new Error(`the watch never came to it: ${JSON.stringify(last.entries)}`);
    last = await health(`${query}&index=${last.index}&wait=20s`);
  }
  return last.entries;
}

function job(provider: string, count: number): object {
  const Checks = [{ Name: "alive", Type: "http", Path: "/", Interval: 1e9, Timeout: 1e9 }];
  const service = { Name: "web", Provider: provider, PortLabel: "http", Tags: [provider], Meta: { team: "x" }, Checks };
  const task = {
    Name: "t",
    Driver: "raw_exec",
    Config: { command: process.execPath, args: ["-e", SERVER] },
    Env: { ILLNESS: illness },
    Resources: { CPU: 50, MemoryMB: 32 },
  };
  const group = { Name: "g", Count: count, Networks: [{ DynamicPorts: [{ Label: "http" }] }] };
  const id = `job-${provider}`;
  const TaskGroups = [{ ...group, Services: [service], Tasks: [task] }];
  return { Job: { ID: id, Name: id, Datacenters: ["dc1"], TaskGroups } };
}

const register = (body: object) =>
  until(() => cluster.json("s", "/v1/jobs", { method: "PUT", body }), "an accepted job");
const passing = (count: number) => (entries: Entry[]) =>
  entries.length === count && entries.every(({ Checks }) => Checks.every((check) => check.Status === "passing"));

test.each(["consul", "nomad"])(
  "a service of a job with provider %s is in the catalog, and a watch of its health follows it",
  async (provider) => {
    await register(job(provider, 2));
    const entries = await watched(`tag=${provider}&passing`, passing(2));
    const [first] = entries;
    expect(first?.Node.Node).toBe("a");
    expect(first?.Service).toMatchObject({ Service: "web", Tags: [provider] });
    expect(first?.Service["Meta"]).toEqual({ team: "x", "external-source": "nomad" });
    expect(first?.Checks.filter((check) => check.ServiceID === first.Service.ID)).toHaveLength(1);
    await writeFile(illness, "");
    await watched("passing", (found) => found.length === 0);
    expect((await health("")).entries.filter(({ Service }) => Service.ID === first?.Service.ID)).toHaveLength(1);
    await rm(illness);
    await watched("passing", passing(2));
    await register(job(provider, 1));
    await watched("", (found) => found.length === 1);
    await cluster.request("s", `/v1/job/job-${provider}`, { method: "DELETE" });
    await watched("", (found) => found.length === 0);
  },
);
