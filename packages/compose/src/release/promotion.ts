// The servers promote all canaries of a deployment together. A service that was down before the release, and that the
// release leaves as it is, would so keep the others from their promotion until the deadline stopped their canaries.
import { deploymentActive, isCanary, type Job } from "@steppe/structs";

import { copiesOf, deploymentOf, isHealthy } from "./copies.js";
import type { Step } from "./model.js";
import type { Watch } from "./watch.js";

/** Promotes those of the `judged` groups whose canaries wait only for a group that does not count. */
export function earlyPromotion(
  { main, own }: Watch,
  version: Job,
  { judged, observed }: Readonly<Record<"judged" | "observed", readonly string[]>>,
): Step | undefined {
  if (observed.length > 0) return undefined;
  const deployment = deploymentOf(main, version);
  if (!deployment || !deploymentActive(deployment)) return undefined;
  const waiting = Object.entries(deployment.TaskGroups).filter(
    ([, { DesiredCanaries, Promoted }]) => DesiredCanaries > 0 && !Promoted,
  );
  const healthyCanaries = (name: string): number =>
    copiesOf(main, name).filter(
      (copy) =>
        copy.JobVersion === version.Version && isCanary(copy) && copy.DeploymentStatus?.Healthy && isHealthy(copy),
    ).length;
  const late = waiting.flatMap(([name, { DesiredCanaries }]) => (healthyCanaries(name) < DesiredCanaries ? name : []));
  // A version that is never reverted has no use for the old copies.
  const mustWait = !version.ComposeRelease?.IsPasswordChange && late.some((name) => judged.includes(name));
  const groups = waiting.flatMap(([name]) =>
    judged.includes(name) && !late.includes(name) && !own.promotedEarly?.includes(name) ? name : [],
  );
  if (late.length === 0 || mustWait || groups.length === 0) return undefined;
  own.promotedEarly = [...(own.promotedEarly ?? []), ...groups];
  return { kind: "promote", deploymentID: deployment.ID, groups };
}
