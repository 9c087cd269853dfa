// The switch of one job. Each round reads both clusters, and takes the steps that are still missing, so a switch that
// continues, one that turns back and one that starts anew run the same code. A change by somebody else ends the round.
import { errorMessage, must } from "@steppe/shared";
import { droppedFieldWarnings, isHeld, type Job } from "@steppe/structs";

import type { Side } from "./clusters.js";
import { claimedVolumes, exclusiveVolumesOf, volumeServedBy } from "./csi.js";
import { errors } from "./errors.js";
import { copyJob, copyVariablesOf, readCopy, requireNoObstacle } from "./job-copy.js";
import { fingerprintOf, JobHistory } from "./job-history.js";
import { hasInstances, waitUntilMirrored } from "./job-instances.js";
import {
  isServing,
  isStarted,
  placesNothing,
  requirePlacement,
  startJob,
  waitFor,
  waitUntilHealthy,
  watchForFailure,
} from "./job-runs.js";
import { readMirror } from "./mirror.js";
import { readSubmission } from "./nomad-objects.js";
import {
  isInMesh,
  listStartedJobs,
  MESH_ADVICE,
  meshSplit,
  otherWorkBeside,
  sharedVolume,
  stickyDiskLoss,
} from "./switch-checks.js";
import { type Comparison, isUnfinished, type SwitchRecord } from "./switch-record.js";
import type { SwitchSteps } from "./switch-steps.js";
import { undoSwitch } from "./switch-undo.js";
import { baseline, type Choice, chooseVersion, type Histories, VERSION_ADVICE } from "./version-choice.js";

/** How long a switch that has not begun waits for a deployment to end by itself. */
const DEPLOYMENT_WAIT_MS = 20_000;
/** A job that others change more often than this during one switch is left where it was. */
const ROUNDS_MAX = 20;

/** `refused`: nothing was changed. `failed`: the switch had begun. `shared`: the job must run on both sides for now. */
export interface Outcome {
  readonly type: "switched" | "shared" | "refused" | "failed";
  readonly text: string;
}

const refuse = (reason: string): Error => errors.invalid({ reason });

export class JobSwitch {
  readonly #steps: SwitchSteps;
  /** What is said once, however many rounds there are. */
  readonly #said = new Set<string>();

  constructor(steps: SwitchSteps) {
    this.#steps = steps;
  }

  /** @throws only if the signal has aborted */
  async run(): Promise<Outcome> {
    const steps = this.#steps;
    const { signal, say } = steps.scope;
    const earlier = steps.record.value;
    if (isUnfinished(earlier))
      say(
        `${earlier.To === steps.to ? "continuing" : "undoing"} the unfinished switch to ${earlier.To} (${earlier.Step})`,
      );
    try {
      for (let round = 0; round < ROUNDS_MAX; round++) {
        const outcome = await this.#round();
        if (outcome) return outcome;
      }
      throw refuse("it keeps being changed: pause its pipeline and its autoscaler, and switch it again");
    } catch (error) {
      signal.throwIfAborted();
      const reason = errorMessage(error);
      if (!steps.isUnderWay || steps.options.onlyChecks) return { type: "refused", text: reason };
      if (steps.saved.To !== steps.to)
        return { type: "refused", text: `${reason}. Its switch to ${steps.from} is still unfinished` };
      const state = await undoSwitch(steps).catch((cause: unknown) => {
        signal.throwIfAborted();
        return `Undoing the switch failed too: ${errorMessage(cause)}: switch it again to continue, or the other way to undo`;
      });
      return { type: "failed", text: `${reason}. ${state}` };
    }
  }

