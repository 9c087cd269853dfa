// Restores a large state into a new server, saves it from there, and compares the rows of both archives. The server's
// heap has room for the state once, but not twice. STEPPE_ALLOCATIONS=1025000 gives more than 4 GiB of JSON.
import { execFile } from "node:child_process";
import { statSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { expect, test } from "@jest/globals";

import { Processes, steppe } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";

const ALLOCATIONS = Number(process.env["STEPPE_ALLOCATIONS"] ?? 100_000);
const HEAP_MIB = Number(process.env["STEPPE_HEAP_MIB"] ?? 60 + Math.round(ALLOCATIONS / 380));
const TIMEOUT_MS = 3_600_000;

const here = (name: string): string => fileURLToPath(new URL(name, import.meta.url));
const node = async (...args: string[]): Promise<string> => (await promisify(execFile)(process.execPath, args)).stdout;

test(
  "a large state is restored into a new server, and saved from it unchanged",
  async () => {
    // No node agent runs, and the allocations must stay as they are.
    const server = { num_schedulers: 0, heartbeat_grace: "24h", failover_heartbeat_ttl: "24h" };
    const cluster = await Processes.layOut([{ name: "s", region: "global", role: "server" }], { server });
    const [built, saved] = [join(cluster.directory, "built.snap"), join(cluster.directory, "saved.snap")];
    const usages = () => [...cluster.log("s").matchAll(/usage: (.*)\n/g)];
    const measure = async (name: string, work: () => Promise<unknown>): Promise<void> => {
      const startMs = performance.now();
      await work();
      const wallS = Math.round((performance.now() - startMs) / 1000);
      const { length } = usages();
      process.kill(cluster.pid("s") as number, "SIGUSR2");
      const [, usage] = await until(() => usages()[length]);
      process.stderr.write(`${name}: ${wallS} s, ${usage}\n`);
    };
    const snapshot = (verb: string, file: string): Promise<string> =>
      node(steppe, "operator", "snapshot", verb, "-address", `http://${cluster.agent("s").http}`, file);
    try {
      await node(here("../../support/measurements/large-archive.mjs"), "build", built, String(ALLOCATIONS));
      cluster.start("s", {
        flags: [`--max-old-space-size=${HEAP_MIB}`],
        preload: [here("../../support/measurements/usage-on-signal.mjs")],
      });
      await measure("start", () => cluster.waitForLeader("global"));
      await measure("restore", () => snapshot("restore", built));
      await measure("save", () => snapshot("save", saved));
      const { Gauges } = await cluster.json<{ Gauges: { Name: string }[] }>("s", "/v1/metrics");
      const sizes = Gauges.filter(({ Name }) => Name.startsWith("steppe.state."));
      process.stderr.write(`heap of ${HEAP_MIB} MiB, archive of ${statSync(saved).size}: ${JSON.stringify(sizes)}\n`);
      const [before, after] = await Promise.all(
        [built, saved].map((file) => node(here("../../support/measurements/large-archive.mjs"), "sum", file)),
      );
      process.stderr.write(`${await node(steppe, "operator", "snapshot", "inspect", saved)}${after}`);
      expect(after).toBe(before);
      expect(after).toContain(`allocations ${ALLOCATIONS} `);
    } catch (error) {
      process.stderr.write(cluster.log("s").slice(-3000));
      throw error;
    } finally {
      await cluster.dispose();
    }
  },
  TIMEOUT_MS,
);
