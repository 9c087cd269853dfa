// The servers promote all canaries of a deployment together. A service that was down before the release, and that the
// release leaves as it is, would so keep the others from their promotion until the deadline stopped their canaries.
import { deploymentActive, type Job } from "@steppe/structs";

import { deploymentOf } from "./copies.js";
import type { Step } from "./model.js";
import { unpromotedGroups } from "./observation.js";
import type { Watch } from "./watch.js";

/** Promotes those of the `judged` groups whose canaries wait only for a group that does not count. */
export function earlyPromotion(watch: Watch, version: Job, judged: readonly string[]): Step | undefined {
  const { main } = watch;
  const deployment = deploymentOf(main, version);
  if (!deployment || !deploymentActive(deployment)) return undefined;
  const { ready, late } = unpromotedGroups(main, version);
  // A version that is never reverted has no use for the old copies.
  const mustWait = !version.ComposeRelease?.IsPasswordChange && late.some((name) => judged.includes(name));
  const groups = ready.filter((name) => judged.includes(name));
  return late.length === 0 || mustWait ? undefined : promotionOf(watch, deployment.ID, groups);
}

/** Promotes those of the groups for which the servers have not yet answered this run's request. */
export function promotionOf({ own }: Watch, deploymentID: string, wanted: readonly string[]): Step | undefined {
  const answered = (own.answered ?? []).flatMap((step) =>
    step.kind === "promote" && step.deploymentID === deploymentID ? step.groups : [],
  );
  const groups = wanted.filter((name) => !answered.includes(name));
  return groups.length > 0 ? { kind: "promote", deploymentID, groups } : undefined;
}
