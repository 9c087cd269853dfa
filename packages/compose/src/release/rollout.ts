// Judges a version of the main job by the services that the release changes.
import { escapeControls } from "@steppe/shared";
import {
  type AllocListStub,
  type AwaitedJob,
  databaseWaitOf,
  deploymentActive,
  type Evaluation,
  failureIn,
  findGroup,
  hasEndedInPart,
  isCanary,
  isStopping,
  type Job,
  restartsOf,
  stopDelayReason,
  type TaskGroup,
  waitsForEngine,
} from "@steppe/structs";

import {
  areFailing,
  copiesOf,
  deploymentOf,
  engineWaitOf,
  failsCheckSincePassing,
  hasFailed,
  hasPassed,
  hasStarted,
  isDown,
  isAway,
  isHealthy,
  lacksCopies,
  lastExitOf,
  statesOf,
} from "./copies.js";
import { faultsOf, stopOf } from "./databases.js";
import {
  areSameGroups,
  canariesOf,
  isSameGroup,
  mayNeed,
  named,
  namesOf,
  shareRoute,
  startTimeMs,
  uncheckedServices,
  UNHEALTHY_PATIENCE_MIN_MS,
} from "./groups.js";
import { lastWorking, removedGroups, versionsUpTo } from "./history.js";
import type { Step } from "./model.js";
import { OBSERVATION_MS, observeCanaries } from "./observation.js";
import { awaitsPartialEnd } from "./partial-end.js";
import { earlyPromotion } from "./promotion.js";
import { keepsRelapsing, trackRelapses } from "./relapses.js";
import { CORRECTION_ADVICE, obstacleOf, PLACEMENT_PATIENCE_MS, type Watch, WAIT } from "./watch.js";

export const CRASHES_MAX = 3;
const SLOW_STOP_MS = 5000;
/** How long after the others have started a service may still crash. At its first start, they may need time. */
const CRASH_PATIENCE_MS = { release: 10_000, firstStart: 45_000 };
/** For a copy that was healthy, and so needs no time to start. Its service may have no old copy any more. */
const FAILING_CHECK_PATIENCE_MS = 20_000;
/** Older servers do not end the deployment of a release that is healthy in part. */
const PARTIAL_END_PATIENCE_MS = 15_000;
/** Bounds the wait where no deployment's deadline does. */
const PATIENCE_MAX_MS = 600_000;

/** `healthyInPart`: only services that the release does not answer for are down. `changed`: by somebody else. */
export type Verdict = "healthy" | "healthyInPart" | "waitsForNode" | "failed" | "changed";

interface Fault {
  readonly allocation: AllocListStub;
  readonly text: string;
}

/** A task has exited with 0, and its node does not restart it. */
const hasFinished = (allocation: AllocListStub): boolean =>
  statesOf(allocation).some(({ State, Events }) => {
    const last = Events?.findLast(({ Type }) => ["Started", "Terminated", "Restarting"].includes(Type));
    return State === "pending" && last?.Type === "Terminated" && last.ExitCode === 0;
  });

export const judgeVersion = (watch: Watch, version: Job): Verdict | Step => new Rollout(watch, version).judge();

/** Whether the failure of one of these groups reverts the version. */
export function isRevertedFor(watch: Watch, version: Job, groups: readonly string[]): boolean {
  const rollout = new Rollout(watch, version);
  return groups.some((name) => rollout.isRevertedFor(name));
}

/** For the servers, which also promote. `isObserved` is the result of `observeCanaries`. */
export function judgeAndObserve(watch: Watch, version: Job): { verdict: Verdict | Step; isObserved: boolean } {
  const rollout = new Rollout(watch, version);
  return { verdict: rollout.judge(), isObserved: rollout.observe() };
}

class Rollout {
  /** The groups that the stage releases, and that differ from the last stable version or the one before. */
  readonly #changed: readonly TaskGroup[];
  /** The groups that have to become healthy. */
  readonly #judged: readonly TaskGroup[];
  /** The groups that the scheduler has found no node for. */
  readonly #unplaced: readonly string[];
  readonly #isDeploying: boolean;
  readonly #workedBefore = new Map<string, boolean>();
  #isObserved: boolean | undefined;

