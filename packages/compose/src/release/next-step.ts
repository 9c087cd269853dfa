// A release as a pure function. Each stage compares before it acts, so a run can end anywhere, and the next one goes on
// from there. The caller observes the cluster, takes the step, prints the notes, and calls again.
import { watchedPartMs } from "@steppe/shared";
import { canonicalizeJob, decodeJob } from "@steppe/structs";

import { type ProjectJob, wholeOf } from "../translation/translate.js";
import type { Decision, DryRun, JobToRegister, Memory, Note, Observed, Response, Step, Wanted } from "./model.js";
import { awaitEarlierRuns, runOnce } from "./one-shots.js";
import { givePasswords, warnOfRejectedPasswords } from "./password-release.js";
import { recordFiles } from "./file-record.js";
import { announceRemovals, checkFile, checkJobs, checkWithServers, removedJobs } from "./refusals.js";
import { outdatedSchedules, registerSchedule } from "./schedules.js";
import {
  announceSkippedDependencies,
  announceStrandedChanges,
  awaitOtherChanges,
  withOtherServices,
} from "./selection.js";
import { Situation, type Stage } from "./situation.js";
import { prepareStorage } from "./storage.js";
import { unreleasedLine } from "./unreleased.js";
import { handOverDomains, releaseAll, releaseNeeds, releasePasswords, shareVolumes } from "./versions.js";

function purgeNext({ observed: { nearJobs } }: Situation, ids: readonly string[]): Step | undefined {
  const isRunning = (id: string): boolean =>
    nearJobs.some(({ ParentID, Status }) => ParentID === id && Status !== "dead");
  const jobID = ids.find((id) => !isRunning(id) || !nearJobs.find(({ ID }) => ID === id)?.Stop);
  if (jobID === undefined) return undefined;
  return { kind: "purge", jobID, onlyStops: isRunning(jobID), summary: `Remove the job "${jobID}"` };
}

/** A new schedule may be a removed one's new name, so the two are never active together. */
const purgeRenamedSchedules: Stage = (situation) => {
  const isNew = ({ job }: ProjectJob): boolean => situation.job(job.ID).versions[0]?.Stop !== false;
  if (!outdatedSchedules(situation).some(isNew)) return undefined;
  const isSchedule = (id: string): boolean => situation.observed.nearJobs.some((job) => job.ID === id && job.Periodic);
  return purgeNext(situation, removedJobs(situation).filter(isSchedule));
};

const purgeRemovedJobs: Stage = (situation) => {
  const removed = removedJobs(situation);
  const step = purgeNext(situation, removed);
  if (step) return step;
  for (const id of removed)
    situation.say("line", `"${id}" is stopped, and its last launch goes on. A later release deletes it`);
  return undefined;
};

function stagesOf({ translation, options }: Wanted): Stage[] {
  const { main, oneShots, schedules } = translation;
  const passwords = [releasePasswords, ...wholeOf(translation).schedules.map(givePasswords)];
  const notices = [announceRemovals, announceStrandedChanges, announceSkippedDependencies, warnOfRejectedPasswords];
  const first =
    options.rollbackTo === undefined
      ? [checkFile, awaitOtherChanges, checkWithServers, ...notices, prepareStorage, recordFiles]
      : [checkJobs, checkWithServers];
  const earlier = oneShots.filter(({ isBeforeRelease }) => isBeforeRelease);
  const later = oneShots.filter(({ isBeforeRelease }) => !isBeforeRelease);
  return [
    ...first,
    awaitEarlierRuns,
    ...(main && options.rollbackTo === undefined ? passwords : []),
    ...(main ? [shareVolumes] : []),
    ...earlier.flatMap((oneShot) => [releaseNeeds(oneShot), runOnce(oneShot, true)]),
    handOverDomains,
    releaseAll,
    ...later.map((oneShot) => runOnce(oneShot, !options.detaches || oneShot !== later.at(-1))),
    purgeRenamedSchedules,
    ...schedules.map(registerSchedule),
    purgeRemovedJobs,
  ];
}

