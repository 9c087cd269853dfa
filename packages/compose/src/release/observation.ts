// A version can pass its check and crash on its first requests. So the old copies of a service keep serving while its
// healthy canaries are observed, and a revert in that time interrupts nothing. A longer `min_healthy_time` was
// rejected: it would also delay every restart, drain and dependent service.
import { NS_PER_MS } from "@steppe/shared";
import { type AllocListStub, isCanary, type Job, restartsOf, type TaskGroup } from "@steppe/structs";

import { areFailing, copiesOf, hasRestartedSincePassing, isHealthy } from "./copies.js";
import { RECOVERY_MS } from "./relapses.js";
import type { Watch } from "./watch.js";

export const OBSERVATION_MS = 15_000;
/** A file with a short `monitor` asks for a quick release. */
const MONITOR_PERIODS = 3;

const observationMs = ({ Update }: TaskGroup): number =>
  Math.min(OBSERVATION_MS, (MONITOR_PERIODS * (Update?.MinHealthyTime ?? 0)) / NS_PER_MS);

/** Call it at every look. Returns whether the group has a healthy canary that must not be promoted yet. */
export function observeCanaries(watch: Watch, version: Job, group: TaskGroup): boolean {
  // A version that is never reverted has no use for the old copies.
  if (!version.ComposeRelease || version.ComposeRelease.IsPasswordChange) return false;
  const copies = copiesOf(watch.main, group.Name);
  const old = copies.filter(({ JobVersion }) => JobVersion < version.Version);
  if (old.length === 0 || areFailing(old)) return false;
  // Only a restart begins the time again. A check that fails now and then must not hold the release for ever.
  const isObserved = (canary: AllocListStub): boolean =>
    watch.lastedMs(`canary ${canary.ID} ${restartsOf(canary)}`, true) <
    (hasRestartedSincePassing(canary) ? RECOVERY_MS : observationMs(group));
  const healthy = copies.filter((copy) => copy.JobVersion === version.Version && isCanary(copy) && isHealthy(copy));
  const observed = healthy.filter(isObserved);
  if (observed.some((canary) => !hasRestartedSincePassing(canary)))
    watch.showProgress(
      `${group.Name} observed`,
      `${group.Name}: the old version keeps serving until the new one has been healthy for ${observationMs(group) / 1000} s`,
    );
  return observed.length > 0;
}
