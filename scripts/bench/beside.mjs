// Measures Steppe beside the real Nomad or Consul from the PATH. All get the same configuration and requests on one
// machine. They run alternately, never at the same time, because an idle cluster still takes processor time.
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { root } from "../prepare.mjs";
import { Cluster, CONSUL } from "./cluster.mjs";
import { Skipped } from "./context.mjs";
import { closedLoop, getLoad } from "./load.mjs";
import { formatFigure } from "./statistics.mjs";

export const count = (number) => number.toLocaleString("en-US");

/**
 * Runs `stage(cluster, sizes, record)` for Steppe, the peer and any baseline in each round, and in the first round also
 * on the further versions of Node. The stage starts the cluster, which has `options`.
 * Its figures go to `context.beside`, unless a round fails.
 */
export async function alternate(context, { peer, stage, options = {} }) {
  const { addresses, basePort, directory, nodes, baseline, beside, sizes } = context;
  if (addresses !== undefined) throw new Skipped("needs servers of its own, which --addr does not give");
  beside.versions.Steppe = JSON.parse(readFileSync(join(root, "package.json"), "utf8")).version;
  beside.versions[peer === CONSUL ? "Consul" : "Nomad"] = versionOf(peer);
  const programs = [
    ...nodes.map(({ path, version }, at) => ({
      title: `steppe on Node ${version}`,
      start: { node: path },
      valuesOf: (row) => row.steppe[at],
      isOnlyInFirstRound: at > 0,
    })),
    { title: peer, start: { script: peer }, valuesOf: (row) => row.peer },
  ];
  if (baseline !== undefined) {
    const start = { node: nodes[0].path, script: baseline };
    programs.unshift({ title: "the baseline", start, valuesOf: (row) => (row.baseline ??= []) });
  }
  const rows = new Map();
  for (let round = 0; round < sizes.beside.rounds; round++) {
    const measured = programs.filter(({ isOnlyInFirstRound }) => round === 0 || !isOnlyInFirstRound);
    // The order alternates, so that a machine which slows down favours no program.
    for (const { title, start, valuesOf } of round % 2 === 0 ? measured : measured.toReversed()) {
      const record = (id, label, unit, value) => {
        if (!rows.has(id)) rows.set(id, { id, label, unit, steppe: nodes.map(() => []), peer: [] });
        valuesOf(rows.get(id)).push(value);
        context.say(`${title}, round ${round + 1}: ${label}: ${formatFigure(value, unit)}`);
      };
      const cluster = new Cluster({ name: "beside", count: 3, basePort, directory, ...options, ...start });
      try {
        await stage(cluster, sizes.beside, record);
      } finally {
        await Promise.all(cluster.servers.map((server) => server.process && cluster.kill(server)));
        await cluster.remove();
      }
    }
  }
  beside.rows.push(...rows.values());
}

function versionOf(program) {
  const env = { ...process.env, CHECKPOINT_DISABLE: "1" };
  const { stdout, error } = spawnSync(program, ["version"], { encoding: "utf8", env });
  if (error !== undefined) throw new Skipped(`there is no ${program} on the PATH`);
  return /v?(\d+\.\d+\.\d+)/.exec(stdout)?.[1] ?? "of unknown version";
}

/** Reads a second, after a second in which connections are opened, and compilers and caches warm up. */
export async function readRate(address, connections, seconds, paths) {
  return (await getLoad(address, { connections, seconds, warmUpSeconds: 1, paths })).perSecond;
}

/** Writes a second. Throws if any write fails. */
export async function writeRate(address, load) {
  const { failed, failures, perSecond } = await closedLoop(address, { total: Infinity, ...load });
  if (failed > 0) throw new Error(`${failed} writes failed: ${failures[0].problem}`);
  return perSecond;
}

export const writers = (number) => `${number} writer${number === 1 ? "" : "s"}`;

/** One writer after a load of its own, because batches run a commit's code too rarely for V8's compiler. */
export async function recordSteadyWriter(address, { few, seconds }, { id, label, make }, record) {
  const total = 1.5 * few;
  await writeRate(address, { connections: 1, total, maxMs: 300_000, make });
  const rate = await writeRate(address, { connections: 1, maxMs: seconds * 1000, make: (i) => make(total + i) });
  record(`${id}.steady`, `${label}, ${writers(1)}, ${count(total)} writes later`, "/s", rate);
}
