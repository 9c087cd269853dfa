// What people wait for, beside the `nomad` and the `consul` on the PATH: three servers, real nodes, TLS and ACLs.
import { alternate } from "../beside.mjs";
import { CONSUL, NOMAD } from "../cluster.mjs";
import { Skipped } from "../context.mjs";
import { withCleanUp } from "../processes.mjs";
import { secureOptions } from "../security.mjs";
import { drain, update, variable } from "../waiting/copies.mjs";
import { dispatch } from "../waiting/dispatches.mjs";
import { dns, startCatalog } from "../waiting/dns.mjs";
import { withEngine } from "../waiting/engine.mjs";
import { page, startWithJobs, status } from "../waiting/job-list.mjs";
import { container, hostProcess } from "../waiting/serving.mjs";
import { startWithNodes } from "../waiting/site.mjs";

export const name = "waiting";
export const onlyByName = true;

/**
 * @typedef {object} Row
 * @property {string} name the end of the row's ID
 * @property {(sizes: object) => string} label
 * @property {() => string | undefined} [missing] why the row cannot be measured on this machine
 * @property {(site: object, sizes: object) => Promise<number>} measure returns milliseconds, and throws unless the work
 * has really been done
 */

/** The rows of a stage share one cluster, and run in this order. `start` returns the `site` that they get. */
const STAGES = [
  { peer: NOMAD, start: startWithNodes, rows: [hostProcess, container, drain, update, variable] },
  { peer: NOMAD, start: startWithNodes, rows: [dispatch] },
  { peer: NOMAD, start: startWithJobs, rows: [status, page] },
  { peer: CONSUL, start: startCatalog, rows: [dns], options: { consul: true } },
];

export async function run(context) {
  const chosen = chosenNames();
  const failed = [];
  for (const stage of STAGES) {
    const rows = stage.rows.filter((row) => chosen.includes(row.name) && isPossible(context, row));
    const measure = (engine) => measureStage(context, { ...stage, rows }, engine);
    try {
      if (rows.includes(container)) await withEngine(measure);
      else if (rows.length > 0) await measure();
    } catch (error) {
      for (const row of rows) leaveOut(context, row, error.message);
      // The other stages still run, because a run takes long.
      if (!(error instanceof Skipped)) failed.push(error);
    }
  }
  if (failed.length > 0) throw failed[0];
}

function chosenNames() {
  const names = STAGES.flatMap(({ rows }) => rows.map((row) => row.name));
  const chosen = process.env.BENCH_WAITING?.split(",") ?? names;
  const unknown = chosen.find((one) => !names.includes(one));
  if (unknown !== undefined) throw new Error(`BENCH_WAITING: there is no row "${unknown}": ${names.join(", ")}`);
  return chosen;
}

function isPossible(context, row) {
  const reason = row.missing?.();
  if (reason !== undefined) leaveOut(context, row, reason);
  return reason === undefined;
}

const leaveOut = (context, row, reason) => context.warn(`${name}.${row.name} is left out: ${reason}`);

function measureStage(context, { peer, start, rows, options }, engine) {
  const sizes = context.sizes.waiting;
  const stage = (cluster, _, record) =>
    withCleanUp(cluster.directory, async () => {
      const site = await start(cluster, { sizes, engine });
      for (const row of rows) record(`${name}.${row.name}`, row.label(sizes), "ms", await row.measure(site, sizes));
      await site.stop?.();
    });
  return alternate(context, { peer, stage, options: { ...secureOptions(context), ...options } });
}
