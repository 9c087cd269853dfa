// The services that run once for each change, such as migrations. Their finished batch jobs are the record of that.
import {
  absentRunAdvice,
  type AllocListStub,
  clientTerminal,
  hasDoneItsWork,
  hasSucceeded,
  isExclusiveRun,
  isRunRecord,
  type Job,
  laterRunsMeta,
  laterRunsOf,
  ONE_OFF_META,
  RESOURCE_WAIT_EVENT,
  REVISION_META,
  runOutcome,
  UNKNOWN_OUTCOME_EVENT,
} from "@steppe/structs";

import { taskNameOf } from "../translation/context.js";
import { type OneShot, wholeOf } from "../translation/translate.js";
import { eventsOf, lastExitOf, statesOf } from "./copies.js";
import type { JobToRegister, Step } from "./model.js";
import type { Situation, Stage } from "./situation.js";
import { CORRECTION_ADVICE, obstacleOf, PLACEMENT_PATIENCE_MS, WAIT } from "./watch.js";

/** The key in `meta` that makes a new version of a job that has failed. */
const ATTEMPT_META = "compose_attempt";
/** A service that nothing awaits may be meant to run for long. */
const UNAWAITED_PATIENCE_MS = 30_000;
const START_PATIENCE_MS = 600_000;

interface LastRun {
  /**
   * `due`: it has to be registered, because it is new, has changed, has failed or was stopped. `unrecorded`: it has
   * finished, and a restore of the state has taken its job back to before that.
   */
  readonly status: "complete" | "running" | "due" | "unrecorded";
  readonly job: Job | undefined;
  readonly allocations: readonly AllocListStub[];
  /** Of a run of the wanted revision that a restore of the state has stopped. */
  readonly stopped?: StoppedRun | undefined;
}

type StoppedRun = "unended" | "finished" | "interrupted" | "unknown";

interface ServiceJob {
  readonly service: string;
  readonly ID: string;
}

const isRunning = ({ ClientStatus }: AllocListStub): boolean => ClientStatus === "running";

const hasUnknownOutcome = (run: AllocListStub): boolean =>
  eventsOf(run).some(({ Type }) => Type === UNKNOWN_OUTCOME_EVENT);

/** An awaited run is lost only when the team removes its machine. Any other is lost while it may still run. */
const hasLostRun = ({ mustComplete }: OneShot, { allocations }: LastRun): boolean =>
  !mustComplete && allocations.some((run) => run.ClientStatus === "lost" && !run.NextAllocation);

export function lastRunOf(situation: Situation, { job: wanted }: OneShot): LastRun {
  const { versions, allocations: all } = situation.job(wanted.ID);
  const [job] = versions;
  if (job === undefined) return { status: "due", job, allocations: [] };
  const allocations = all
    .filter(({ JobVersion }) => JobVersion === job.Version)
    .sort((a, b) => a.CreateIndex - b.CreateIndex);
  const { finishedRevisions, stopped: run } = laterRunsOf(job);
  const isWanted = (other: string): boolean => !job.Stop && other === wanted.Meta[REVISION_META];
  const stopped = run && isWanted(run.revision) ? outcomeOf(all.find(({ ID }) => ID === run.allocationID)) : undefined;
  if (finishedRevisions.some(isWanted) || stopped === "finished") return { status: "unrecorded", job, allocations };
  // The restored job's own allocations are those of an earlier run.
  if (stopped) return { status: "due", job, allocations: [], stopped };
  if (job.Stop || job.Meta?.[REVISION_META] !== wanted.Meta[REVISION_META]) return { status: "due", job, allocations };
  if (runOutcome(job, allocations).status === "complete") return { status: "complete", job, allocations };
  return { status: job.Status === "dead" ? "due" : "running", job, allocations };
}

/** A program can exit with 0 at the kill signal, or ignore that signal and finish. A collected run tells nothing. */
function outcomeOf(run: AllocListStub | undefined): StoppedRun {
  if (!run) return "unknown";
  if (!clientTerminal(run)) return "unended";
  if (hasDoneItsWork(run)) return "finished";
  const exit = lastExitOf(run);
  const mayHaveFinished = exit !== undefined && !exit.ExitCode && !exit.Signal;
  return mayHaveFinished || hasUnknownOutcome(run) ? "unknown" : "interrupted";
}

/** The job to register after `last`. An unchanged one would not run again. */
function nextAttempt({ job }: OneShot, last: LastRun): JobToRegister {
  if (last.job?.Meta?.[REVISION_META] !== job.Meta[REVISION_META]) return job;
  const attempt = Number(last.job?.Meta?.[ATTEMPT_META] ?? 1) + 1;
  return { ...job, Meta: { ...job.Meta, [ATTEMPT_META]: String(attempt) } };
}

/** A team may repeat the lost releases one by one, so a record keeps what a restore has noted of the other runs. */
function withOtherRuns(record: JobToRegister, { job }: LastRun): JobToRegister {
  const revision = record.Meta[REVISION_META];
  const { finishedRevisions, stopped } = laterRunsOf(job);
  const others = {
    finishedRevisions: finishedRevisions.filter((each) => each !== revision),
    stopped: stopped?.revision === revision ? undefined : stopped,
  };
  return { ...record, Meta: { ...record.Meta, ...laterRunsMeta(others) } };
}

