// The servers promote all canaries of a deployment together. A service that was down before the release, and that the
// release leaves as it is, would so keep the others from their promotion until the deadline stopped their canaries.
import { deploymentActive, type Job } from "@steppe/structs";

import { deploymentOf } from "./copies.js";
import type { Step } from "./model.js";
import { unpromotedGroups } from "./observation.js";
import type { Watch } from "./watch.js";

/** Promotes those of the `judged` groups whose canaries wait only for a group that does not count. */
export function earlyPromotion({ main, own }: Watch, version: Job, judged: readonly string[]): Step | undefined {
  const deployment = deploymentOf(main, version);
  if (!deployment || !deploymentActive(deployment)) return undefined;
  const { ready, late } = unpromotedGroups(main, version);
  // A version that is never reverted has no use for the old copies.
  const mustWait = !version.ComposeRelease?.IsPasswordChange && late.some((name) => judged.includes(name));
  const groups = ready.filter((name) => judged.includes(name) && !own.promotedEarly?.includes(name));
  if (late.length === 0 || mustWait || groups.length === 0) return undefined;
  own.promotedEarly = [...(own.promotedEarly ?? []), ...groups];
  return { kind: "promote", deploymentID: deployment.ID, groups };
}
