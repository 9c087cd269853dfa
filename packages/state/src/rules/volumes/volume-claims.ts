import { type DynamicHostVolume, JobType, nameIndex, nodeVolume, type VolumeClaim, volumeUses } from "@steppe/structs";
import { type Job, jobKey, jobKeyOf } from "../../schema/rows.js";
import type { Txn } from "../../txn.js";
import { presentNamesIn } from "../jobs/renamed-groups.js";

/** What identifies a claim within its job. */
export const claimSlot = (group: string, index: number, volume: string): string => `${group}\0${index}\0${volume}`;

export const slotOf = (claim: VolumeClaim): string =>
  claimSlot(claim.TaskGroupName, claim.AllocIndex, claim.VolumeName);

/** System jobs claim nothing: each of their allocations belongs to its node anyway. */
function claimsVolumes({ Type, TaskGroups }: Job): boolean {
  if (Type === JobType.system || Type === JobType.sysbatch) return false;
  return TaskGroups.some(({ Volumes }) => Volumes && Object.values(Volumes).some(({ Sticky }) => Sticky));
}

/**
 * The claims of a job by slot, released ones included: the stored rows, brought up to date with the job's allocations.
 *
 * The newest allocation of a slot claims its volume even before a row says so. That protects allocations that were
 * placed before claims were stored, and those of a region that still has older servers.
 */
export function volumeClaimsOf(
  read: Pick<Txn, "get" | "byIndex">,
  job: Job,
  followsRenames = true,
): Map<string, VolumeClaim> {
  const claims = new Map<string, VolumeClaim>();
  if (!claimsVolumes(job)) return claims;
  const key = jobKey(job.Namespace, job.ID);
  const stored = new Map(read.byIndex("volumeClaims", "byJob", key).map((claim) => [slotOf(claim), claim]));
  for (const [slot, claim] of stored) claims.set(slot, claim);
  // Allocations of a purged job with the same ID claim nothing.
  const allocs = read.byIndex("allocations", "byJob", key).filter(({ Job }) => Job.CreateIndex === job.CreateIndex);
  const presentName = presentNamesIn(read, job);
  for (const alloc of allocs.sort((a, b) => a.CreateIndex - b.CreateIndex)) {
    const node = read.get("nodes", alloc.NodeID);
    const group = followsRenames ? presentName(alloc) : alloc.TaskGroup;
    for (const [position, { name, request }] of volumeUses(alloc).entries()) {
      const volume = request.Sticky && node && nodeVolume(node, name);
      if (!volume) continue;
      const AllocIndex = Math.max(nameIndex(alloc), 0);
      const slot = claimSlot(group, AllocIndex, name);
      const row = stored.get(slot);
      if (row && (row.AllocID === alloc.ID || row.ModifyIndex >= alloc.CreateIndex)) continue;
      // Its row has moved with a rename that the stored versions no longer show.
      if (!row && group === alloc.TaskGroup && read.get("volumeClaims", claimID(alloc.ID, position))) continue;
      claims.set(slot, {
        ID: row?.ID ?? claimID(alloc.ID, position),
        Namespace: job.Namespace,
        JobID: job.ID,
        TaskGroupName: group,
        AllocIndex,
        AllocID: alloc.ID,
        NodeID: alloc.NodeID,
        VolumeID: volume.ID,
        VolumeName: name,
        CreateIndex: 0,
        ModifyIndex: 0,
      });
    }
  }
  return claims;
}

/** Every server must compute the same ID, so it is derived from the allocation's random one: its digits in reverse. */
export function claimID(allocID: string, position: number): string {
  const digits = allocID.replaceAll("-", "").split("").reverse().join("");
  const head = ((Number.parseInt(digits.slice(0, 8), 16) + position) >>> 0).toString(16).padStart(8, "0");
  return [head, digits.slice(8, 12), digits.slice(12, 16), digits.slice(16, 20), digits.slice(20)].join("-");
}

/** Stores the claims of a job that have no row yet, or an outdated one. */
export function recordVolumeClaims(txn: Txn, namespace: string, jobID: string): void {
  const job = txn.get("jobs", jobKey(namespace, jobID));
  if (!job) return;
  for (const claim of volumeClaimsOf(txn, job, txn.uses("keepApproved")).values())
    if (claim !== txn.get("volumeClaims", claim.ID)) txn.put("volumeClaims", claim);
}

/** Lets the next allocation of the claim's slot take any volume. */
export function releaseVolumeClaim(txn: Txn, claim: VolumeClaim): void {
  if (txn.get("jobs", jobKeyOf(claim))) txn.put("volumeClaims", { ...claim, Released: true });
  else txn.delete("volumeClaims", claim.ID);
}

/**
 * A purge deletes the job's claims. Garbage collection keeps them, so that a job that was stopped over a weekend finds
 * its data again. Only children, whose IDs never return, lose them either way.
 */
export function deleteVolumeClaims(txn: Txn, job: Job, cause: "purge" | "collection"): void {
  const keeps = cause === "collection" && job.ParentID === "";
  for (const claim of txn.byIndex("volumeClaims", "byJob", jobKey(job.Namespace, job.ID)))
    if (!keeps || claim.Released) txn.delete("volumeClaims", claim.ID);
}

/** The newest volume by which restores and moves have replaced this one. */
export const successorOf = (read: Pick<Txn, "byIndex">, volumeID: string): DynamicHostVolume | undefined =>
  read.byIndex("hostVolumes", "byFormer", volumeID).sort((a, b) => b.CreateIndex - a.CreateIndex)[0];

/** A claim follows its volume's data. Returns the same object if the volume has not been replaced. */
export function claimOnSuccessor(read: Pick<Txn, "byIndex">, claim: VolumeClaim): VolumeClaim {
  const successor = successorOf(read, claim.VolumeID);
  return successor ? { ...claim, VolumeID: successor.ID, NodeID: successor.NodeID } : claim;
}