  /** Undefined if somebody has changed the job meanwhile, so that another round must follow. */
  async #round(): Promise<Outcome | undefined> {
    const steps = this.#steps;
    const [to, from] = [steps.to, steps.from];
    const { histories, known } = await this.#read();
    const choice = await this.#choose(histories, known);
    if (choice === undefined) return undefined;
    const { job, needsStart } = choice;
    if (!steps.isUnderWay && !needsStart && !histories[from].runs) {
      if (choice.comparison.Seen[from] !== known.Seen[from] || choice.comparison.Ahead !== known.Ahead)
        await this.#save(histories, { ...choice.comparison, Idle: from, Step: "done" });
      return { type: "switched", text: `it runs in ${to} already` };
    }
    const reason = await this.#check(histories, choice);
    if (steps.options.onlyChecks) return { type: "switched", text: "" };
    if (needsStart && to === "Steppe" && steps.scope.nomadHas("variable"))
      for (const loss of await copyVariablesOf(steps.sides, job)) this.#sayOnce(loss);
    await this.#save(histories, { ...choice.comparison, Step: "starting" });
    if (reason !== undefined) {
      if (histories[from].runs) steps.scope.say(`stopping it in ${from} first (${reason})`);
      if (!(await steps.stop(from, job, true))) return undefined;
    }
    if (needsStart && !(await this.#start(histories, choice))) return undefined;
    if (!(await this.#waitUntilReady(histories[from].runs && reason === undefined))) return undefined;
    const requireNoFailure = await watchForFailure(steps.sides[to], job);
    const tie = await this.#tieToSource(job);
    if (tie === undefined && reason === undefined) {
      if (await isStarted(steps.sides[from], job)) {
        steps.scope.say(`it is healthy; stopping it in ${from}`);
        if (!(await steps.drain(from, job))) return undefined;
        // The new instances have had all calls for the first time.
        await requireNoFailure();
      }
      if (!(await steps.stop(from, job, false))) return undefined;
    }
    return this.#conclude(tie);
  }

  #sayOnce(text: string): void {
    const steps = this.#steps;
    if (!this.#said.has(text)) steps.scope.say(text);
    this.#said.add(text);
  }

  /** Reads both sides. A copy that nobody has touched is brought up to date first, so that it has the whole history. */
  async #read(): Promise<{ histories: Histories; known: Comparison }> {
    const steps = this.#steps;
    const sides = steps.sides;
    const copy = await readCopy(sides, steps.name);
    let histories = await steps.histories();
    const { Nomad, Steppe } = histories;
    if (!Nomad.latest && !Steppe.latest) throw refuse("neither cluster has this job: check its ID and -namespace");
    if (copy === undefined)
      throw refuse("it was not copied, or the migration is finished: `steppe migrate` copies it, or says why not");
    const latest = must(histories[steps.from].latest ?? histories[steps.to].latest, "one side has the job");
    if (/batch/.test(latest.Type) && !placesNothing(latest))
      throw refuse(`a batch job would run a second time: let it finish in ${steps.from}`);
    // Without a record, a switch of an earlier release may have been interrupted.
    const mayBeMeant = steps.to === "Steppe" ? Steppe.current && isHeld(Steppe.current) : copy.ChangedHere;
    if (!Nomad.runs && !Steppe.runs && !steps.isUnderWay && !mayBeMeant)
      throw refuse("it is stopped in both clusters: `steppe job start` starts it here");
    if (!copy.ChangedHere && Nomad.runs && steps.to === "Steppe") {
      await copyJob(sides, Nomad.versions, false);
      histories = { Nomad, Steppe: await JobHistory.read(sides.Steppe, steps.name) };
    }
    const isIntact = !copy.ChangedHere && !histories.Steppe.runs;
    return { histories, known: baseline(histories, steps.record.value, isIntact) };
  }

  /** Undefined after it has waited for a deployment that needs no decision. */
  async #choose(histories: Histories, known: Comparison): Promise<Choice | undefined> {
    const steps = this.#steps;
    const { decisions, timeoutMs } = steps.options;
    const choice = await chooseVersion(histories, known, { to: steps.to, isUnderWay: steps.isUnderWay, decisions });
    const { objection, side } = choice;
    steps.leftBehind ??= choice.leftBehind;
    if (objection === undefined) return choice;
    if (!objection.mayPass) throw refuse(`${objection.text}: ${VERSION_ADVICE}`);
    if (!steps.isUnderWay) await requirePlacement(steps.sides[steps.to], choice.job);
    this.#sayOnce(`waiting for the deployment of version ${choice.job.Version} in ${side}`);
    await waitFor(steps.isUnderWay ? timeoutMs : Math.min(timeoutMs, DEPLOYMENT_WAIT_MS), async () => {
      const current = await (await JobHistory.read(steps.sides[side], steps.name)).objection();
      return current?.mayPass ? `${current.text}: ${VERSION_ADVICE}` : undefined;
    });
    return undefined;
  }

  /** Resolves with the reason to stop the job before it is started. @throws if the switch must not go on */
  async #check(histories: Histories, { job, needsStart }: Choice): Promise<string | undefined> {
    const steps = this.#steps;
    const [from, to] = [steps.sides[steps.from], steps.sides[steps.to]];
    const { stopsFirst, discardsDisks, splitsMesh } = steps.options;
    const isBeginning = !steps.isUnderWay && histories[steps.from].runs;
    if (needsStart) await requirePlacement(to, job);
    if (needsStart && steps.to === "Steppe" && !histories.Steppe.runs) await requireNoObstacle(steps.sides, job);
    const [shared] = (await claimedVolumes(from, job)).others;
    if (shared) throw refuse(`another job in ${from.name} uses its CSI volume ${shared}: stop that job first`);
    const hasTies = isInMesh(job) || exclusiveVolumesOf(job).length > 0;
    const others = isBeginning && hasTies ? await listStartedJobs(from) : [];
    const split = meshSplit(job, others);
    const losses = [
      isBeginning && !discardsDisks && stickyDiskLoss(job),
      sharedVolume(job, others),
      split && !splitsMesh && `${split}: ${MESH_ADVICE}`,
    ].filter(Boolean);
    if (losses.length > 0) throw refuse(losses.join("; "));
    if (split && !steps.options.onlyChecks) this.#sayOnce(split);
    const isForced = stopsFirst || (steps.isUnderWay && steps.saved.StopsFirst);
    const reason = isForced ? "-stop-first" : await steps.reasonToStopFirst(steps.from, job);
    const otherWork = isBeginning && reason !== undefined && !isForced && (await otherWorkBeside(from, job));
    if (otherWork)
      throw refuse(
        `it cannot run in both clusters (${reason}), and ${otherWork}: switch those first, or add -stop-first`,
      );
    return reason;
  }

