// Many short runs of a parameterized job, from the first request until the servers count the last one as finished.
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { until } from "../api.mjs";
import { count, writeRate } from "../beside.mjs";
import { missingRoot, rawExec } from "./site.mjs";
import { durationMs } from "./timing.mjs";

const JOB = "short";
/** Each node has room for 20 runs at a time. The others wait in the scheduler. */
const CPU = 200;
const TIMEOUT_MS = 30 * 60_000;

export const dispatch = {
  name: "dispatch",
  label: ({ dispatches }) => `${count(dispatches)} short dispatches, from first to last`,
  missing: missingRoot,
  async measure(site, { dispatches }) {
    const output = join(site.cluster.directory, "runs");
    const task = rawExec("/bin/sh", "-c", 'echo "$NOMAD_JOB_ID" >> "$0"', output);
    const file = site.writeJob(JOB, { job: 'type = "batch"\nparameterized {}', task, cpu: CPU });
    await site.command("job", "run", "-detach", file);
    const make = () => ({ method: "PUT", path: `/v1/job/${JOB}/dispatch`, body: JSON.stringify({ JobID: JOB }) });
    const haveFinished = async () => (await site.get(`/v1/job/${JOB}/summary`)).Children.Dead === dispatches;
    const ms = await durationMs(async () => {
      await writeRate(site.address, { connections: 16, total: dispatches, maxMs: TIMEOUT_MS, make });
      await until(`${dispatches} finished runs`, haveFinished, { timeoutMs: TIMEOUT_MS });
    });
    const runs = new Set(readFileSync(output, "utf8").trim().split("\n")).size;
    if (runs !== dispatches) throw new Error(`${runs} of ${dispatches} runs have written their line`);
    return ms;
  },
};
