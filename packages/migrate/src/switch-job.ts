// The switch of one job. Each round reads both clusters, and takes the steps that are still missing, so a switch that
// continues, one that turns back and one that starts anew run the same code. A change by somebody else ends the round.
import { errorMessage, must, pause, systemClock } from "@steppe/shared";
import { droppedFieldWarnings, isHeld, type Job } from "@steppe/structs";

import { type ClusterApi, keyOf, type NamespacedId, otherSide, type Side, type Sides } from "./clusters.js";
import { claimedVolumes, volumeServedBy } from "./csi.js";
import { errors } from "./errors.js";
import { copyJob, copyVariablesOf, readCopy, requireNoObstacle } from "./job-copy.js";
import { fingerprintOf, JobHistory } from "./job-history.js";
import { delist, hasInstances, relist, waitUntilMirrored } from "./job-instances.js";
import {
  isLive,
  isServing,
  isStarted,
  listAllocations,
  placesNothing,
  requirePlacement,
  startJob,
  stopJob,
  waitFor,
  waitUntilHealthy,
  waitUntilStopped,
} from "./job-runs.js";
import { readMirror } from "./mirror.js";
import { readSubmission } from "./nomad-objects.js";
import type { NomadFeatures } from "./nomad-version.js";
import {
  isInMesh,
  listMeshJobs,
  meshSplit,
  otherWorkBeside,
  reasonToStopFirst,
  stickyDiskLoss,
  unreleased,
} from "./switch-checks.js";
import { type Comparison, isUnfinished, type LockedRecord, type SwitchRecord } from "./switch-record.js";
import {
  baseline,
  type Choice,
  chooseVersion,
  type Decisions,
  hasChanged,
  type Histories,
  VERSION_ADVICE,
  versionToRestore,
  withoutRollback,
} from "./version-choice.js";

/** How long the undoing waits for a cluster or a step, however short `-timeout` is. */
const UNDO_TIMEOUT_MS = 600_000;
/** How long a switch that has not begun waits for a deployment to end by itself. */
const DEPLOYMENT_WAIT_MS = 20_000;
/** A job that others change more often than this during one switch is left where it was. */
const ROUNDS_MAX = 20;

export interface JobSwitchOptions {
  readonly to: Side;
  readonly decisions: Decisions;
  readonly stopsFirst: boolean;
  readonly discardsDisks: boolean;
  readonly splitsMesh: boolean;
  readonly drainMs: number;
  readonly timeoutMs: number;
}

export interface JobSwitchScope {
  readonly sides: Sides;
  /** The APIs of Consul, if the old one was named. */
  readonly consuls: Sides | undefined;
  readonly nomadHas: NomadFeatures;
  /** Aborts at Ctrl-C, and when the lock is lost. */
  readonly signal: AbortSignal;
  readonly say: (text: string) => void;
}

/** `refused`: nothing was changed. `failed`: the switch had begun. `shared`: the job must run on both sides for now. */
export interface Outcome {
  readonly type: "switched" | "shared" | "refused" | "failed";
  readonly text: string;
}

const refuse = (reason: string): Error => errors.invalid({ reason });

export class JobSwitch {
  readonly #name: NamespacedId;
  readonly #record: LockedRecord;
  readonly #scope: JobSwitchScope;
  readonly #to: Side;
  readonly #from: Side;
  #options: JobSwitchOptions;
  #sides: Sides;
  /** What is said once, however many rounds there are. */
  readonly #said = new Set<string>();
  /** A change that the switch has not carried. */
  #leftBehind: string | undefined;

  constructor(name: NamespacedId, record: LockedRecord, scope: JobSwitchScope, options: JobSwitchOptions) {
    this.#name = { ID: name.ID, Namespace: name.Namespace };
    this.#record = record;
    this.#scope = scope;
    this.#options = options;
    this.#to = options.to;
    this.#from = otherSide(options.to);
    const { sides, signal } = scope;
    this.#sides = { Nomad: sides.Nomad.with({ signal }), Steppe: sides.Steppe.with({ signal }) };
  }

  /** @throws only if the signal has aborted */
  async run(): Promise<Outcome> {
    const { signal, say } = this.#scope;
    const earlier = this.#record.value;
    if (isUnfinished(earlier))
      say(
        `${earlier.To === this.#to ? "continuing" : "undoing"} the unfinished switch to ${earlier.To} (${earlier.Step})`,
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
      if (!this.#isUnderWay) return { type: "refused", text: reason };
      if (this.#saved.To !== this.#to)
        return { type: "refused", text: `${reason}. Its switch to ${this.#from} is still unfinished` };
      const state = await this.#undo().catch((cause: unknown) => {
        signal.throwIfAborted();
        return `Undoing the switch failed too: ${errorMessage(cause)}: switch it again to continue, or the other way to undo`;
      });
      return { type: "failed", text: `${reason}. ${state}` };
    }
  }