/** The migrations that the file no longer has. One that it has may be their new name. */
function removedMigrations({ wanted, observed }: Situation): ServiceJob[] {
  const named = wholeOf(wanted.translation).oneShots.map(({ job }) => job.ID);
  return [...observed.jobs].flatMap(([ID, { versions }]) => {
    const [job] = versions;
    const service = job?.TaskGroups[0]?.Name ?? "";
    if (!job || named.includes(ID) || job.Meta?.[ONE_OFF_META]) return [];
    return isExclusiveRun({ Job: job, TaskGroup: service }) ? { service, ID } : [];
  });
}

/** The jobs of `steppe compose run` for a migration. */
const commandsOf = ({ observed }: Situation, { service }: ServiceJob): ServiceJob[] =>
  [...observed.jobs].flatMap(([ID, { versions }]) =>
    versions[0]?.Meta?.[ONE_OFF_META] === taskNameOf(service) ? { service, ID } : [],
  );

/** A new version, or a new version of its database, would stop a migration in the middle. */
export const awaitEarlierRuns: Stage = (situation) => {
  const due = situation.wanted.translation.oneShots
    .filter((oneShot) => oneShot.mustComplete && lastRunOf(situation, oneShot).status === "due")
    .map(({ service, job: { ID } }) => ({ service, ID }));
  if (due.length === 0) return undefined;
  const migrations = [...due, ...removedMigrations(situation)];
  for (const { service, ID } of migrations.flatMap((each) => [each, ...commandsOf(situation, each)])) {
    const absence = followAbsence(situation, service, ID);
    if (absence) return absence;
    if (!situation.job(ID).allocations.some(isRunning)) continue;
    const way = situation.job(ID).versions[0]?.Stop ? "" : `. ${situation.command("stop", ID)} ends it`;
    situation.showProgress(ID, `Waiting for the earlier run of ${service}${way}`);
    return WAIT;
  }
  return undefined;
};

/** The servers start no migration beside one of any version whose node does not respond, however long that lasts. */
function followAbsence(situation: Situation, service: string, ID: string): Step | undefined {
  const { allocations, purgedAllocations = [] } = situation.job(ID);
  const away = [...purgedAllocations, ...allocations].find((each) => each.ClientStatus === "unknown");
  const awayMs = situation.lastedMs(`away ${ID}`, away !== undefined);
  if (!away) return undefined;
  situation.showProgress(ID, `${service}: its node ${away.NodeName} does not respond`);
  if (awayMs <= PLACEMENT_PATIENCE_MS) return WAIT;
  const advice = `${absentRunAdvice(away)}. Then run the same command again`;
  return situation.end(2, `${service} may still run, because its node does not respond. ${advice}`);
}

/** The servers hold back a changed service while its earlier run is lost. `wait` is the event that names that run. */
function followLostRun(situation: Situation, { service, ID }: ServiceJob, wait: string | undefined): Step | undefined {
  const lost = situation.job(ID).allocations.find((each) => each.ClientStatus === "lost" && wait?.includes(each.ID));
  const lostMs = situation.lastedMs(`lost ${ID}`, lost !== undefined);
  if (!lost) return undefined;
  const reason = `${service} waits for its earlier run, which may still run on ${lost.NodeName}, because that node does not respond`;
  situation.showProgress(ID, reason);
  if (lostMs <= PLACEMENT_PATIENCE_MS) return WAIT;
  const overlap = `If both runs may overlap, use ${situation.command("stop -purge", ID)}`;
  return situation.end(2, `${reason}. ${absentRunAdvice(lost)}. ${overlap}. Then run the same command again`);
}

/** A run that may have finished is repeated only if the file changes it, or if the user stops or purges its job. */
function isUnknown(oneShot: OneShot, last: LastRun): boolean {
  const { job: wanted } = oneShot;
  if (last.stopped) return last.stopped === "unknown";
  if (last.status !== "due" || last.job?.Stop || last.job?.Meta?.[REVISION_META] !== wanted.Meta[REVISION_META])
    return false;
  return last.allocations.some(hasUnknownOutcome) || hasLostRun(oneShot, last);
}

function endAtUnknown(situation: Situation, oneShot: OneShot, last: LastRun): Step {
  const { service, job } = oneShot;
  const advice =
    "Check what it has done. If it has finished, add `-allow unknown-outcome` to the same command. " +
    `To repeat it, run ${situation.command("stop -purge", job.ID)}, and then the same command. ` +
    `A changed service runs too${hasLostRun(oneShot, last) ? " once that node is back or removed" : ""}, ` +
    "and `steppe compose up --no-deps SERVICE` releases another one without it";
  const absence = hasLostRun(oneShot, last)
    ? "its node was lost while it ran, and it may still run there"
    : "it ended while no agent ran";
  const cause = last.stopped ? "it ran during a restore of the state" : absence;
  return situation.end(1, `The outcome of ${service} is unknown, because ${cause}. ${advice}`);
}

