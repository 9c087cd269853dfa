import { createWriteStream, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { pipeline } from "node:stream/promises";
import { setTimeout as delay } from "node:timers/promises";

import type { EndpointsWith } from "@steppe/api";
import { errorMessage, NS_PER_MS } from "@steppe/shared";

import { errors } from "../../errors.js";
import { spanText } from "../../formatting.js";
import { refuseDash } from "../../file.js";
import type { Invocation } from "../../invocation.js";
import { type Query, route } from "../../request.js";

/** An endpoint without path parameters, and the query to send to it. */
type Source = readonly [name: CapturedEndpoint, query?: Query];
type CapturedEndpoint = Exclude<EndpointsWith<{ method: "GET" }>, EndpointsWith<{ path: `${string}:${string}` }>>;

const ALL_NAMESPACES = { namespace: "*" };

/** Captured once: these rarely change. */
const ONCE: readonly CapturedEndpoint[] = [
  "getAgent",
  "listMembers",
  "listRegions",
  "listNamespaces",
  "listNodePools",
  "getAutopilotConfiguration",
  "getSchedulerConfiguration",
  "getLicense",
];
/** Captured in every interval. */
const EACH_INTERVAL: readonly Source[] = [
  ["getMetrics"],
  ["getAgentHealth"],
  ["getLeader"],
  ["listPeers"],
  ["getRaftConfiguration"],
  ["getAutopilotHealth"],
  ["listNodes"],
  ["listJobs", ALL_NAMESPACES],
  ["listEvaluations", ALL_NAMESPACES],
  ["listAllocations", ALL_NAMESPACES],
  ["listDeployments", ALL_NAMESPACES],
  ["listVolumes", { type: "host" }],
];
/** How many nodes are captured without -node-id. A cluster may have thousands. */
const NODES_MAX = 10;
const [DURATION_NS, INTERVAL_NS] = [120e9, 30e9];

/** An agent whose log and host data are captured. */
interface CapturedAgent {
  readonly directory: string;
  readonly query: Query;
}

/** The directory of captured files. A failed request is listed in errors.txt and does not stop the capture. */
class Bundle {
  readonly #failures: string[] = [];
  files = 0;

  constructor(
    readonly root: string,
    readonly invocation: Invocation,
  ) {}

  /** Saves a response in a file named after the path, without the API version: `agent-self.json`. */
  async save(directory: string, endpoint: CapturedEndpoint, query: Query = {}): Promise<void> {
    const { path } = route(endpoint);
    const name = path.split("/").slice(2).join("-");
    await this.attempt(`${directory}: ${path}`, async () => {
      const response = await this.invocation.api.request(endpoint, { query });
      this.write(`${directory}/${name}.json`, `${JSON.stringify(response, null, 2)}\n`);
    });
  }

  async attempt(what: string, act: () => Promise<void>): Promise<void> {
    try {
      await act();
    } catch (error) {
      this.#failures.push(`${what}: ${errorMessage(error)}`);
    }
  }

  write(name: string, text: string): void {
    writeFileSync(this.path(name), text, { mode: 0o600 });
    this.files++;
  }

  /** Returns the full path of a file, and creates its directory. */
  path(name: string): string {
    const path = join(this.root, name);
    mkdirSync(join(path, ".."), { recursive: true, mode: 0o700 });
    return path;
  }

  finish(): void {
    if (this.#failures.length > 0) this.write("errors.txt", `${this.#failures.join("\n")}\n`);
  }
}

/** `operator debug`: collects object lists, metrics, and the agents' logs and host data into one archive. */
export async function collectDebug(invocation: Invocation): Promise<number> {
  const { flags, out } = invocation;
  const name = `nomad-debug-${new Date().toISOString().replace(/[-:]|\.\d+/g, "")}`;
  const output = flags.text("output");
  refuseDash(output, "-output");
  const parent = output ?? mkdtempSync(join(tmpdir(), "steppe-debug-"));
  const bundle = new Bundle(join(parent, name), invocation);
  try {
    mkdirSync(bundle.root, { recursive: true, mode: 0o700 });
    await capture(bundle);
    if (bundle.files === 0)
      throw errors.invalid({ reason: `nothing could be collected from ${invocation.api.address}` });
    bundle.finish();
    if (output !== undefined) out.line(`Created debug directory: ${bundle.root}`);
    else {
      const { create } = await import("tar");
      await create({ gzip: true, mode: 0o600, file: `${name}.tar.gz`, cwd: parent }, [basename(bundle.root)]);
      out.line(`Created debug archive: ${name}.tar.gz`);
    }
    return 0;
  } finally {
    if (output === undefined) rmSync(parent, { recursive: true, force: true });
  }
}

async function capture(bundle: Bundle): Promise<void> {
  const { invocation } = bundle;
  const durationNs = invocation.flags.duration("duration") ?? DURATION_NS;
  const durationMs = durationNs / NS_PER_MS;
  const intervalMs = Math.max(1000, (invocation.flags.duration("interval") ?? INTERVAL_NS) / NS_PER_MS);
  for (const endpoint of ONCE) await bundle.save("cluster", endpoint);
  const all = [...(await servers(bundle)), ...(await nodes(bundle))];
  for (const { directory, query } of all) await bundle.save(directory, "getHost", query);
  if (durationMs > 0)
    invocation.note(`Collecting logs and metrics for ${spanText(durationNs)}; use -duration to change this`);
  const deadline = AbortSignal.timeout(durationMs);
  const logs = all.map((agent) => follow(bundle, agent, deadline));
  for (let interval = 0; ; interval++) {
    const directory = `interval/${String(interval).padStart(4, "0")}`;
    for (const [endpoint, query] of EACH_INTERVAL) await bundle.save(directory, endpoint, query);
    if (deadline.aborted) break;
    await delay(intervalMs, undefined, { signal: deadline }).catch(() => undefined);
    if (deadline.aborted) break;
  }
  await Promise.all(logs);
}

async function servers(bundle: Bundle): Promise<CapturedAgent[]> {
  const wanted = selection(bundle.invocation.flags.text("server-id"));
  const all: CapturedAgent[] = [];
  await bundle.attempt("the servers", async () => {
    const { Members } = await bundle.invocation.api.request("listMembers");
    for (const { Name } of Members)
      if (wanted?.includes(Name) ?? true) all.push({ directory: `server/${Name}`, query: { server_id: Name } });
  });
  return all;
}

async function nodes(bundle: Bundle): Promise<CapturedAgent[]> {
  const { flags } = bundle.invocation;
  const text = flags.text("node-id");
  const wantedClass = flags.text("node-class");
  const wanted = selection(text);
  const all: CapturedAgent[] = [];
  await bundle.attempt("the nodes", async () => {
    const rows = await bundle.invocation.api.request("listNodes");
    for (const { ID, Status } of rows.filter((node) => wantedClass === undefined || node.NodeClass === wantedClass))
      if (wanted === undefined ? Status === "ready" : wanted.some((prefix) => ID.startsWith(prefix)))
        all.push({ directory: `client/${ID}`, query: { node_id: ID } });
  });
  const limit = flags.number("max-nodes") ?? (text === undefined ? NODES_MAX : 0);
  return limit > 0 ? all.slice(0, limit) : all;
}

/** Splits a comma-separated list. Undefined means all. */
const selection = (text: string | undefined): string[] | undefined =>
  text === undefined || text === "all" ? undefined : text.split(",");

/** Saves the agent's live log until the deadline. */
async function follow(bundle: Bundle, { directory, query }: CapturedAgent, deadline: AbortSignal): Promise<void> {
  if (deadline.aborted) return;
  const level = bundle.invocation.flags.text("log-level") ?? "debug";
  await bundle.attempt(`${directory}: monitor`, async () => {
    try {
      const log = await bundle.invocation.api.stream("streamLogs", {
        query: { ...query, log_level: level.toLowerCase(), plain: true },
        timeoutMs: 0,
        signal: deadline,
      });
      await pipeline(log, createWriteStream(bundle.path(`${directory}/monitor.log`), { mode: 0o600 }));
    } catch (error) {
      if (!deadline.aborted) throw error;
    }
  });
}