  /** Records the comparison with which a round begins. */
  async #save(histories: Histories, fields: Comparison & Pick<SwitchRecord, "Step">): Promise<void> {
    const steps = this.#steps;
    const begun = steps.isUnderWay ? steps.saved : undefined;
    await steps.record.save(steps.sides.Steppe, {
      ID: steps.name.ID,
      Namespace: steps.name.Namespace,
      ...fields,
      To: steps.to,
      Versions: { Nomad: histories.Nomad.latest?.Version ?? null, Steppe: histories.Steppe.latest?.Version ?? null },
      StopsFirst: steps.options.stopsFirst || begun?.StopsFirst === true,
      HasRun: histories[steps.from].runs || (begun?.To === steps.to && begun.HasRun),
      HasStopped: begun?.To === steps.to && begun.HasStopped,
      Replaced: begun?.To === steps.to ? begun.Replaced : "",
      Delisted: begun?.Delisted ?? [],
    });
  }

  /** False if somebody else has written the job there since it was read. */
  async #start(histories: Histories, { job, side }: Choice): Promise<boolean> {
    const steps = this.#steps;
    const to = steps.to;
    const text = histories[to].runs
      ? `updating it in ${to} to version ${(job === histories[side].latest ? histories[side].current : job)?.Version} of ${side}`
      : `starting it in ${to}`;
    steps.scope.say(text);
    const isUpdate = histories[to].runs && steps.saved.Started !== to;
    await steps.update({ Step: "starting", Started: to, ...(isUpdate && { Replaced: histories[to].fingerprint }) });
    const submission = await readSubmission(steps.sides[side], job);
    const started = await startJob(steps.sides[to], { job, submission }, histories[to].current);
    if (started === undefined) return false;
    if (droppedFieldWarnings(job, started).length > 0)
      this.#sayOnce(`it has fields that only Steppe knows, and ${to} runs it without them`);
    const { Seen, Ahead, Versions } = steps.saved;
    const isLatest = side === to ? Ahead === null : fingerprintOf(job) === Seen[side];
    await steps.update({
      Seen: { ...Seen, [to]: fingerprintOf(started) },
      Ahead: isLatest ? null : to,
      Versions: { ...Versions, [to]: started.Version },
    });
    return true;
  }

  /** Waits until the side that the job goes to can take over. False if the job was changed meanwhile. */
  async #waitUntilReady(hasCallersOnSource: boolean): Promise<boolean> {
    const steps = this.#steps;
    const [to, api] = [steps.to, steps.sides[steps.to]];
    const { timeoutMs } = steps.options;
    const history = await JobHistory.read(api, steps.name);
    const job = history.current;
    if (job === undefined || job.Stop) throw errors.stopped({ cluster: to });
    const isOwn = steps.saved.Started === to;
    if (isOwn && history.fingerprint !== steps.saved.Seen[to]) return false;
    await steps.relist(to, job);
    // A version that others have deployed may await their promotion, and what ran before it is enough.
    if (isOwn || (hasCallersOnSource && !(await isServing(api, job))))
      await waitUntilHealthy(api, job, { timeoutMs, promotes: isOwn });
    if ((await JobHistory.read(api, steps.name)).fingerprint !== steps.saved.Seen[to]) return false;
    if (isOwn) await steps.update({ Started: null });
    if (hasCallersOnSource && hasInstances(job)) await this.#waitUntilMirrored(job);
    return steps.isUnchanged();
  }

  async #waitUntilMirrored(job: Job): Promise<void> {
    const steps = this.#steps;
    const { consuls, signal } = steps.scope;
    const here = steps.sides.Steppe;
    const mirror = await readMirror(here);
    if (mirror === undefined)
      return this.#sayOnce(
        `no mirror runs, so callers in ${steps.from} find it only through a Consul that both clusters use`,
      );
    const catalogsOf = (side: Side) => ({
      nomad: steps.sides[side],
      consul: mirror.hasConsul ? consuls?.[side].with({ signal }) : undefined,
    });
    const { timeoutMs } = steps.options;
    await waitUntilMirrored(job, { here, from: catalogsOf(steps.from), to: catalogsOf(steps.to), timeoutMs });
  }

  /** Why the job must keep running on the side that it leaves. */
  async #tieToSource(job: Job): Promise<string | undefined> {
    const steps = this.#steps;
    const api = steps.sides[steps.from];
    if (!(await isStarted(api, job))) return undefined;
    const volume = await volumeServedBy(api, job);
    return volume ? `${api.name} uses CSI volume ${volume}` : otherWorkBeside(api, job);
  }

  /** Ends the switch, unless something has arrived up to the last moment. */
  async #conclude(tie: string | undefined): Promise<Outcome | undefined> {
    const steps = this.#steps;
    if (!(await steps.isUnchanged())) return undefined;
    if (tie !== undefined)
      await steps.relist(steps.from, must((await steps.histories())[steps.from].current, "it runs"));
    else if (steps.saved.HasRun && !steps.saved.HasStopped)
      steps.scope.say(
        `somebody else has stopped it in ${steps.from}: if it should not run, stop it in ${steps.to} too`,
      );
    await steps.end();
    if (tie !== undefined)
      return { type: "shared", text: `it runs in both clusters while ${tie}: then switch it again` };
    if (steps.leftBehind === undefined) return { type: "switched", text: `it runs in ${steps.to}` };
    return { type: "failed", text: `it runs in ${steps.to}, but ${steps.leftBehind}: deploy it again, to ${steps.to}` };
  }
}
