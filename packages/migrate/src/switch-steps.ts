// The steps that a switch and its undoing share. Each is recorded before it is taken, and can be repeated.
import { must, pause, systemClock } from "@steppe/shared";
import { isHeld, type Job } from "@steppe/structs";

import { type ClusterApi, type NamespacedId, otherSide, type Side, SIDES, type Sides } from "./clusters.js";
import { copyJob } from "./job-copy.js";
import { JobHistory } from "./job-history.js";
import { delist, hasInstances, relist } from "./job-instances.js";
import { isStarted, stopJob, waitFor, waitUntilStopped } from "./job-runs.js";
import type { NomadFeatures } from "./nomad-version.js";
import { reasonToStopFirst, unreleased } from "./switch-checks.js";
import { isUnfinished, type LockedRecord, type SwitchRecord } from "./switch-record.js";
import { type Decisions, hasChanged, type Histories } from "./version-choice.js";

export interface JobSwitchOptions {
  readonly to: Side;
  readonly decisions: Decisions;
  readonly stopsFirst: boolean;
  readonly discardsDisks: boolean;
  readonly splitsMesh: boolean;
  /** Only find out whether the switch would be refused. */
  readonly onlyChecks?: boolean;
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

export class SwitchSteps {
  readonly to: Side;
  readonly from: Side;
  readonly sides: Sides;
  /** A change that the switch has not carried. */
  leftBehind: string | undefined;

  constructor(
    readonly name: NamespacedId,
    readonly record: LockedRecord,
    readonly scope: JobSwitchScope,
    readonly options: JobSwitchOptions,
  ) {
    this.to = options.to;
    this.from = otherSide(options.to);
    const { sides, signal } = scope;
    this.sides = { Nomad: sides.Nomad.with({ signal }), Steppe: sides.Steppe.with({ signal }) };
  }

  /** The same steps, which wait at least so long for a cluster to answer and for a job to stop or start. */
  withPatience(patienceMs: number): SwitchSteps {
    const patient = (api: ClusterApi): ClusterApi => api.with({ patienceMs });
    const sides = { Nomad: patient(this.sides.Nomad), Steppe: patient(this.sides.Steppe) };
    const timeoutMs = Math.max(this.options.timeoutMs, patienceMs);
    return new SwitchSteps(this.name, this.record, { ...this.scope, sides }, { ...this.options, timeoutMs });
  }

  get isUnderWay(): boolean {
    return isUnfinished(this.record.value);
  }

  get saved(): SwitchRecord {
    return must(this.record.value, "the switch has begun");
  }

  async histories(): Promise<Histories> {
    const read = (side: Side): Promise<JobHistory> => JobHistory.read(this.sides[side], this.name);
    return { Nomad: await read("Nomad"), Steppe: await read("Steppe") };
  }

  update(fields: Partial<SwitchRecord>): Promise<void> {
    return this.record.save(this.sides.Steppe, { ...this.saved, ...fields });
  }

  /** Whether neither side has a version that the record has not seen. */
  async isUnchanged(): Promise<boolean> {
    const histories = await this.histories();
    const isKnown = (side: Side): boolean =>
      !hasChanged(histories, this.saved, side) || (!histories[side].runs && this.leftBehind !== undefined);
    return isKnown(this.from) && isKnown(this.to);
  }

  reasonToStopFirst(side: Side, job: Job): Promise<string | undefined> {
    const has = side === "Nomad" ? this.scope.nomadHas : () => true;
    return reasonToStopFirst(job, { from: this.sides[side], to: this.sides[otherSide(side)], has });
  }

  async relist(side: Side, job: Job): Promise<void> {
    const { Delisted } = this.saved;
    if (!Delisted.includes(side)) return;
    this.scope.say(`restarting the allocations that were removed from the catalog of ${side}`);
    await relist(this.sides[side], job, this.options.timeoutMs);
    await this.update({ Delisted: Delisted.filter((one) => one !== side) });
  }

  /** Gives callers that have just looked up an instance time to finish. False if the job was changed meanwhile. */
  async drain(side: Side, job: Job): Promise<boolean> {
    if (!hasInstances(job)) return true;
    const { Step, Delisted } = this.saved;
    await this.update({ Step: Step === "undoing" ? Step : "draining", Delisted: [...new Set([...Delisted, side])] });
    await delist(this.sides[side], job);
    await pause(systemClock, this.options.drainMs, this.scope.signal);
    return Step === "undoing" || this.isUnchanged();
  }

  /** With `isExclusive` it waits until nothing of the job can overlap with the other side. False if it runs again. */
  async stop(side: Side, job: Job, isExclusive: boolean): Promise<boolean> {
    const api = this.sides[side];
    const { timeoutMs } = this.options;
    if (await isStarted(api, job)) {
      await this.update(side === this.from ? { Step: "stopping", HasStopped: true } : {});
      await stopJob(api, job);
    }
    await waitUntilStopped(api, job, timeoutMs);
    if (isExclusive) await this.#waitUntilReleased(side, job);
    return !(await isStarted(api, job));
  }

  async #waitUntilReleased(side: Side, job: Job): Promise<void> {
    const [api, other] = [this.sides[side], this.sides[otherSide(side)]];
    const mayOverlap =
      job.Periodic?.ProhibitOverlap === false && !(await this.reasonToStopFirst(side, { ...job, Periodic: null }));
    await waitFor(this.options.timeoutMs, async () => {
      const pending = await unreleased(api, other, job, mayOverlap);
      return pending && !(await isStarted(api, job)) ? pending : undefined;
    });
  }

  /** A job that is back in Nomad is held in Steppe again, unless that would delete versions that only Steppe has. */
  async end(): Promise<void> {
    const histories = await this.histories();
    const { Nomad, Steppe } = histories;
    const record = this.saved;
    const isCopy = !record.HasOwnVersions && !hasChanged(histories, record, "Steppe");
    if (Nomad.runs && !Steppe.runs && (isCopy || (Steppe.current && isHeld(Steppe.current)))) {
      await copyJob(this.sides, Nomad.versions, true);
      await this.record.save(this.sides.Steppe, undefined);
    } else {
      const Idle = SIDES.find((side) => !histories[side].runs) ?? null;
      await this.update({ Step: "done", Chosen: "", Started: null, Replaced: "", Delisted: [], Idle });
    }
  }
}
