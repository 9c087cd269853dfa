import { createWriteStream, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { pipeline } from "node:stream/promises";
import { setTimeout as delay } from "node:timers/promises";

import { errorMessage } from "@steppe/shared";

import type { Query } from "../connection.js";
import { errors } from "../errors.js";
import { spanText } from "../formatting.js";
import type { Invocation } from "../invocation.js";

/** What does not change from minute to minute. */
const ONCE = [
  "/v1/agent/self",
  "/v1/agent/members",
  "/v1/regions",
  "/v1/namespaces",
  "/v1/node/pools",
  "/v1/operator/autopilot/configuration",
  "/v1/operator/scheduler/configuration",
  "/v1/operator/license",
];
/** What is looked at again and again. */
const EACH_TIME = [
  "/v1/metrics",
  "/v1/agent/health",
  "/v1/status/leader",
  "/v1/status/peers",
  "/v1/operator/raft/configuration",
  "/v1/operator/autopilot/health",
  "/v1/nodes",
  "/v1/jobs",
  "/v1/evaluations",
  "/v1/allocations",
  "/v1/deployments",
  "/v1/volumes?type=host",
];
const LISTS = new Set(["/v1/jobs", "/v1/evaluations", "/v1/allocations", "/v1/deployments"]);
/** Nodes that are asked where nobody says which: a cluster may have thousands. */
const NODES_MAX = 10;
const [DURATION_NS, INTERVAL_NS] = [120e9, 30e9];

/** One agent whose log and machine are looked at. */
interface Subject {
  readonly directory: string;
  readonly query: Query;
}

/** Files below one directory; what cannot be had is listed in errors.txt rather than ending everything. */
class Bundle {
  readonly #failures: string[] = [];
  files = 0;

  constructor(
    readonly root: string,
    readonly invocation: Invocation,
  ) {}

  async save(directory: string, path: string, query: Query = {}): Promise<void> {
    const [name = ""] = path.slice("/v1/".length).replaceAll("/", "-").split("?");
    await this.attempt(`${directory}: ${path}`, async () => {
      const answer = await this.invocation.api.get(path, query);
      this.write(`${directory}/${name}.json`, `${JSON.stringify(answer, null, 2)}\n`);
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

  /** Where a file goes; its directory is made. */
  path(name: string): string {
    const path = join(this.root, name);
    mkdirSync(join(path, ".."), { recursive: true, mode: 0o700 });
    return path;
  }

  finish(): void {
    if (this.#failures.length > 0) this.write("errors.txt", `${this.#failures.join("\n")}\n`);
  }
}

/** `operator debug`: lists, metrics, and the logs and machines of servers and nodes, over some time, in one archive. */
export async function collectDebug(invocation: Invocation): Promise<number> {
  const { flags, out } = invocation;
  const name = `nomad-debug-${new Date().toISOString().replace(/[-:]|\.\d+/g, "")}`;
  const output = flags.text("output");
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
  const durationMs = (invocation.flags.duration("duration") ?? DURATION_NS) / 1e6;
  const intervalMs = Math.max(1000, (invocation.flags.duration("interval") ?? INTERVAL_NS) / 1e6);
  for (const path of ONCE) await bundle.save("cluster", path);
  const all = [...(await servers(bundle)), ...(await nodes(bundle))];
  for (const { directory, query } of all) await bundle.save(directory, "/v1/agent/host", query);
  if (durationMs > 0)
    invocation.note(`Collecting logs and metrics for ${spanText(durationMs * 1e6)}; use -duration to change this`);
  const over = AbortSignal.timeout(durationMs);
  const logs = all.map((subject) => follow(bundle, subject, over));
  const stale = invocation.flags.switch("stale") ? { stale: true } : {};
  for (let turn = 0; ; turn++) {
    const directory = `interval/${String(turn).padStart(4, "0")}`;
    for (const path of EACH_TIME)
      await bundle.save(directory, path, { ...stale, ...(LISTS.has(path) && { namespace: "*" }) });
    if (over.aborted) break;
    await delay(intervalMs, undefined, { signal: over }).catch(() => undefined);
    if (over.aborted) break;
  }
  await Promise.all(logs);
}

async function servers(bundle: Bundle): Promise<Subject[]> {
  const wanted = selection(bundle.invocation.flags.text("server-id"));
  const all: Subject[] = [];
  await bundle.attempt("the servers", async () => {
    const { Members } = await bundle.invocation.api.get<{ Members: { Name: string }[] }>("/v1/agent/members");
    for (const { Name } of Members)
      if (wanted?.includes(Name) ?? true) all.push({ directory: `server/${Name}`, query: { server_id: Name } });
  });
  return all;
}

async function nodes(bundle: Bundle): Promise<Subject[]> {
  const { flags } = bundle.invocation;
  const text = flags.text("node-id");
  const ofClass = flags.text("node-class");
  const wanted = selection(text);
  const all: Subject[] = [];
  await bundle.attempt("the nodes", async () => {
    const rows = await bundle.invocation.api.get<{ ID: string; Status: string; NodeClass: string }[]>("/v1/nodes");
    for (const { ID, Status } of rows.filter((node) => (ofClass ?? node.NodeClass) === node.NodeClass))
      if (wanted === undefined ? Status === "ready" : wanted.some((prefix) => ID.startsWith(prefix)))
        all.push({ directory: `client/${ID}`, query: { node_id: ID } });
  });
  const most = flags.number("max-nodes") ?? (text === undefined ? NODES_MAX : 0);
  return most > 0 ? all.slice(0, most) : all;
}

/** The names with commas; undefined where all are meant. */
const selection = (text: string | undefined): string[] | undefined =>
  text === undefined || text === "all" ? undefined : text.split(",");

/** The agent's log as it is written, until the time is over. */
async function follow(bundle: Bundle, { directory, query }: Subject, over: AbortSignal): Promise<void> {
  if (over.aborted) return;
  const level = bundle.invocation.flags.text("log-level") ?? "debug";
  await bundle.attempt(`${directory}: monitor`, async () => {
    try {
      const log = await bundle.invocation.api.open("GET", "/v1/agent/monitor", {
        query: { ...query, log_level: level.toLowerCase(), plain: true },
        timeoutMs: 0,
        signal: over,
      });
      await pipeline(log, createWriteStream(bundle.path(`${directory}/monitor.log`), { mode: 0o600 }));
    } catch (error) {
      if (!over.aborted) throw error;
    }
  });
}
