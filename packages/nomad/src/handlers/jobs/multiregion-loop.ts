import { type LoopQueue, type LoopRun, type Pace, type Reconciler, TICK } from "@steppe/leader";
import type { ServerContext } from "@steppe/server-context";
import { NS_PER_MS, SteppeError } from "@steppe/shared";
import { changeKey, jobKey } from "@steppe/state";
import { isRolloutCoordinated, isStopChange, type Job, type MultiregionChange, regionsOf } from "@steppe/structs";

import { RegionClient } from "./multiregion-calls.js";
import { finish, readDecision } from "./multiregion-prepared.js";
import { deregisterUnchanged, purgeOwnCopy } from "./multiregion-stops.js";

const POLL_INTERVAL_MS = 1000;
/** Stops are looked for while nothing is known to be under way, so less often. */
const POLLS_PER_STOP_SEARCH = 5;
/** Longer than all calls of a request together. */
const DECISION_MS = 45_000;
const CLOCK_SKEW_MS = 60_000;

type Work = ["change" | "prepared", key: string] | ["stops", namespace: string, region: string];

/**
 * Finishes or undoes the changes of multiregion jobs that their requests have left. It reads other regions and writes
 * only its own, so it needs no caller's token. It stands beside the handlers, because it repeats their steps.
 */
export class MultiregionChangeLoop implements Reconciler {
  readonly name = "multiregion-changes";
  /** A silent region holds a run until its call times out. */
  readonly pace: Pace = { intervalMs: POLL_INTERVAL_MS, concurrency: 64 };
  readonly #context: ServerContext;
  readonly #tokenFor: (region: string) => string;
  /** When this leader has first seen each undecided row. */
  #undecidedSinceMs = new WeakMap<MultiregionChange, number>();
  #queue: LoopQueue | undefined;
  #startIndex = 0;
  #polls = 0;

  /** `tokenFor` authenticates this region to the others. */
  constructor(context: ServerContext, tokenFor: (region: string) => string) {
    this.#context = context;
    this.#tokenFor = tokenFor;
  }

  start(queue: LoopQueue): void {
    this.#queue = queue;
    this.#startIndex = this.#context.state.index;
    this.#undecidedSinceMs = new WeakMap();
  }

  async reconcile([key = TICK]: readonly string[], { signal }: LoopRun): Promise<void> {
    if (key === TICK) return this.#queueAll();
    const work = JSON.parse(key) as Work;
    try {
      if (work[0] === "stops") await this.#followStops(work[1], work[2], signal);
      else if (work[0] === "prepared") await this.#followDecision(work[1], signal);
      else await this.#advance(work[1], signal);
    } catch (error) {
      // A region that is down is no fault of this loop. The list of problems has the change that waits for it.
      if (!(error instanceof SteppeError && error.code === "regionFailed")) throw error;
    }
  }

