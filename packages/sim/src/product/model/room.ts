import type { JobRules } from "./job-file.js";
import type { Model } from "./model.js";
import type { ObservedNode } from "./observations.js";

/** By how much a priority must be higher for preemption. */
export const PREEMPTION_MARGIN = 10;

/** Whether a further copy of the job can certainly be placed on the node, by docs/running-jobs/placement.md. */
export function hasRoom(model: Model, rules: JobRules, node: ObservedNode): boolean {
  if (!model.node(node.id).now.every((wanted) => wanted === "eligible")) return false;
  if (node.isOutsider) return false;
  if (rules.needsLicence && !node.hasLicence) return false;
  if (rules.volume === "host" && !node.hasHostVolume) return false;
  if (rules.isOnePerNode && node.reservations.some(({ jobID }) => jobID === rules.id)) return false;
  // Other types preempt only with a setting that an operator can change at any time.
  const staying = node.reservations.filter(
    ({ priority }) => rules.type !== "system" || priority > rules.priority - PREEMPTION_MARGIN,
  );
  return staying.reduce((sum, { memoryMB }) => sum + memoryMB, rules.memoryMB) <= node.memoryMB;
}
