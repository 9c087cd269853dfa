// The text of the event with which a node stops an allocation that fills its disk.
import type { DiskUnit } from "@steppe/linux";
import { keepsFiles } from "@steppe/structs";

import { type DiskLimits, MIB } from "../config/disk-limits.js";
import type { AllocationRunner } from "../runners/allocation-runner.js";
import type { Eviction } from "./eviction-choice.js";

export function describeEviction(
  { usage, cause, amount }: Eviction,
  { id, allocation, group, directory }: AllocationRunner,
  unit: DiskUnit,
  available: number,
  { recovered }: Pick<DiskLimits, "recovered">,
): string {
  const text = (value: number): string => amountText(value, unit);
  const isSticky = keepsFiles(allocation.Job, group);
  const start = `Stopped because the node's disk had only ${text(available)} free`;
  if (cause === "excess" || usage.latest.kept <= usage.first.kept) {
    const used = `${text(usage.latest.ephemeral)}, and its ephemeral_disk allows ${text(usage.requested)}`;
    const spared = `${isSticky ? "its sticky disk and " : ""}the end of its logs`;
    return `${start}. The allocation used ${used}. These files are deleted, except for ${spared}`;
  }
  const kept = `Its volumes or its sticky disk hold ${text(usage.latest.kept)}`;
  const fate = "These files stay, and the job waits until this node has room";
  const deletion = isSticky
    ? `Delete some in ${directory.root} on the node, or the whole sticky disk with: ` +
      `steppe operator api /v1/client/allocation/${id}/gc`
    : "Delete some on the node";
  // The user must not delete a small database for the space that a neighbour has taken.
  const isEnough = available + usage.latest.kept + usage.latest.ephemeral >= recovered;
  const remedy = isEnough ? deletion : "Deleting them would not be enough: free other space on the node's disk";
  return `${start}. The allocation was filling it, and had just added ${text(amount)}. ${kept}. ${fate}. ${remedy}`;
}

export const amountText = (amount: number, unit: DiskUnit): string =>
  unit === "bytes" ? `${Math.round(amount / MIB)} MB` : `${amount} inodes`;