/** A version without a copy records that the work is done. It is complete at once, also for earlier releases. */
export const asRunRecord = (job: JobToRegister): JobToRegister => ({
  ...job,
  TaskGroups: job.TaskGroups.map((group) => ({ ...group, Count: 0 })),
});

/** Without `isAwaited`, the stage ends when the job is registered. */
export const runOnce =
  (oneShot: OneShot, isAwaited: boolean): Stage =>
  (situation) => {
    const { own } = situation;
    const { service, job, variables } = oneShot;
    const last = lastRunOf(situation, oneShot);
    const index = last.job?.JobModifyIndex ?? 0;
    const mayHaveRun = isUnknown(oneShot, last);
    // The flag is about a run that the user has checked, and so not about one that this command has followed.
    const isAccepted = own.followed === undefined && situation.wanted.options.allows?.includes("unknown-outcome");
    if (mayHaveRun && !isAccepted) return endAtUnknown(situation, oneShot, last);
    if (last.stopped === "unended" && own.followed === undefined) {
      situation.showProgress(job.ID, `Waiting for the earlier run of ${service}`);
      return followAbsence(situation, service, job.ID) ?? WAIT;
    }
    const hasRun = mayHaveRun || last.status === "unrecorded";
    // A registration whose outcome is unknown is sent again only while the job shows that it has not happened.
    if (own.followed === undefined && (hasRun || last.status === "due") && (own.sent?.index ?? index) === index) {
      const next = nextAttempt(oneShot, last);
      own.sent = { index, job: hasRun ? withOtherRuns(asRunRecord(next), last) : next };
      const summary = hasRun ? `Record that ${service} has run` : `Run ${service} as job "${job.ID}"`;
      return { kind: "register", ...own.sent, variables, summary };
    }
    if (last.job && !last.job.VersionTag && !own.hasKeptRecord) {
      own.hasKeptRecord = true;
      return { kind: "keepRecord", jobID: job.ID };
    }
    if (last.job && last.status === "complete" && isRunRecord(last.job))
      return void situation.say("heading", `${service} is recorded as run`);
    const isOld = own.followed === undefined && own.sent === undefined && last.status === "complete";
    if (own.followed === undefined)
      situation.say(
        "heading",
        isOld ? `${service} is unchanged, and has run` : `Running ${service} as job "${job.ID}"`,
      );
    own.followed = index;
    return isOld || !isAwaited ? undefined : followRun(situation, oneShot, last);
  };

function followRun(
  situation: Situation,
  oneShot: OneShot,
  { status, allocations, stopped }: LastRun,
): Step | undefined {
  const { service, mustComplete, isBeforeRelease } = oneShot;
  const { ID } = oneShot.job;
  if (status === "complete") return void situation.say("heading", `${service} is complete`);
  if (status === "unrecorded" || stopped)
    return situation.end(1, `The state was restored while ${service} ran. Run the same command again`);
  if (allocations.some(isRunning)) situation.showProgress(ID, `${service}: running`);
  for (const allocation of allocations) situation.show("events", allocation);
  // The run of a purged job may still be stopping, or a one-off command may have begun meanwhile.
  const event = allocations.flatMap(statesOf).at(-1)?.Events?.at(-1);
  const wait = event?.Type === RESOURCE_WAIT_EVENT && status === "running" ? event.DisplayMessage : undefined;
  const lostWait = followLostRun(situation, { service, ID }, wait);
  if (lostWait) return lostWait;
  if (wait) situation.showProgress(ID, `${service}: ${wait}`);
  if (status === "due") {
    const failed = allocations.find((each) => !hasSucceeded(each));
    if (failed) situation.show("output", failed);
    const outcome = isBeforeRelease ? ", so what waits for it was not released" : "";
    return situation.end(1, `${service} has failed or was stopped${outcome}. ${CORRECTION_ADVICE}`);
  }
  const mayLeave = !mustComplete && !situation.wanted.options.waits;
  if (situation.lastedMs("running", allocations.some(isRunning)) > UNAWAITED_PATIENCE_MS && mayLeave)
    return void situation.say("heading", `${service} still runs. ${situation.command("logs", ID)} shows its output`);
  const absence = followAbsence(situation, service, ID);
  if (absence) return absence;
  const evaluation = obstacleOf(situation.job(ID));
  const groups = Object.keys(evaluation?.FailedTGAllocs ?? {});
  if (evaluation) situation.notes.push({ kind: "obstacles", evaluation, groups });
  const isStuck =
    situation.lastedMs("blocked", groups.length > 0) > PLACEMENT_PATIENCE_MS ||
    situation.lastedMs("unplaced", allocations.length === 0) > START_PATIENCE_MS;
  if (!isStuck) return WAIT;
  const advice = `See ${situation.command("why", ID)}, and run the same command again`;
  return situation.end(2, `${service} cannot start yet. ${advice}`);
}
