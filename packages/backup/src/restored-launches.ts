import { NS_PER_MS } from "@steppe/shared";
import { jobKey, type ReadView, type RowOf } from "@steppe/state";
import { hasActiveSchedule } from "@steppe/structs";

type Launch = RowOf<"periodicLaunches">;

/** A row for each job of the snapshot that has a schedule, or has had a launch. */
export function* savedLaunches(saved: ReadView): Generator<void, Launch[]> {
  const rows = [...saved.scan("periodicLaunches")];
  let count = 0;
  for (const job of saved.scan("jobs")) {
    const { Namespace, ID, CreateIndex } = job;
    if (hasActiveSchedule(job) && !saved.get("periodicLaunches", jobKey(Namespace, ID)))
      rows.push({ Namespace, ID, Launch: 0, CreateIndex, ModifyIndex: 0 });
    if (++count % 1024 === 0) yield;
  }
  return rows;
}

/**
 * The leader makes up for a missed launch, so a restore has to record those since the snapshot. `live` is undefined for
 * another cluster's snapshot. Where it is unknown whether a launch has happened, it counts as done.
 */
export function restoredLaunches(live: ReadView | undefined, saved: readonly Launch[], nowMs: number): Launch[] {
  return saved.map((row) => {
    const key = jobKey(row.Namespace, row.ID);
    const job = live?.get("jobs", key);
    if (!job || !hasActiveSchedule(job)) return { ...row, Launch: Math.floor(nowMs) * NS_PER_MS };
    return { ...row, Launch: Math.max(live?.get("periodicLaunches", key)?.Launch ?? 0, job.SubmitTime) };
  });
}
