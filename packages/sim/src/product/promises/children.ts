// When a periodic or parameterized job may get a child, and when that may start, by docs/running-jobs/batch-jobs.md.
import { jobKey, type ReadView } from "@steppe/state";
import type { Allocation, Job } from "@steppe/structs";

import { LAUNCH_TOLERANCE_MS, PERIOD_MS } from "../model/launches.js";
import type { Problem } from "../model/observations.js";
import { isLive } from "./committed-state.js";
import { type Entry, runTimeMs } from "./entry.js";

const ASKED = "only work that is due starts";

const allocationsOf = (view: ReadView, { Namespace, ID }: Job): Allocation[] =>
  view.byIndex("allocations", "byJob", jobKey(Namespace, ID));

/** The other children of the same parent. */
const otherChildren = (view: ReadView, { Namespace, ParentID, ID }: Job): Job[] =>
  ParentID === "" ? [] : view.byIndex("jobs", "byParent", jobKey(Namespace, ParentID)).filter((one) => one.ID !== ID);

const isRunning = (view: ReadView, child: Job): boolean => !child.Stop && allocationsOf(view, child).some(isLive);
const isWaiting = (view: ReadView, child: Job): boolean => !child.Stop && allocationsOf(view, child).length === 0;

export class ChildPromises {
  /** Whether an operator has asked for a periodic launch, which may overlap. A paused server can serve that late. */
  hasForcedLaunch = false;
  #forcedLaunchMs: number | undefined;

  onNewJob({ view, changes, state, known }: Entry, child: Job): Problem | undefined {
    const { ID, Namespace, ParentID, DispatchIdempotencyToken: token } = child;
    const parent = view.get("jobs", jobKey(Namespace, ParentID));
    if (!parent) return undefined;
    const broken = (rule: string, text: string): Problem => ({ rule, text: `${ID} begins ${text}`, job: ID });
    const others = otherChildren(view, child);
    const twin = token === "" ? undefined : others.find((one) => one.DispatchIdempotencyToken === token);
    if (twin) return broken(ASKED, `with the idempotency token of ${twin.ID}`);
    const isScheduled = changes.some(({ table }) => table === "periodicLaunches");
    const isForced = parent.Periodic && this.hasForcedLaunch && !isScheduled;
    if (isForced) this.#forcedLaunchMs = state.nowMs;
    else if (parent.Stop && known.has("jobs", jobKey(Namespace, ParentID))) return broken(ASKED, "after a stop");
    const offScheduleMs = Math.abs(state.nowMs - Math.round(state.nowMs / PERIOD_MS) * PERIOD_MS);
    if (isScheduled && known.isPrompt && offScheduleMs > LAUNCH_TOLERANCE_MS) return broken(ASKED, "off its schedule");
    // The leader may have decided on a scheduled launch just before the forced one.
    if (!parent.Periodic?.ProhibitOverlap || state.isRecent(this.#forcedLaunchMs)) return undefined;
    const other = others.find((one) => isRunning(view, one) || isWaiting(view, one));
    return other && broken("launches do not overlap", `while ${other.ID} is ${other.Status}`);
  }
}

/** No simulated user stops a child, and the commands for a parent stop only those that wait. */
export function wrongStop({ before, state, known }: Entry, child: Job): Problem | undefined {
  const hasBegun = allocationsOf(before, child).some(
    (one) => isLive(one) && !state.isRecent(runTimeMs(one.CreateTime)),
  );
  if (child.ParentID === "" || !hasBegun || !known.isPrompt) return undefined;
  return { rule: "a child that has left the queue finishes", text: `${child.ID} is stopped`, job: child.ID };
}

/** A child's metadata has the limit, so that it is known after its parent was purged. */
export function wrongStart({ view, before }: Entry, { Job: child }: Allocation): Problem | undefined {
  const { ID: job, ParentID, CreateIndex, Meta } = child;
  const limit = Number(Meta?.["limit"] ?? Infinity);
  const others = otherChildren(view, child);
  const running = others.filter((one) => isRunning(view, one)).length;
  const isStopped = view.get("jobs", jobKey(child.Namespace, job))?.Stop !== false;
  if (running + (isStopped ? 0 : 1) > limit)
    return { rule: "a queue keeps its limit", text: `more children of ${ParentID} run than max_running allows`, job };
  // An older child that waits for room has left the queue, and counts.
  const ahead = others.filter((one) => one.CreateIndex < CreateIndex && isWaiting(view, one)).length;
  if (allocationsOf(before, child).length > 0 || ahead < limit) return undefined;
  return { rule: "a queue keeps its order", text: `${job} starts before ${ahead} older children`, job };
}
