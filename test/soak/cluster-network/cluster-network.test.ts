// Prints the figures of docs/running-jobs/cluster-network.md. Both paths are measured in turns, in one run.
import { expect } from "@jest/globals";

import { missingForTwoNodes, TwoNodes } from "../../support/cluster-network/two-nodes.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const ROUNDS = 7;
const BYTES = 1e9;
const PINGS = 5000;
const CONNECTIONS = 300;

const percentile = (values: readonly number[], share: number): number =>
  values.toSorted((a, b) => a - b)[Math.floor(values.length * share)];

unlessMissing(missingForTwoNodes).test(
  "throughput and latency between two nodes, beside their own addresses",
  async () => {
    const cluster = await TwoNodes.start();
    try {
      const [db, web] = await cluster.run(`job "shop" {\n${cluster.group("db", "b")}\n${cluster.group("web", "a")}\n}`);
      await until(async () => (await cluster.probe(web, "who", { host: "db", timeoutMs: 1000 })).id === db.ID);
      const paths = [
        { name: "the nodes' addresses", from: "a" as const, host: cluster.address("b") },
        { name: "the cluster network", from: web, host: "db" },
      ].map((path) => ({ ...path, rates: [] as number[], pingsMs: [] as number[], connectsMs: [] as number[] }));
      for (let round = 0; round < ROUNDS; round++)
        for (const { from, host, rates, pingsMs, connectsMs } of paths) {
          const { received, ms } = await cluster.probe(from, "download", { host, bytes: BYTES });
          expect(received).toBe(BYTES);
          rates.push((BYTES * 8) / ms! / 1e6);
          pingsMs.push(...(await cluster.probe(from, "ping", { host, count: PINGS })).timesMs!);
          connectsMs.push(...(await cluster.probe(from, "connect", { host, count: CONNECTIONS })).timesMs!);
        }
      const microseconds = (timesMs: number[], share: number) => `${Math.round(percentile(timesMs, share) * 1000)} µs`;
      for (const { name, rates, pingsMs, connectsMs } of paths)
        process.stderr.write(
          `${name}: ${percentile(rates, 0.5).toFixed(1)} Gbit/s; round trip ${microseconds(pingsMs, 0.5)}, ` +
            `p99 ${microseconds(pingsMs, 0.99)}; lookup and new connection ${microseconds(connectsMs, 0.5)}\n`,
        );
    } finally {
      await cluster.dispose();
    }
  },
);
