// A version can pass its check and crash on its first requests. So once all canaries of a release are healthy, they get
// the requests, and the old copies keep running for a while: they take over after a crash, and a revert finds them.
// A longer `min_healthy_time` was rejected: it would delay every restart and drain, and try no request.
import { NS_PER_MS } from "@steppe/shared";
import { type AllocListStub, isCanary, type Job, restartsOf, type TaskGroup } from "@steppe/structs";

import { areFailing, copiesOf, deploymentOf, hasRestartedSincePassing, isHealthy } from "./copies.js";
import type { ObservedJob } from "./model.js";
import { RECOVERY_MS } from "./relapses.js";
import type { Watch } from "./watch.js";

export const OBSERVATION_MS = 15_000;
/** A file with a short `monitor` asks for a quick release. */
const MONITOR_PERIODS = 3;

const observationMs = ({ Update }: TaskGroup): number =>
  Math.min(OBSERVATION_MS, (MONITOR_PERIODS * (Update?.MinHealthyTime ?? 0)) / NS_PER_MS);

const healthyCanaries = (main: ObservedJob, version: Job, group: string): AllocListStub[] =>
  copiesOf(main, group).filter(
    (copy) =>
      copy.JobVersion === version.Version && isCanary(copy) && copy.DeploymentStatus?.Healthy && isHealthy(copy),
  );

/** The groups that await their promotion, by whether all of their canaries are healthy. */
export function unpromotedGroups(main: ObservedJob, version: Job): Record<"ready" | "late", string[]> {
  const groups: Record<"ready" | "late", string[]> = { ready: [], late: [] };
  for (const [name, { DesiredCanaries, Promoted }] of Object.entries(deploymentOf(main, version)?.TaskGroups ?? {}))
    if (DesiredCanaries > 0 && !Promoted)
      groups[healthyCanaries(main, version, name).length < DesiredCanaries ? "late" : "ready"].push(name);
  return groups;
}

/** Call it at every look. Returns whether all canaries of the `judged` groups are healthy, and still observed. */
export function observeCanaries(watch: Watch, version: Job, judged: readonly TaskGroup[]): boolean {
  // A version that is never reverted has no use for the old copies.
  if (!version.ComposeRelease || version.ComposeRelease.IsPasswordChange) return false;
  const { ready, late } = unpromotedGroups(watch.main, version);
  if (judged.some(({ Name }) => late.includes(Name))) return false;
  return judged.filter((group) => ready.includes(group.Name) && observeGroup(watch, version, group)).length > 0;
}

function observeGroup(watch: Watch, version: Job, group: TaskGroup): boolean {
  const { Name } = group;
  const old = copiesOf(watch.main, Name).filter(({ JobVersion }) => JobVersion < version.Version);
  if (old.length === 0 || areFailing(old)) return false;
  // Only a restart begins the time again. A check that fails now and then must not hold the release for ever.
  const observed = healthyCanaries(watch.main, version, Name).filter(
    (canary) =>
      watch.lastedMs(`canary ${canary.ID} ${restartsOf(canary)}`, true) <
      (hasRestartedSincePassing(canary) ? RECOVERY_MS : observationMs(group)),
  );
  const text = `${Name}: the new version serves, and the old one stays for ${observationMs(group) / 1000} s in case it fails`;
  if (observed.length > 0) watch.showProgress(`${Name} observed`, text);
  return observed.length > 0;
}
