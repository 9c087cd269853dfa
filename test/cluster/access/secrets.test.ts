import { execFile } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";
import { type Endpoint, endpointEntries, methodsOf } from "@steppe/api";

import { consulEndpointEntries } from "../../../packages/consul/src/endpoints/index.js";
import { controllerEndpointEntries } from "../../../packages/controller/src/endpoints/index.js";
import { Processes } from "../../support/processes/processes.js";
import { CONFIGURED, plantSecrets, type Viewer } from "../../support/access/planted-secrets.js";

const STEPPE = fileURLToPath(new URL("../../../packages/cli/bin/steppe.js", import.meta.url));
/** How long a stream without an end is read. More time could only find more. */
const STREAM_MS = 500;

let cluster: Processes;
let planted: Awaited<ReturnType<typeof plantSecrets>>;

beforeAll(async () => {
  const server = { acl: { enabled: true, replication_token: CONFIGURED.replication } };
  const plan = [
    { name: "s", region: "global", role: "server", config: server },
    { name: "n", region: "global", role: "client" },
  ] as const;
  const audit = { enabled: true };
  cluster = await Processes.layOut(plan, {
    config: { log_level: "TRACE", audit },
    server: { encrypt: CONFIGURED.gossip },
    // The planted host and instance report rarely, and must not fail meanwhile.
    controller: {
      registration_token: CONFIGURED.registration,
      missed_heartbeats: 1000,
      missed_check_ins: 1000,
      silence_timeout: "2h",
    },
  });
  cluster.startAll();
  await cluster.waitForLeader("global");
  cluster.token = (await cluster.json<{ SecretID: string }>("s", "/v1/acl/bootstrap", { method: "PUT" })).SecretID;
  await cluster.waitForNodes("s", 1);
  planted = await plantSecrets(cluster);
});
afterAll(() => cluster.dispose());

/** The names of the secrets in a text, in clear or inside a string in base64. */
function secretsIn(text: string): string[] {
  const decoded = (text.match(/[A-Za-z0-9+/]{24,}/g) ?? []).map((part) => Buffer.from(part, "base64").toString());
  const all = [text, ...decoded].join("\n");
  return Object.entries(planted.secrets).flatMap(([name, [value]]) => (all.includes(value) ? [name] : []));
}

/** Every read of a table, for every planted object that its path can name, with the parameters that show the most. */
function readsOf(address: string, entries: readonly (readonly [string, Endpoint])[], queries: readonly string[]) {
  // The Controller API has each endpoint under several paths.
  return [...new Map(entries).values()].flatMap((endpoint) => {
    const { path, kind } = endpoint;
    const method = methodsOf(endpoint).includes("GET") ? "GET" : "POST";
    if (kind === "unsupported" || (method !== "GET" && kind !== "read")) return [];
    const ids = path.includes(":") ? (planted.objects.find(([start]) => start.test(path))?.[1] ?? ["x"]) : [""];
    const urls = ids.flatMap((id) =>
      queries.map((query) => `http://${address}${path.replace(/:\w+\+?/g, id)}?${query}`),
    );
    return urls.map((url) => ({ url, method, endless: /event\/stream|monitor$|fs\/stream/.test(path) }));
  });
}

function allReads(): ReturnType<typeof readsOf> {
  const [server, node] = [cluster.agent("s"), cluster.agent("n")];
  const most = "meta=true&resources=true&diffs=true&version=0&task=t&type=stdout&log_level=trace";
  const nomad = [
    `namespace=team&${most}&path=t/secrets/env&node_id=${planted.nodeID}`,
    `namespace=*&${most}&path=t/secrets/nomad_token&index=1&wait=1ms`,
  ];
  const ofAgent = <T extends readonly [string, Endpoint]>(entries: readonly T[]) =>
    entries.filter(([, { path }]) => /^\/v1\/(agent|metrics)/.test(path));
  return [
    ...readsOf(server.http, endpointEntries, nomad),
    ...readsOf(server.consul, consulEndpointEntries, ["", "recurse&expanded=true"]),
    ...readsOf(server.controller, controllerEndpointEntries, [""]),
    ...readsOf(node.http, ofAgent(endpointEntries), [most]),
    ...readsOf(node.consul, ofAgent(consulEndpointEntries), [""]),
  ];
}