  constructor(
    private readonly watch: Watch,
    private readonly version: Job,
  ) {
    const { main, release } = watch;
    const deployment = deploymentOf(main, version);
    this.#isDeploying = deployment !== undefined && deploymentActive(deployment);
    this.#unplaced = Object.keys(obstacleOf(main)?.FailedTGAllocs ?? {});
    const stable = versionsUpTo(main, version).find(({ Stable }) => Stable);
    const released = version.TaskGroups.filter(({ Name }) => release.Released?.includes(Name));
    const earlier = version.Stable ? [version] : [stable, versionsUpTo(main, version)[1]];
    this.#changed = released.filter((group) =>
      earlier.some((each) => !isSameGroup(group, findGroup(each, group.Name))),
    );
    const isUnchanged = ({ Name }: TaskGroup): boolean => !named(this.#changed, Name);
    // While a service has lost its node, others may be down only because they miss it.
    const isNodeAway = version.TaskGroups.some((group) => isUnchanged(group) && this.#lacksNode(group));
    const changesNothing = this.#changed.length === 0 && (stable?.TaskGroups.length ?? 0) <= version.TaskGroups.length;
    const isExcused = (group: TaskGroup): boolean =>
      !changesNothing && isUnchanged(group) && (isNodeAway || release.DownBefore?.includes(group.Name) === true);
    this.#judged = released.filter((group) => !isExcused(group));
  }

  judge(): Verdict | Step {
    const { watch, version } = this;
    const { main } = watch;
    const deployment = deploymentOf(main, version);
    const isCurrent = main.versions[0] === version;
    if (!version.Stable) watch.own.hasSeenUnstable = true;
    const recovering = this.#judged.flatMap((group) => this.#copies(group)).filter((one) => trackRelapses(watch, one));
    const isComplete = recovering.length === 0 && this.#judged.every((group) => this.#isComplete(group));
    if (deployment?.Status === "failed" && !(isCurrent && isComplete)) {
      watch.say("heading", `The deployment has failed: ${deployment.StatusDescription}`);
      for (const { Name } of version.TaskGroups) {
        const tried = main.allocations.filter((one) => one.TaskGroup === Name && one.JobVersion === version.Version);
        const unhealthy = tried.find(({ DeploymentStatus }) => DeploymentStatus?.Healthy !== true);
        if (unhealthy) watch.show("output", unhealthy);
      }
      return this.#fail(1, deployment.StatusDescription);
    }
    if (!isCurrent) return "changed";
    this.#showHealth();
    return isComplete ? this.#conclude() : this.#follow();
  }

  isRevertedFor(name: string): boolean {
    const { watch, version } = this;
    if (!named(this.#judged, name) || watch.release.PauseOnFailure?.includes(name)) return false;
    return version.Stable ? this.#isLateFailure(name) : this.#isReplacement(name);
  }

  observe(): boolean {
    return (this.#isObserved ??= observeCanaries(this.watch, this.version, this.#judged));
  }

  /** A deployment counts each copy's first health, so it can succeed while this run still waits for a service. */
  #isLateFailure(name: string): boolean {
    const { watch, version } = this;
    const earlier = findGroup(versionsUpTo(watch.main, version)[1], name);
    if (!watch.own.hasSeenUnstable || this.#isDeploying || !version.ComposeRelease) return false;
    return !isSameGroup(findGroup(version, name), earlier) && this.#isReplacement(name);
  }

  /** A new service has no version to return to, but it may succeed a removed one, or take over another's domain. */
  #isReplacement(name: string): boolean {
    const { watch, version } = this;
    if (this.#hasWorkedBefore(name) || removedGroups(watch.main, version).length > 0) return true;
    const group = findGroup(version, name);
    return group !== undefined && version.TaskGroups.some((other) => other !== group && shareRoute(group, other));
  }

  #copies({ Name }: TaskGroup): AllocListStub[] {
    return copiesOf(this.watch.main, Name).filter(({ JobVersion }) => JobVersion === this.version.Version);
  }

  #isComplete(group: TaskGroup): boolean {
    const healthy = this.#copies(group).filter((each) => isHealthy(each) && !isCanary(each));
    return healthy.length >= group.Count;
  }

  #lacksNode({ Name }: TaskGroup): boolean {
    const { main } = this.watch;
    return this.#unplaced.includes(Name) || (isAway(main, Name) && lacksCopies(main, Name));
  }

  #showHealth(): void {
    const { watch, version } = this;
    for (const group of version.TaskGroups) {
      const { Name, Count } = group;
      const copies = this.#copies(group);
      const created = copies.filter(({ CreateIndex }) => CreateIndex > version.JobModifyIndex);
      if (!version.Stable) for (const allocation of created) watch.show("events", allocation);
      const isUnchanged = created.length === 0 && copies.filter((each) => !isDown(each)).length >= Count;
      const text = isUnchanged ? "unchanged" : `${copies.filter(isHealthy).length} of ${Count} healthy`;
      if (copies.length > 0) watch.showProgress(Name, `${Name}: ${text}`);
      watch.showEngineWait(Name, copies);
    }
    const delay = stopDelayReason(watch.main.allocations);
    if (watch.lastedMs("slow stop", delay !== undefined) >= SLOW_STOP_MS)
      watch.showProgress("slow stop", `Waiting for an old copy to stop (${delay})`);
  }

