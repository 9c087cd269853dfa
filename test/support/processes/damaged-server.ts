import { cpSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { expect } from "@jest/globals";
import type { Random } from "@steppe/shared";

import { until } from "../until.js";
import { Processes } from "./processes.js";

const PLAN = [1, 2, 3].map((n) => ({ name: `server-${n}`, region: "global", role: "server" as const }));
const KEYS = 20;
/** The log is compacted after a few entries, so that it cannot rebuild the state by itself. */
export const SHORT_LOG = { raft_snapshot_threshold: 10, raft_trailing_logs: 5 };
const WAY_OUT =
  /steppe: .*(remove this server's data directory|start with an empty directory|(remove|delete|move) (it|the file))/i;

export const DAMAGES = {
  "cut short": (file: string, random: Random) => truncateSync(file, Math.floor(statSync(file).size * random.next())),
  flipped: (file: string, random: Random) => {
    const bytes = readFileSync(file);
    bytes[Math.floor(bytes.length * random.next())] ^= 1 << Math.floor(8 * random.next());
    writeFileSync(file, bytes);
  },
  missing: (file: string) => rmSync(file),
};

/** Three servers, of which one is stopped, damaged and started again. */
export class DamagedServer {
  #generation = 0;

  constructor(
    readonly cluster: Processes,
    readonly name = "server-3",
  ) {}

  static async start(server: object = {}): Promise<DamagedServer> {
    const encrypt = Buffer.alloc(32, 7).toString("base64");
    const config = { autopilot: { server_stabilization_time: "1s" } };
    const cluster = await Processes.layOut(PLAN, { config, server: { ...SHORT_LOG, encrypt, ...server } });
    cluster.startAll();
    await cluster.waitForLeader("global");
    return new DamagedServer(cluster);
  }

  get dataDir(): string {
    return this.cluster.agent(this.name).dataDir;
  }

  /** Gives every key a new value, so that an older state shows. Then stops the server, once it has all of them. */
  async writeAndStop(): Promise<void> {
    const { cluster } = this;
    const value = String(++this.#generation);
    const put = (path: string, body: unknown) =>
      until(() => cluster.json("server-1", path, { method: "PUT", body }), path);
    for (let key = 0; key < KEYS; key++) await put(`/consul/v1/kv/k/${key}`, value);
    await put("/v1/var/secret", { Items: { value } });
    await this.#hasLeadersState();
    await cluster.kill(this.name, "SIGTERM");
  }

  async waitForCompaction(): Promise<void> {
    const path = `/consul/v1/kv/filler`;
    for (let n = 0; n < 30; n++)
      await until(() => this.cluster.json(this.name, path, { method: "PUT", body: `${n}` }), path);
    // The second flush starts only after the compaction that follows the first.
    for (const body of ["first", "second"]) {
      await this.cluster.json(this.name, path, { method: "PUT", body });
      const { Index } = await this.cluster.json<{ Index: number }>(this.name, "/v1/status/state");
      await until(async () => (await this.gauge(this.name, "nomad_state_snapshotIndex")) >= Index, "a flush");
    }
  }

  async gauge(server: string, metric: string): Promise<number> {
    const { text } = await this.cluster.request(server, "/v1/metrics?format=prometheus");
    return Number(new RegExp(`^${metric}(?:\\{.*\\})? (\\S+)`, "m").exec(text)?.[1]);
  }

  /** The files of the data directory by kind: their names without the numbers that LevelDB counts up. */
  files(): Map<string, string[]> {
    const kinds = new Map<string, string[]>();
    for (const name of readdirSync(this.dataDir, { recursive: true, encoding: "utf8" }).sort()) {
      if (!statSync(join(this.dataDir, name)).isFile()) continue;
      const kind = name.replace(/\d{6}/, "N");
      kinds.set(kind, [...(kinds.get(kind) ?? []), join(this.dataDir, name)]);
    }
    return kinds;
  }

  /**
   * Starts the server after `damage`. It must either return with the right state, or refuse with a message that names
   * the way out; its files are then put back. Either way it runs afterwards. Returns what it has logged.
   */
  async startAfter(damage: () => unknown): Promise<{ refused: boolean; log: string }> {
    const { cluster, name, dataDir } = this;
    const backup = `${dataDir}.backup`;
    cpSync(dataDir, backup, { recursive: true });
    await damage();
    const from = cluster.log(name).length;
    const refused = !(await this.#startAndRead());
    if (refused) await until(() => WAY_OUT.test(cluster.log(name).slice(from)), "a message that names the way out");
    const log = cluster.log(name).slice(from);
    if (refused) {
      rmSync(dataDir, { recursive: true });
      cpSync(backup, dataDir, { recursive: true });
      expect(await this.#startAndRead()).toBe(true);
    }
    for (const path of [backup, join(dataDir, "state.damaged")]) rmSync(path, { recursive: true, force: true });
    return { refused, log };
  }

  /** Reads from the moment of the start, and checks every value that the server serves. False if it exits. */
  async #startAndRead(): Promise<boolean> {
    const { cluster, name } = this;
    const value = String(this.#generation);
    cluster.start(name);
    const read = (path: string) => cluster.request(name, path).catch(() => undefined);
    await until(async () => {
      if (!cluster.isRunning(name)) return true;
      const keys = await read("/consul/v1/kv/k/?recurse&stale");
      if (keys === undefined || keys.status >= 500) return false;
      const values = keys.status === 200 ? JSON.parse(keys.text).map(({ Value }) => atob(Value)) : [];
      expect(values).toEqual(Array(KEYS).fill(value));
      const secret = await read("/v1/var/secret?stale");
      if (secret === undefined || secret.status >= 500) return false;
      expect(secret.text).toContain(`"Items":{"value":"${value}"}`);
      return (await read("/v1/agent/health"))?.status === 200;
    }, `${name} to serve or to exit`);
    await this.#hasLeadersState();
    return cluster.isRunning(name);
  }

  async #hasLeadersState(): Promise<void> {
    const { cluster } = this;
    await until(async () => {
      if (!cluster.isRunning(this.name)) return true;
      const states = await Promise.all(cluster.agents.map(({ name }) => cluster.json(name, "/v1/status/state")));
      const { Servers } = await cluster.json<{ Servers: { Voter: boolean }[] }>(
        "server-1",
        "/v1/operator/raft/configuration",
      );
      const allVote = Servers.length === 3 && Servers.every(({ Voter }) => Voter);
      return allVote && new Set(states.map((state) => JSON.stringify(state))).size === 1;
    }, "three voters with the same state");
  }
}