async function read({ url, method, endless }: ReturnType<typeof readsOf>[number], token: string): Promise<string> {
  const body = method === "GET" ? null : JSON.stringify({ Context: "all", Text: "marked" });
  const stop = new AbortController();
  const headers = token === "" ? {} : { authorization: `Bearer ${token}` };
  const answer = await fetch(url, { method, headers, body, signal: stop.signal });
  const timer = endless ? setTimeout(() => stop.abort(), STREAM_MS) : undefined;
  let text = JSON.stringify([...answer.headers]);
  try {
    for await (const chunk of answer.body ?? []) text += Buffer.from(chunk as Uint8Array).toString();
  } catch (error) {
    if (!stop.signal.aborted) throw error;
  }
  clearTimeout(timer);
  return text;
}

/** By secret: the reads whose answers have it. */
async function search(viewer: Viewer): Promise<Record<string, string[]>> {
  await planted.reportContainer();
  const found: Record<string, string[]> = {};
  const waiting = allReads();
  expect(waiting.length).toBeGreaterThan(300);
  const work = async (): Promise<void> => {
    for (let next = waiting.pop(); next !== undefined; next = waiting.pop())
      for (const name of secretsIn(await read(next, planted.tokens[viewer]))) (found[name] ??= []).push(next.url);
  };
  await Promise.all(Array.from({ length: 16 }, work));
  return found;
}

async function steppe(...words: string[]): Promise<string> {
  const env = { ...process.env, NOMAD_ADDR: `http://${cluster.agent("s").http}`, NOMAD_TOKEN: cluster.token };
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [STEPPE, ...words], {
    env,
    maxBuffer: 2 ** 26,
  });
  return stdout + stderr;
}

const snapshot = (): string => join(cluster.directory, "backup.snap");

describe.each(["before", "after"])("%s a restore", (phase) => {
  beforeAll(async () => {
    await steppe("operator", "snapshot", phase === "before" ? "save" : "restore", snapshot());
  });

  test.each(["nobody", "outsider", "reader", "management"] as const)(
    "%s reads no more than is allowed",
    async (viewer) => {
      const found = await search(viewer);
      const allowed = Object.entries(planted.secrets).flatMap(([name, [, viewers]]) =>
        viewers.includes(viewer) ? [name] : [],
      );
      expect(Object.entries(found).filter(([name]) => !allowed.includes(name))).toEqual([]);
      // The search finds what is there to be found.
      expect(Object.keys(found).sort()).toEqual(allowed.sort());
    },
  );
});

test("offline commands print no secret, from the entries before the restore or after it", async () => {
  await cluster.kill("s", "SIGTERM");
  const { dataDir, file } = cluster.agent("s");
  const outputs = [
    await steppe("operator", "raft", "logs", dataDir),
    await steppe("operator", "raft", "state", dataDir),
    await steppe("operator", "raft", "info", dataDir),
    await steppe("operator", "snapshot", "inspect", "-json", snapshot()),
    await steppe("config", "validate", file),
  ];
  for (const command of ["aclBootstrap", "variableLockAcquire", "restoreStage"]) expect(outputs[0]).toContain(command);
  expect(outputs.map(secretsIn)).toEqual([[], [], [], [], []]);
});

test("logs and audit logs have no secret", () => {
  for (const name of ["s", "n"]) {
    const directory = join(cluster.agent(name).dataDir, "audit");
    const audit = readdirSync(directory)
      .map((file) => readFileSync(join(directory, file), "utf8"))
      .join("");
    for (const text of [cluster.log(name), audit]) expect(text).toContain("/v1/agent/self");
    expect([name, secretsIn(cluster.log(name)), secretsIn(audit)]).toEqual([name, [], []]);
  }
});