const START: Memory = { stage: 0, watchedMs: 0, observedMs: undefined, own: {} };

const afterStage = (memory: Memory): Memory => ({ ...memory, stage: memory.stage + 1, own: {} });

/** `before` is the memory of the last decision, and `response` that to its step. It changes none of its arguments. */
export function nextStep(asked: Wanted, observed: Observed, before = START, response: Response = {}): Decision {
  const wanted = withOtherServices(asked, observed);
  const { nowMs } = observed;
  const watchedMs = before.watchedMs + watchedPartMs(nowMs - (before.observedMs ?? nowMs));
  const memory = { ...structuredClone(before), watchedMs, observedMs: nowMs };
  if (response.answered) (memory.own.answered ??= []).push(response.answered);
  const situation = new Situation(wanted, observed, memory, response);
  const { notes } = situation;
  for (const stage of stagesOf(wanted).slice(memory.stage)) {
    const step = stage(situation);
    if (step) return { step: withUnreleased(step, situation), notes, memory };
    Object.assign(memory, afterStage(memory));
    situation.response = {};
  }
  return { step: { kind: "end", code: 0 }, notes, memory };
}

function withUnreleased(step: Step, situation: Situation): Step {
  if (step.kind !== "end") return step;
  const unreleased = unreleasedLine(situation);
  return unreleased === undefined ? step : { ...step, unreleased };
}

/** The last line of a run that an error ends after this observation. Undefined if no step is left. */
export const unreleasedAfter = (asked: Wanted, observed: Observed): string | undefined =>
  unreleasedLine(new Situation(withOtherServices(asked, observed), observed, START, {}));

export interface Rehearsal {
  /** Those that write, and a refusal. */
  readonly steps: readonly Step[];
  readonly notes: readonly Note[];
}

/** The steps that a release takes if each of them succeeds. Only `dryRun` reaches the cluster. */
export async function rehearse(
  wanted: Wanted,
  first: Observed,
  dryRun: (job: JobToRegister) => Promise<DryRun>,
): Promise<Rehearsal> {
  const [steps, notes]: [Step[], Note[]] = [[], []];
  let [observed, memory, response]: [Observed, Memory, Response] = [first, START, {}];
  for (;;) {
    const decision = nextStep(wanted, observed, memory, response);
    const { step } = decision;
    for (const note of decision.notes) notes.push(note);
    response = step.kind === "dryRun" ? { dryRun: await dryRun(step.job) } : {};
    if (!["dryRun", "wait", "end"].includes(step.kind)) steps.push(step);
    if (step.kind === "end" || step.kind === "refuse") return { steps, notes };
    const endsStage = ["register", "keepRecord", "wait"].includes(step.kind);
    memory = endsStage ? afterStage(decision.memory) : decision.memory;
    observed = afterSuccess(wanted, observed, step);
  }
}

function afterSuccess({ nodeID }: Wanted, observed: Observed, step: Step): Observed {
  if (step.kind === "saveState") return { ...observed, state: step.state };
  if (step.kind === "createVolume")
    return { ...observed, volumes: [...observed.volumes, { Name: step.name, NodeID: nodeID, State: "ready" }] };
  if (step.kind === "purge") return { ...observed, nearJobs: observed.nearJobs.filter(({ ID }) => ID !== step.jobID) };
  if (step.kind !== "register") return observed;
  const earlier = observed.jobs.get(step.job.ID)?.versions ?? [];
  const Version = (earlier[0]?.Version ?? -1) + 1;
  const version = { ...canonicalizeJob(decodeJob(step.job)), Version, JobModifyIndex: step.index + 1, Stable: true };
  const job = { versions: [version, ...earlier], deployments: [], allocations: [], evaluations: [] };
  return { ...observed, jobs: new Map(observed.jobs).set(step.job.ID, job) };
}
