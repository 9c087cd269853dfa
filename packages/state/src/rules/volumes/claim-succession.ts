// Keeps tasks with their sticky volumes when a release renames, splits or merges groups.
import { findGroup, type TaskGroup, type VolumeClaim, volumeName } from "@steppe/structs";
import { type Job, jobKey } from "../../schema/rows.js";
import type { Txn } from "../../txn.js";
import { byNewName, movedTasks, renamedGroups } from "../jobs/renamed-groups.js";
import { claimID, claimSlot, slotOf, volumeClaimsOf } from "./volume-claims.js";

type Reader = Pick<Txn, "get" | "byIndex">;

/** Why a group of the new version needs a claim, from the strongest reason to the weakest. */
const REASONS = ["own", "task", "volume"] as const;

interface Need {
  readonly claim: VolumeClaim;
  readonly group: string;
  readonly reason: (typeof REASONS)[number];
}

/**
 * The claims of a renamed group get its new name. A group that takes over a task or a volume from another gets copies
 * of its claims, because the old allocations may still run. Without `existing`, only the claims of the job are left.
 */
export function passOnVolumeClaims(txn: Txn, existing: Job | undefined, job: Job): void {
  const rows = txn.byIndex("volumeClaims", "byJob", jobKey(job.Namespace, job.ID));
  if (!existing && rows.length === 0) return;
  const needs = needsBySlot(txn, existing, job);
  const bySlot = new Map(rows.map((row) => [slotOf(row), row]));
  const put = (claim: VolumeClaim): void => {
    const other = bySlot.get(slotOf(claim));
    if (other) txn.delete("volumeClaims", other.ID);
    bySlot.set(slotOf(claim), claim);
    txn.put("volumeClaims", claim);
  };
  const renamed = existing && rows.length > 0 ? renamedGroups(existing, job) : undefined;
  for (const claim of rows) {
    const TaskGroupName = renamed?.get(claim.TaskGroupName);
    if (TaskGroupName !== undefined) put({ ...claim, TaskGroupName });
  }
  for (const [first] of needs) {
    if (!first || first.reason === "own") continue;
    const { claim, group } = first;
    let position = 1;
    while (txn.get("volumeClaims", claimID(claim.ID, position))) position++;
    put({ ...claim, ID: claimID(claim.ID, position), TaskGroupName: group });
    if (!existing && txn.get("volumeClaims", claim.ID)) txn.delete("volumeClaims", claim.ID);
  }
}

/** A group of `job` whose tasks have their data on different nodes, so that one of them would start without it. */
export function claimConflict(read: Reader, job: Job): { group: string; claims: VolumeClaim[] } | undefined {
  for (const [first, ...others] of needsBySlot(read, read.get("jobs", jobKey(job.Namespace, job.ID)), job)) {
    const rival = others.find(({ reason, claim }) => reason === "task" && claim.NodeID !== first?.claim.NodeID);
    if (first && rival) return { group: first.group, claims: [first.claim, rival.claim] };
  }
  return undefined;
}

/** For each slot of `job`, the claims that it could continue. The one with the strongest reason comes first. */
function needsBySlot(read: Reader, existing: Job | undefined, job: Job): Need[][] {
  const all = existing
    ? [...volumeClaimsOf(read, existing).values()]
    : read.byIndex("volumeClaims", "byJob", jobKey(job.Namespace, job.ID));
  if (all.length === 0) return [];
  const earlier = existing ? byNewName(existing, job) : new Map<string, TaskGroup>();
  const newNames = new Map([...earlier].map(([name, { Name }]) => [Name, name]));
  const needs = all.flatMap((claim) => {
    const asks = (group: TaskGroup | undefined): boolean =>
      Object.values(group?.Volumes ?? {}).some(
        (request) => request.Sticky && volumeName(request, claim.AllocIndex) === claim.VolumeName,
      );
    const owner = findGroup(existing, claim.TaskGroupName);
    const rest = findGroup(job, newNames.get(claim.TaskGroupName) ?? claim.TaskGroupName);
    if (claim.Released || (existing && !asks(owner))) return [];
    return job.TaskGroups.filter(asks).flatMap((to): Need[] => {
      const [group, before] = [to.Name, earlier.get(to.Name)];
      if (to === rest) return [{ claim, group, reason: "own" }];
      if (movedTasks([owner, rest], [before, to]).length > 0) return [{ claim, group, reason: "task" }];
      return asks(rest) || asks(before) ? [] : [{ claim, group, reason: "volume" }];
    });
  });
  const rank = ({ reason }: Need): number => REASONS.indexOf(reason);
  needs.sort((a, b) => rank(a) - rank(b) || b.claim.ModifyIndex - a.claim.ModifyIndex);
  return [...Map.groupBy(needs, ({ group, claim }) => claimSlot(group, claim.AllocIndex, claim.VolumeName)).values()];
}