  /** The deployment is awaited, because its success makes the version stable. The servers end one that cannot. */
  #conclude(): Verdict | Step {
    const { watch, version } = this;
    const unfinished = version.TaskGroups.filter((group) => !this.#isComplete(group));
    const down = unfinished.filter(({ Name }) => lacksCopies(watch.main, Name));
    const hasWaited = watch.lastedMs("others", unfinished.length > 0) > UNHEALTHY_PATIENCE_MIN_MS;
    const isOverdue = hasWaited || hasEndedInPart(deploymentOf(watch.main, version));
    if (this.#isDeploying && down.length === 0 && !isOverdue) return WAIT;
    const isEnding = awaitsPartialEnd(watch.main);
    if (watch.lastedMs("partial end", isEnding) < PARTIAL_END_PATIENCE_MS && isEnding) return WAIT;
    if (this.#isStillObserved()) return WAIT;
    // A copy that keeps crashing runs for a moment after each restart.
    const isCrashing = (group: TaskGroup): boolean =>
      down.length > 0 && this.#copies(group).some((copy) => copy.CrashingUntil && !isHealthy(copy));
    const troubled = unfinished.filter((group) => isOverdue || down.includes(group) || isCrashing(group));
    for (const group of troubled) {
      const reason = this.#absenceOf(group) ?? `See ${watch.command("why")}`;
      watch.say("warning", `${group.Name} is not healthy, and this step has not changed it. ${reason}`);
    }
    for (const { Name } of version.TaskGroups)
      for (const { Outcome, Message } of faultsOf(watch.main, Name))
        if (Outcome !== "allowed") watch.say("warning", `${Name}: ${Message}`);
    const rest = troubled.length === 0 ? "" : `, except for ${namesOf(troubled).join(", ")}`;
    const unverified = this.#unverified();
    const [state, doubt] =
      unverified.length === 0
        ? ["is healthy", ""]
        : [
            "runs",
            `. Not verified, for lack of a \`healthcheck\`: ${unverified.join(", ")}. See ${watch.command("logs")}`,
          ];
    watch.say("heading", `Job "${version.ID}" version ${version.Version} ${state}${rest}${doubt}`);
    return troubled.length === 0 ? "healthy" : "healthyInPart";
  }

  /** A crash has to count against the release while old copies stop. A slow stop must not hold up its later steps. */
  #isStillObserved(): boolean {
    const { watch, version } = this;
    const isOld = (copy: AllocListStub): boolean =>
      copy.JobVersion < version.Version && isStopping(copy) && named(this.#judged, copy.TaskGroup) !== undefined;
    const isWanted = watch.own.hasSeenUnstable === true && watch.main.allocations.some(isOld);
    return watch.lastedMs("old copies stop", isWanted) < OBSERVATION_MS && isWanted;
  }

  /** The old image of a rollback may hold a credential that is no longer accepted, and still keep running. */
  #unverified(): string[] {
    const { watch, version } = this;
    if (!watch.release.IsRollback) return [];
    const before = versionsUpTo(watch.main, version).find(
      (each) => !areSameGroups(each.TaskGroups, version.TaskGroups),
    );
    return version.TaskGroups.filter((group) => !isSameGroup(group, findGroup(before, group.Name))).flatMap(
      uncheckedServices,
    );
  }

  #absenceOf({ Name }: TaskGroup): string | undefined {
    const { allocations } = this.watch.main;
    const away = allocations.find((each) => each.TaskGroup === Name && each.ClientStatus === "unknown");
    return away?.DesiredStatus === "run" ? `Its node ${away.NodeName} is down` : undefined;
  }

