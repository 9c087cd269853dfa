// What follows a switch that has failed: the job is left on one side, and if possible on one where it serves.
import { must } from "@steppe/shared";
import type { Job } from "@steppe/structs";

import type { Side } from "./clusters.js";
import { fingerprintOf } from "./job-history.js";
import { hasRunningAllocation, isServing, listAllocations, placesNothing, startJob, waitFor } from "./job-runs.js";
import { readSubmission } from "./nomad-objects.js";
import type { SwitchSteps } from "./switch-steps.js";
import { type Histories, versionToRestore, withoutRollback } from "./version-choice.js";

/** How long the undoing waits for a cluster or a step, however short `-timeout` is. */
const UNDO_TIMEOUT_MS = 600_000;

/** Resolves with a sentence that says where the job is left. */
export async function undoSwitch(given: SwitchSteps): Promise<string> {
  const steps = given.withPatience(UNDO_TIMEOUT_MS);
  const { to, from, sides } = steps;
  const histories = await steps.histories();
  const [source, target] = [from, to].map((side) => (histories[side].runs ? histories[side].current : undefined));
  const { Replaced, HasStopped, Started } = steps.saved;
  const replaced = target && Started === to ? histories[to].find(Replaced) : undefined;
  // An update of a job that ran there before has failed, and the other side has nothing better.
  if (replaced && !(source && (await hasRunningAllocation(sides[from], source)))) {
    steps.scope.say(`returning it to version ${replaced.Version} in ${to}`);
    await steps.update({ Step: "undoing" });
    const started = await startVersion(steps, to, replaced, histories);
    await steps.update({ Ahead: from });
    await steps.end();
    return started
      ? `It is left running in ${to}, in its earlier version`
      : `It is left in ${to}, where somebody else has changed it meanwhile`;
  }
  if (!source && target && (!HasStopped || (await isServing(sides[to], target)))) {
    await steps.update(withoutRollback(histories, steps.saved));
    await steps.end();
    return `It is left running in ${to}`;
  }
  steps.scope.say("undoing the switch");
  await steps.update({ Step: "undoing" });
  const job = must(histories[from].latest ?? histories[to].latest, "one side has the job");
  const isExclusive = steps.saved.StopsFirst || (await steps.reasonToStopFirst(to, job)) !== undefined;
  if (source) await steps.relist(from, source);
  else if (!isExclusive) await restore(steps);
  if (target && !isExclusive) await steps.drain(to, target);
  await steps.stop(to, job, isExclusive);
  await steps.update(withoutRollback(await steps.histories(), steps.saved));
  await restore(steps);
  await steps.end();
  return `It is left running in ${from}`;
}

/** Starts the job again on the side that it was to leave, unless it runs there. */
async function restore(steps: SwitchSteps): Promise<void> {
  const { from, to } = steps;
  for (let histories = await steps.histories(); !histories[from].runs; histories = await steps.histories()) {
    const before = steps.saved.Seen[from];
    const job = (await versionToRestore(histories, steps.saved, from)) ?? must(histories[to].latest, "one side has it");
    const started = await startVersion(steps, from, job, histories);
    if (started === undefined) continue;
    if (steps.saved.Seen[from] !== before) await steps.update({ Ahead: from });
    if (placesNothing(started) || started.TaskGroups.every(({ Count }) => Count === 0)) return;
    await waitFor(steps.options.timeoutMs, async () => {
      const allocations = (await listAllocations(steps.sides[from], started)).filter(
        (one) => one.JobVersion >= started.Version,
      );
      const hasStarted = allocations.length > 0 && allocations.every(({ ClientStatus }) => ClientStatus !== "pending");
      return hasStarted ? undefined : `it has not started again in ${from}`;
    });
  }
}

/** Undefined if somebody else has written the job there since `histories` was read. */
async function startVersion(steps: SwitchSteps, side: Side, job: Job, histories: Histories): Promise<Job | undefined> {
  const api = steps.sides[side];
  const started = await startJob(api, { job, submission: await readSubmission(api, job) }, histories[side].current);
  if (started) await steps.update({ Seen: { ...steps.saved.Seen, [side]: fingerprintOf(started) } });
  return started;
}