  #queueAll(): void {
    const { state, config, regions } = this.#context;
    const add = (...work: Work): void => {
      const key = JSON.stringify(work);
      if (this.#queue?.has(key) === false) this.#queue.enqueue(key);
    };
    for (const change of state.scan("multiregionChanges")) add("change", changeKey(change));
    for (const { Job: job } of state.scan("preparedJobs")) add("prepared", jobKey(job.Namespace, job.ID));
    if (this.#polls++ % POLLS_PER_STOP_SEARCH !== 0) return;
    const others = regions.names().filter((name) => name !== config.region);
    for (const job of state.scanIndex("jobs", "multiregion"))
      for (const region of regionsOf(job)) if (others.includes(region)) add("stops", job.Namespace, region);
  }

  #client(namespace: string): RegionClient {
    return new RegionClient(this.#context, namespace, this.#tokenFor);
  }

  async #followDecision(key: string, signal: AbortSignal): Promise<void> {
    const prepared = this.#context.state.get("preparedJobs", key);
    if (!prepared) return;
    const isCommitted = await readDecision(this.#client(prepared.Job.Namespace), prepared);
    if (isCommitted !== undefined && !signal.aborted) await finish(this.#context, prepared, isCommitted);
  }

  async #followStops(namespace: string, region: string, signal: AbortSignal): Promise<void> {
    const { state, config, acl } = this.#context;
    const before = state.index;
    // The region that has recorded a stop reports it if this region cannot read it.
    const rows = await this.#client(namespace)
      .changes(region)
      .catch(() => undefined);
    if (!rows) return;
    for (const stop of rows.Changes.filter(isStopChange)) {
      // A registration supersedes a stop. It may be under way there, or have passed here during the call.
      if (signal.aborted || state.tableIndex("preparedJobs") > before) return;
      if (rows.Prepared.some(({ JobID }) => JobID === stop.JobID)) continue;
      if (!stop.Regions.includes(config.region) || (acl.enabled && !stop.IsCallerGlobal)) continue;
      const job = state.get("jobs", jobKey(namespace, stop.JobID));
      if (job && awaitsStop(job, stop, region))
        await deregisterUnchanged(this.#context, job, stop.Status === "purging");
    }
  }

  /** Takes the next step of an intention of this region. */
  async #advance(key: string, signal: AbortSignal): Promise<void> {
    const { state, propose, regions } = this.#context;
    const change = state.get("multiregionChanges", key);
    if (!change) return;
    if (change.Status === "preparing") return this.#decide(change, signal);
    const known = change.Regions.filter((region) => regions.names().includes(region));
    const results = await Promise.allSettled(known.map((region) => this.#hasFollowed(region, change)));
    const Regions = known.filter((_, at) => results[at]?.status !== "fulfilled" || !results[at].value);
    if (signal.aborted || state.get("multiregionChanges", key) !== change) return;
    if (Regions.length === 0) await purgeOwnCopy(this.#context, change);
    if (Regions.length < change.Regions.length)
      await propose("multiregionUpdate", { change, fields: Regions.length > 0 ? { Regions } : null });
    for (const result of results) if (result.status === "rejected") throw result.reason;
  }

  /** Decides a registration whose request has ended without a decision. */
  async #decide(change: MultiregionChange, signal: AbortSignal): Promise<void> {
    const { clock, propose, regions } = this.#context;
    const { DecidingRegion, Namespace, JobID, Hash } = change;
    const sinceMs = this.#undecidedSinceMs.get(change) ?? clock.monotonicMs();
    this.#undecidedSinceMs.set(change, sinceMs);
    // The request of an earlier leader cannot commit any more, but its call to a deciding region can still arrive.
    const isOrphan = change.ModifyIndex <= this.#startIndex && DecidingRegion === "";
    if (!isOrphan && clock.monotonicMs() - sinceMs < DECISION_MS) return;
    const isKnown = regions.names().includes(DecidingRegion);
    const job = isKnown ? await this.#client(Namespace).job(DecidingRegion, JobID) : undefined;
    const fields = job?.Multiregion?.Hash === Hash && !job.Stop ? { Status: "committed" } : null;
    if (!signal.aborted) await propose("multiregionUpdate", { change, fields });
  }

  async #hasFollowed(region: string, change: MultiregionChange): Promise<boolean> {
    const client = this.#client(change.Namespace);
    const [prepared] = (await client.changes(region, change.JobID))?.Prepared ?? [];
    if (!isStopChange(change)) return prepared?.ChangeID !== change.ID;
    // A prepared copy can still start the job.
    if (prepared) return false;
    const job = await client.job(region, change.JobID);
    return !job || !awaitsStop(job, change, this.#context.config.region);
  }
}

/** Whether a stop that `region` has recorded applies to another region's copy, and has not reached it yet. */
function awaitsStop(job: Job, stop: MultiregionChange, region: string): boolean {
  // A restored snapshot can bring back a stop that a registration has superseded long ago.
  const isNewer =
    isRolloutCoordinated(job) && !job.Stop && job.SubmitTime > stop.CreateTime + CLOCK_SKEW_MS * NS_PER_MS;
  return !isNewer && regionsOf(job).includes(region) && (stop.Status === "purging" || !job.Stop);
}