  get #isUnderWay(): boolean {
    return isUnfinished(this.#record.value);
  }

  get #saved(): SwitchRecord {
    return must(this.#record.value, "the switch has begun");
  }

  /** Undefined if somebody has changed the job meanwhile, so that another round must follow. */
  async #round(): Promise<Outcome | undefined> {
    const [to, from] = [this.#to, this.#from];
    const { histories, known } = await this.#read();
    const choice = await this.#choose(histories, known);
    if (choice === undefined) return undefined;
    const { job, needsStart } = choice;
    if (!this.#isUnderWay && !needsStart && !histories[from].runs) {
      if (choice.comparison.Seen[from] !== known.Seen[from])
        await this.#save(histories, { ...choice.comparison, Step: "done" });
      return { type: "switched", text: `it runs in ${to} already` };
    }
    const reason = await this.#check(histories, choice);
    await this.#save(histories, { ...choice.comparison, Step: "starting" });
    if (reason !== undefined) {
      if (histories[from].runs) this.#scope.say(`stopping it in ${from} first (${reason})`);
      if (!(await this.#stop(from, job, true))) return undefined;
    }
    if (needsStart && !(await this.#start(histories, choice))) return undefined;
    if (!(await this.#waitUntilReady(histories[from].runs && reason === undefined))) return undefined;
    const tie = await this.#tieToSource(job);
    if (tie === undefined && reason === undefined) {
      if (await isStarted(this.#sides[from], job)) {
        this.#scope.say(`it is healthy; stopping it in ${from}`);
        if (!(await this.#drain(from, job))) return undefined;
      }
      if (!(await this.#stop(from, job, false))) return undefined;
    }
    return this.#conclude(tie);
  }

  #sayOnce(text: string): void {
    if (!this.#said.has(text)) this.#scope.say(text);
    this.#said.add(text);
  }

  async #histories(): Promise<Histories> {
    const read = (side: Side): Promise<JobHistory> => JobHistory.read(this.#sides[side], this.#name);
    return { Nomad: await read("Nomad"), Steppe: await read("Steppe") };
  }

  /** Reads both sides. A copy that nobody has touched is brought up to date first, so that it has the whole history. */
  async #read(): Promise<{ histories: Histories; known: Comparison }> {
    const sides = this.#sides;
    const copy = await readCopy(sides, this.#name);
    let histories = await this.#histories();
    const { Nomad, Steppe } = histories;
    if (!Nomad.latest && !Steppe.latest) throw refuse("neither cluster has this job: check its ID and -namespace");
    if (copy === undefined) throw refuse("it was not copied: `steppe migrate` copies it, or says why not");
    const latest = must(histories[this.#from].latest ?? histories[this.#to].latest, "one side has the job");
    if (/batch/.test(latest.Type) && !placesNothing(latest))
      throw refuse(`a batch job would run a second time: let it finish in ${this.#from}`);
    // Without a record, a switch of an earlier release may have been interrupted.
    const mayBeMeant = this.#to === "Steppe" ? Steppe.current && isHeld(Steppe.current) : copy.ChangedHere;
    if (!Nomad.runs && !Steppe.runs && !this.#isUnderWay && !mayBeMeant)
      throw refuse("it is stopped in both clusters: `steppe job start` starts it here");
    if (!copy.ChangedHere && Nomad.runs && this.#to === "Steppe") {
      await copyJob(sides, Nomad.versions, false);
      histories = { Nomad, Steppe: await JobHistory.read(sides.Steppe, this.#name) };
    }
    const isIntact = !copy.ChangedHere && !histories.Steppe.runs;
    return { histories, known: baseline(histories, this.#record.value, isIntact) };
  }

  /** Undefined after it has waited for a deployment that needs no decision. */
  async #choose(histories: Histories, known: Comparison): Promise<Choice | undefined> {
    const { decisions, timeoutMs } = this.#options;
    const choice = await chooseVersion(histories, known, { to: this.#to, isUnderWay: this.#isUnderWay, decisions });
    const { objection, side } = choice;
    this.#leftBehind ??= choice.leftBehind;
    if (objection === undefined) return choice;
    if (!objection.mayPass) throw refuse(`${objection.text}: ${VERSION_ADVICE}`);
    if (!this.#isUnderWay) await requirePlacement(this.#sides[this.#to], choice.job);
    this.#sayOnce(`waiting for the deployment of version ${choice.job.Version} in ${side}`);
    await waitFor(this.#isUnderWay ? timeoutMs : Math.min(timeoutMs, DEPLOYMENT_WAIT_MS), async () => {
      const current = await (await JobHistory.read(this.#sides[side], this.#name)).objection();
      return current?.mayPass ? `${current.text}: ${VERSION_ADVICE}` : undefined;
    });
    return undefined;
  }

  /** Resolves with the reason to stop the job before it is started. @throws if the switch must not go on */
  async #check(histories: Histories, { job, needsStart }: Choice): Promise<string | undefined> {
    const [from, to] = [this.#sides[this.#from], this.#sides[this.#to]];
    const { stopsFirst, discardsDisks, splitsMesh } = this.#options;
    const isBeginning = !this.#isUnderWay && histories[this.#from].runs;
    if (needsStart) await requirePlacement(to, job);
    if (needsStart && this.#to === "Steppe" && !histories.Steppe.runs) await requireNoObstacle(this.#sides, job);
    const [shared] = (await claimedVolumes(from, job)).others;
    if (shared) throw refuse(`another job in ${from.name} uses its CSI volume ${shared}: stop that job first`);
    const losses = [
      isBeginning && !discardsDisks && stickyDiskLoss(job),
      isBeginning && !splitsMesh && isInMesh(job) && meshSplit(job, await listMeshJobs(from)),
    ].filter(Boolean);
    if (losses.length > 0) throw refuse(losses.join("; "));
    const isForced = stopsFirst || (this.#isUnderWay && this.#saved.StopsFirst);
    const reason = isForced ? "-stop-first" : await this.#reasonToStopFirst(this.#from, job);
    const otherWork = isBeginning && reason !== undefined && !isForced && (await otherWorkBeside(from, job));
    if (otherWork)
      throw refuse(
        `it cannot run in both clusters (${reason}), and ${otherWork}: switch those first, or add -stop-first`,
      );
    if (needsStart && this.#to === "Steppe" && this.#scope.nomadHas("variable"))
      for (const loss of await copyVariablesOf(this.#sides, job)) this.#sayOnce(loss);
    return reason;
  }

  #reasonToStopFirst(side: Side, job: Job): Promise<string | undefined> {
    const has = side === "Nomad" ? this.#scope.nomadHas : () => true;
    return reasonToStopFirst(job, { from: this.#sides[side], to: this.#sides[otherSide(side)], has });
  }

  /** Records the comparison with which a round begins. */
  async #save(histories: Histories, fields: Comparison & Pick<SwitchRecord, "Step">): Promise<void> {
    const begun = this.#isUnderWay ? this.#saved : undefined;
    await this.#record.save(this.#sides.Steppe, {
      ...this.#name,
      ...fields,
      To: this.#to,
      Versions: { Nomad: histories.Nomad.latest?.Version ?? null, Steppe: histories.Steppe.latest?.Version ?? null },
      StopsFirst: this.#options.stopsFirst || begun?.StopsFirst === true,
      HasRun: histories[this.#from].runs || (begun?.To === this.#to && begun.HasRun),
      HasStopped: begun?.To === this.#to && begun.HasStopped,
      Delisted: begun?.Delisted ?? [],
    });
  }

  #update(fields: Partial<SwitchRecord>): Promise<void> {
    return this.#record.save(this.#sides.Steppe, { ...this.#saved, ...fields });
  }

  /** False if somebody else has written the job there since it was read. */
  async #start(histories: Histories, { job, side }: Choice): Promise<boolean> {
    const to = this.#to;
    const text = histories[to].runs
      ? `updating it in ${to} to version ${job.Version} of ${side}`
      : `starting it in ${to}`;
    this.#scope.say(text);
    await this.#update({ Step: "starting", Started: to });
    const submission = await readSubmission(this.#sides[side], job);
    const started = await startJob(this.#sides[to], { job, submission }, histories[to].current);
    if (started === undefined) return false;
    if (droppedFieldWarnings(job, started).length > 0)
      this.#sayOnce(`it has fields that only Steppe knows, and ${to} runs it without them`);
    const { Seen, Ahead, Versions } = this.#saved;
    const isLatest = side === to ? Ahead === null : fingerprintOf(job) === Seen[side];
    await this.#update({
      Seen: { ...Seen, [to]: fingerprintOf(started) },
      Ahead: isLatest ? null : to,
      Versions: { ...Versions, [to]: started.Version },
    });
    return true;
  }

  /** Whether neither side has a version that the record has not seen. */
  async #isUnchanged(): Promise<boolean> {
    const histories = await this.#histories();
    const isKnown = (side: Side): boolean =>
      !hasChanged(histories, this.#saved, side) || (!histories[side].runs && this.#leftBehind !== undefined);
    return isKnown(this.#from) && isKnown(this.#to);
  }

  /** Waits until the side that the job goes to can take over. False if the job was changed meanwhile. */
  async #waitUntilReady(hasCallersOnSource: boolean): Promise<boolean> {
    const [to, api] = [this.#to, this.#sides[this.#to]];
    const { timeoutMs } = this.#options;
    const history = await JobHistory.read(api, this.#name);
    const job = history.current;
    if (job === undefined || job.Stop) throw refuse(`somebody has stopped it in ${to}`);
    const isOwn = this.#saved.Started === to;
    if (isOwn && history.fingerprint !== this.#saved.Seen[to]) return false;
    await this.#relist(to, job);
    // A version that others have deployed may await their promotion, and what ran before it is enough.
    if (isOwn || (hasCallersOnSource && !(await isServing(api, job))))
      await waitUntilHealthy(api, job, { timeoutMs, promotes: isOwn });
    if ((await JobHistory.read(api, this.#name)).fingerprint !== this.#saved.Seen[to]) return false;
    if (isOwn) await this.#update({ Started: null });
    if (hasCallersOnSource && hasInstances(job)) await this.#waitUntilMirrored(job);
    return this.#isUnchanged();
  }

  async #relist(side: Side, job: Job): Promise<void> {
    const { Delisted } = this.#saved;
    if (!Delisted.includes(side)) return;
    this.#scope.say(`restarting the allocations that were removed from the catalog of ${side}`);
    await relist(this.#sides[side], job, this.#options.timeoutMs);
    await this.#update({ Delisted: Delisted.filter((one) => one !== side) });
  }

  async #waitUntilMirrored(job: Job): Promise<void> {
    const { consuls, signal } = this.#scope;
    const here = this.#sides.Steppe;
    const mirror = await readMirror(here);
    if (mirror === undefined)
      return this.#sayOnce(
        `no mirror runs, so callers in ${this.#from} find it only through a Consul that both clusters use`,
      );
    const catalogsOf = (side: Side) => ({
      nomad: this.#sides[side],
      consul: mirror.hasConsul ? consuls?.[side].with({ signal }) : undefined,
    });
    const { timeoutMs } = this.#options;
    await waitUntilMirrored(job, { here, from: catalogsOf(this.#from), to: catalogsOf(this.#to), timeoutMs });
  }

  /** Why the job must keep running on the side that it leaves. */
  async #tieToSource(job: Job): Promise<string | undefined> {
    const api = this.#sides[this.#from];
    if (!(await isStarted(api, job))) return undefined;
    const volume = await volumeServedBy(api, job);
    return volume ? `${api.name} uses CSI volume ${volume}` : otherWorkBeside(api, job);
  }

  /** Gives callers that have just looked up an instance time to finish. False if the job was changed meanwhile. */
  async #drain(side: Side, job: Job): Promise<boolean> {
    if (!hasInstances(job)) return true;
    const { Step, Delisted } = this.#saved;
    await this.#update({ Step: Step === "undoing" ? Step : "draining", Delisted: [...new Set([...Delisted, side])] });
    await delist(this.#sides[side], job);
    await pause(systemClock, this.#options.drainMs, this.#scope.signal);
    return Step === "undoing" || this.#isUnchanged();
  }

  /** With `isExclusive` it waits until nothing of the job can overlap with the other side. False if it runs again. */
  async #stop(side: Side, job: Job, isExclusive: boolean): Promise<boolean> {
    const api = this.#sides[side];
    const { timeoutMs } = this.#options;
    if (await isStarted(api, job)) {
      await this.#update(side === this.#from ? { Step: "stopping", HasStopped: true } : {});
      await stopJob(api, job);
    }
    await waitUntilStopped(api, job, timeoutMs);
    if (isExclusive) await this.#waitUntilReleased(side, job);
    return !(await isStarted(api, job));
  }

  async #waitUntilReleased(side: Side, job: Job): Promise<void> {
    const [api, other] = [this.#sides[side], this.#sides[otherSide(side)]];
    const mayOverlap =
      job.Periodic?.ProhibitOverlap === false && !(await this.#reasonToStopFirst(side, { ...job, Periodic: null }));
    await waitFor(this.#options.timeoutMs, async () => {
      const pending = await unreleased(api, other, job, mayOverlap);
      return pending && !(await isStarted(api, job)) ? pending : undefined;
    });
  }

  /** Ends the switch, unless something has arrived up to the last moment. */
  async #conclude(tie: string | undefined): Promise<Outcome | undefined> {
    if (!(await this.#isUnchanged())) return undefined;
    if (tie !== undefined)
      await this.#relist(this.#from, must((await this.#histories())[this.#from].current, "it runs"));
    else if (this.#saved.HasRun && !this.#saved.HasStopped)
      this.#scope.say(
        `somebody else has stopped it in ${this.#from}: if it should not run, stop it in ${this.#to} too`,
      );
    await this.#end();
    if (tie !== undefined)
      return { type: "shared", text: `it runs in both clusters while ${tie}: then switch it again` };
    if (this.#leftBehind === undefined) return { type: "switched", text: `it runs in ${this.#to}` };
    return { type: "failed", text: `it runs in ${this.#to}, but ${this.#leftBehind}: deploy it again, to ${this.#to}` };
  }

  /** A job that is back in Nomad is held in Steppe again, unless that would delete versions that only Steppe has. */
  async #end(): Promise<void> {
    const histories = await this.#histories();
    const { Nomad, Steppe } = histories;
    const record = this.#saved;
    const isCopy = !record.HasOwnVersions && !hasChanged(histories, record, "Steppe");
    if (Nomad.runs && !Steppe.runs && (isCopy || (Steppe.current && isHeld(Steppe.current)))) {
      await copyJob(this.#sides, Nomad.versions, true);
      await this.#record.save(this.#sides.Steppe, undefined);
    } else await this.#update({ Step: "done", Chosen: "", Started: null, Delisted: [] });
  }

  /** Leaves the job on one side after a failure, and says on which. */
  async #undo(): Promise<string> {
    const [to, from] = [this.#to, this.#from];
    const patient = (api: ClusterApi): ClusterApi => api.with({ patienceMs: UNDO_TIMEOUT_MS });
    this.#sides = { Nomad: patient(this.#sides.Nomad), Steppe: patient(this.#sides.Steppe) };
    this.#options = { ...this.#options, timeoutMs: Math.max(this.#options.timeoutMs, UNDO_TIMEOUT_MS) };
    const histories = await this.#histories();
    const target = histories[to].runs ? histories[to].current : undefined;
    // Once the job is stopped on the side that it leaves, instances that serve on the other are the better choice.
    if (!histories[from].runs && target && (!this.#saved.HasStopped || (await isServing(this.#sides[to], target)))) {
      await this.#update(withoutRollback(histories, this.#saved));
      await this.#end();
      return `It is left running in ${to}`;
    }
    this.#scope.say("undoing the switch");
    await this.#update({ Step: "undoing" });
    const job = must(histories[from].latest ?? histories[to].latest, "one side has the job");
    const isExclusive = this.#saved.StopsFirst || (await this.#reasonToStopFirst(to, job)) !== undefined;
    if (histories[from].runs) await this.#relist(from, job);
    else if (!isExclusive) await this.#restore();
    if (target && !isExclusive) await this.#drain(to, target);
    await this.#stop(to, job, isExclusive);
    await this.#update(withoutRollback(await this.#histories(), this.#saved));
    await this.#restore();
    await this.#end();
    return `It is left running in ${from}`;
  }

  /** Starts the job again on the side that it was to leave, unless it runs there. */
  async #restore(): Promise<void> {
    const [from, api] = [this.#from, this.#sides[this.#from]];
    for (let histories = await this.#histories(); !histories[from].runs; histories = await this.#histories()) {
      const own = await versionToRestore(histories, this.#saved, from);
      const job = own ?? must(histories[this.#to].latest, "one side has the job");
      const started = await startJob(
        api,
        { job, submission: own && (await readSubmission(api, own)) },
        histories[from].current,
      );
      if (started === undefined) continue;
      const { Seen, Ahead } = this.#saved;
      const fingerprint = fingerprintOf(started);
      await this.#update({ Seen: { ...Seen, [from]: fingerprint }, Ahead: fingerprint === Seen[from] ? Ahead : from });
      if (placesNothing(started) || started.TaskGroups.every(({ Count }) => Count === 0)) return;
      await waitFor(this.#options.timeoutMs, async () =>
        (await listAllocations(api, started)).some(isLive) ? undefined : `${keyOf(started)} is not placed in ${from}`,
      );
    }
  }
}