  #follow(): Verdict | Step {
    const { watch, version } = this;
    const why = `See ${watch.command("why")}`;
    const evaluation = obstacleOf(watch.main);
    const withoutNode = version.TaskGroups.filter((group) => this.#lacksNode(group));
    const explained = withoutNode.filter((group) => this.#absenceOf(group));
    for (const group of explained) watch.showProgress(`${group.Name} room`, `${group.Name}: ${this.#absenceOf(group)}`);
    const held = evaluation?.AwaitedJobs?.find(({ Group }) => named(explained, Group) && !named(this.#changed, Group));
    if (held)
      watch.showProgress(
        "held",
        `${held.TaskGroup} waits for ${held.Group}. If that still serves, as it does while only its agent is away, ` +
          `use \`steppe compose up --no-deps ${held.TaskGroup}\``,
      );
    const groups = this.#unplaced.filter((name) => !named(explained, name));
    if (evaluation) watch.notes.push({ kind: "obstacles", evaluation, groups });
    const isAwaited = ({ Name }: TaskGroup): boolean =>
      evaluation?.AwaitedJobs?.some(({ Group }) => Group === Name) === true;
    const isBlocked = withoutNode.some((group) => named(this.#judged, group.Name) ?? isAwaited(group));
    const fault = this.#findFault();
    // While a service has no node, others may crash only because they miss it.
    if (fault && !isBlocked) return this.#giveUp(fault);
    const isObserving = this.observe();
    if (isObserving) watch.own.hasObservedCanaries = true;
    const patienceMs = PLACEMENT_PATIENCE_MS + (watch.own.hasObservedCanaries ? OBSERVATION_MS : 0);
    if (watch.lastedMs("blocked", isBlocked) > patienceMs) {
      if (!this.#isDeploying && version.Stable) return "waitsForNode";
      if (!this.#changed.some((group) => this.#isUnfinishedUpdate(group))) return "waitsForNode";
      watch.say("heading", `Version ${version.Version} has found no node`);
      const overlapping = withoutNode.filter((one) => canariesOf(one) > 0 && this.#hasWorkedBefore(one.Name));
      for (const { Name } of overlapping.filter((one) => !named(explained, one.Name)))
        watch.say(
          "warning",
          `${Name} needs room for a new copy beside the old ones. Free some, or set \`deploy.update_config.order: stop-first\``,
        );
      return this.#fail(2, `${namesOf(withoutNode).join(", ")} has found no node`);
    }
    const stall = isBlocked ? undefined : this.#stalledBy(evaluation);
    const stalledMs = watch.lastedMs("stalled", stall !== undefined);
    if (stall) {
      const reason = `${stall.TaskGroup} waits for ${stall.Group}, which was not healthy before this release`;
      const advice = `Correct that first, or use \`steppe compose up --no-deps ${stall.TaskGroup}\``;
      const allowedMs = startTimeMs(findGroup(version, stall.Group));
      if (stalledMs > allowedMs) {
        watch.say("heading", `${reason}. ${advice}. ${why}`);
        return this.#fail(1, reason);
      }
      watch.showProgress("stalled", `${reason}, for up to ${Math.round(allowedMs / 1000)} s. ${advice}`);
    }
    if (watch.lastedMs("no deadline", !this.#isDeploying) > PATIENCE_MAX_MS)
      return watch.end(1, `Job "${version.ID}" is not healthy. ${why}`);
    return isObserving ? WAIT : (earlyPromotion(watch, version, namesOf(this.#judged)) ?? WAIT);
  }

  /** A dependency that is down and that the release does not change, once no other change can still correct it. */
  #stalledBy(evaluation: Evaluation | undefined): AwaitedJob | undefined {
    if (!this.#changed.every((group) => this.#copies(group).every(isHealthy))) return undefined;
    const { main, release } = this.watch;
    return evaluation?.AwaitedJobs?.find(
      ({ Group }) =>
        release.DownBefore?.includes(Group) && !named(this.#changed, Group) && areFailing(copiesOf(main, Group)),
    );
  }

  #hasWorkedBefore(name: string): boolean {
    const group = findGroup(this.version, name);
    if (group && !this.#workedBefore.has(name))
      this.#workedBefore.set(name, lastWorking(this.watch.main, this.version, group, true) !== undefined);
    return this.#workedBefore.get(name) === true;
  }

  #isUnfinishedUpdate({ Name }: TaskGroup): boolean {
    return this.#isReplacement(Name) && !hasPassed(this.watch.main, this.version, Name);
  }

  /** The deployment's deadline has to allow for pulling an image. This sees sooner that a started service is broken. */
  #findFault(): Fault | undefined {
    const copies = this.#judged.flatMap((group) => this.#copies(group));
    const startedForMs = this.watch.lastedMs("started", copies.every(hasStarted));
    const starting = this.#changed.filter((group) => this.#isStarting(group));
    const faults = copies.flatMap((allocation) => {
      const group = findGroup(this.version, allocation.TaskGroup);
      const isExcused = group !== undefined && starting.some((other) => mayNeed(group, other));
      const text = this.#faultOf(allocation, startedForMs, isExcused);
      return text === undefined ? [] : { allocation, text };
    });
    // A revert would stop the correction of a service that is down, and return to a version that is known to fail.
    const isCorrection = ({ Name }: TaskGroup): boolean =>
      this.#isOldVersionDown(Name) && !faults.some((one) => one.allocation.TaskGroup === Name);
    const failing = faults.map(({ allocation }) => allocation.TaskGroup);
    const next = this.#changed.filter((group) => isCorrection(group) && this.#isAboutToStart(group, failing));
    const isIdle = next.length > 0 && starting.length === 0;
    const mayStart = this.watch.lastedMs("next start", isIdle) <= PLACEMENT_PATIENCE_MS;
    if (starting.some(isCorrection) || (next.length > 0 && mayStart)) return undefined;
    const isUpdate = ({ TaskGroup }: AllocListStub): boolean => this.#hasWorkedBefore(TaskGroup);
    // The fault of a new service ends the command without a revert, so the verdict on the others comes first.
    const isUndecided = copies.some((each) => isUpdate(each) && !isHealthy(each) && each.ClientStatus !== "unknown");
    return faults.find(({ allocation }) => isUpdate(allocation)) ?? (isUndecided ? undefined : faults[0]);
  }

  #isOldVersionDown(name: string): boolean {
    const { main, release } = this.watch;
    const old = copiesOf(main, name).filter(({ JobVersion }) => JobVersion < this.version.Version);
    return old.length > 0 ? areFailing(old) : release.DownBefore?.includes(name) === true;
  }

  /** Whether no new copy has started, and none waits for a group that is `failing`. */
  #isAboutToStart(group: TaskGroup, failing: readonly string[]): boolean {
    const awaited = new Set([group.Name]);
    for (const name of awaited)
      for (const { Group } of findGroup(this.version, name)?.DependsOn ?? []) awaited.add(Group);
    return group.Count > 0 && !this.#copies(group).some(hasStarted) && !failing.some((name) => awaited.has(name));
  }

  /** Whether no new copy is healthy yet, and one is in its first start, which its `healthcheck` still allows. */
  #isStarting(group: TaskGroup): boolean {
    const copies = this.#copies(group);
    const isFirstStart = (copy: AllocListStub): boolean =>
      hasStarted(copy) && !copy.DeploymentStatus?.Healthy && !hasFailed(copy);
    const isStarting = !copies.some(isHealthy) && copies.some(isFirstStart);
    return this.watch.lastedMs(`start of ${group.Name}`, isStarting) <= startTimeMs(group) && isStarting;
  }

  /** `isExcused`: the copy may only miss a service that still starts, so its crashes and its time do not count yet. */
  #faultOf(allocation: AllocListStub, startedForMs: number, isExcused: boolean): string | undefined {
    const { own, memory } = this.watch;
    const { ID, TaskGroup: name, ClientStatus } = allocation;
    const now = { restarts: restartsOf(allocation), sinceMs: memory.watchedMs };
    const all = (own.seen ??= {});
    const seen = (all[ID] = isExcused || isHealthy(allocation) || ClientStatus === "unknown" ? now : (all[ID] ?? now));
    const stop = stopOf(allocation);
    if (stop) return `was stopped: ${stop.Message}`;
    if (ClientStatus === "failed") return startFailureText(allocation);
    if (keepsRelapsing(this.watch, allocation)) return crashText(allocation);
    const waitedMs = Math.min(now.sinceMs - seen.sinceMs, startedForMs);
    const isRelease = this.#hasWorkedBefore(name);
    if (hasFinished(allocation) && waitedMs > CRASH_PATIENCE_MS.release) return crashText(allocation);
    // A lost network restarts all tasks of a group, which is one crash.
    const hasCrashed = now.restarts - seen.restarts >= CRASHES_MAX + Math.max(0, statesOf(allocation).length - 1);
    if (hasCrashed && waitedMs > CRASH_PATIENCE_MS[isRelease ? "release" : "firstStart"]) return crashText(allocation);
    // No limit below is shorter.
    if (waitedMs <= FAILING_CHECK_PATIENCE_MS) return undefined;
    const group = findGroup(this.version, name);
    const cause = engineWaitOf(allocation) ?? databaseWaitOf(allocation) ?? this.#absenceText(name);
    const isNew = named(this.#changed, name) !== undefined || this.#isLateFailure(name);
    const hasLostHealth = cause === undefined && isNew && canariesOf(group) > 0 && failsCheckSincePassing(allocation);
    const allowedMs = hasLostHealth ? FAILING_CHECK_PATIENCE_MS : startTimeMs(group);
    const isOverdue = waitedMs > allowedMs && (this.#isReplacement(name) || !this.#isDeploying);
    if (!isOverdue) return undefined;
    if (cause === undefined && now.restarts > seen.restarts) return crashText(allocation);
    if (cause === undefined && allocation.DeploymentStatus?.Healthy)
      return "was healthy, and now its check fails or hangs";
    return `does not become healthy. ${cause ?? "If it needs longer, raise `start_period` of its `healthcheck`"}`;
  }

  /** A copy on a node that is down, of a service that this one may need. */
  #absentDependency(name: string): AllocListStub | undefined {
    const group = findGroup(this.version, name);
    const needed = this.version.TaskGroups.filter((other) => group && other !== group && mayNeed(group, other));
    return needed
      .map(({ Name }) => copiesOf(this.watch.main, Name))
      .find((copies) => copies.length > 0 && copies.every(({ ClientStatus }) => ClientStatus === "unknown"))?.[0];
  }

  #absenceText(name: string): string | undefined {
    const absent = this.#absentDependency(name);
    return absent && `It may need ${absent.TaskGroup}, whose node ${absent.NodeName} is down`;
  }

  #giveUp({ allocation, text }: Fault): Verdict | Step {
    const { watch, version } = this;
    const { TaskGroup: name } = allocation;
    watch.say("heading", `${name} ${text}`);
    if (!stopOf(allocation) && !waitsForEngine(allocation)) watch.show("output", allocation);
    if (watch.own.goesOnAfterFault || this.isRevertedFor(name))
      return this.#fail(1, `${name} ${text}`, this.#absentDependency(name)?.NodeName);
    if (waitsForEngine(allocation)) return watch.end(1, `Job "${version.ID}" waits for the container engine`);
    const willStop = isCanary(allocation) && keepsRelapsing(watch, allocation);
    const state = stopOf(allocation) || willStop ? "has failed" : "keeps trying";
    const hasEarlier = version.Stable && !stopOf(allocation) && this.#hasWorkedBefore(name);
    const back = hasEarlier ? ", or go back with `steppe compose rollback`" : "";
    return watch.end(1, `Job "${version.ID}" ${state}. ${CORRECTION_ADVICE}${back}`);
  }

  #fail(code: number, reason: string, absentNode?: string): Verdict {
    this.watch.own.failure = { code, reason, ...(absentNode && { absentNode }) };
    return "failed";
  }
}

/** A task that has never run has no output that would give the reason. */
function startFailureText(allocation: AllocListStub): string {
  const reason = statesOf(allocation).map(failureIn).find(Boolean)?.DisplayMessage;
  return reason ? `cannot start: ${escapeControls(reason)}` : "cannot start";
}

function crashText(allocation: AllocListStub): string {
  const exit = lastExitOf(allocation);
  if (exit === undefined) return startFailureText(allocation);
  return exit.ExitCode === 0 ? 'exits without an error. If it is to run once, write `restart: "no"`' : "keeps crashing";
}
