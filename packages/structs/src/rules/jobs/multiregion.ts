import type { Job, JobInput, Multiregion } from "../../objects/jobs/job.js";
import type { MultiregionChange } from "../../objects/jobs/multiregion.js";

/** Which regions fail when one fails. The default, "", fails that region and those after it. */
export const OnFailure = { default: "", failAll: "fail_all", failLocal: "fail_local" } as const;

/** Whether the regions coordinate this version's rollout. They all received the same job, identified by `Hash`. */
export const isRolloutCoordinated = (job: Pick<Job, "Multiregion">): boolean => Boolean(job.Multiregion?.Hash);

/** Removes the job from coordination, for a version that only this region has, as after a revert. */
export function withoutRolloutCoordination(job: Job): Job {
  if (!job.Multiregion || !isRolloutCoordinated(job)) return job;
  const { Hash: _, ...multiregion } = job.Multiregion;
  return { ...job, Multiregion: multiregion };
}

export const regionBlock = (
  job: Job | undefined,
  region: string,
): NonNullable<Multiregion["Regions"]>[number] | undefined =>
  job?.Multiregion?.Regions?.find(({ Name }) => Name === region);

/** An earlier version to which one region returns. That adds and removes no region, so it names those of `current`. */
export function revertedLocally(earlier: Job, current: Job): Job {
  if (!current.Multiregion) return withoutRolloutCoordination(earlier);
  const Regions = (current.Multiregion.Regions ?? []).map((block) => regionBlock(earlier, block.Name) ?? block);
  return { ...earlier, Multiregion: { Strategy: (earlier.Multiregion ?? current.Multiregion).Strategy, Regions } };
}

export const isStopChange = ({ Status }: MultiregionChange): boolean => Status === "stopping" || Status === "purging";

export function newChange(
  { Namespace, ID: JobID }: Pick<Job, "Namespace" | "ID">,
  CreateTime: number,
  fields: Pick<MultiregionChange, "ID" | "Status" | "Regions"> & Partial<MultiregionChange>,
): MultiregionChange {
  const defaults = { Hash: "", DecidingRegion: "", IsCallerGlobal: false, CreateIndex: 0, ModifyIndex: 0 };
  return { Namespace, JobID, CreateTime, ...defaults, ...fields };
}

/** Returns one region's copy of a multiregion job. A group without a count gets the region's count. */
export function regionCopy(input: JobInput, regionName: string, hash: string): JobInput {
  const { Multiregion: multiregion } = input;
  const region = multiregion?.Regions?.find(({ Name }) => Name === regionName);
  if (!multiregion || !region) return input;
  const groups = input.TaskGroups?.map((group) =>
    group.Count ? group : { ...group, Count: region.Count || group.Count },
  );
  return {
    ...input,
    Region: regionName,
    ...(region.Datacenters?.length ? { Datacenters: region.Datacenters } : {}),
    ...(region.NodePool ? { NodePool: region.NodePool } : {}),
    ...(region.Meta ? { Meta: { ...input.Meta, ...region.Meta } } : {}),
    ...(groups ? { TaskGroups: groups } : {}),
    Multiregion: { ...multiregion, Hash: hash },
  };
}

/** Returns the errors in a job's multiregion block. */
export function validateMultiregion({ Strategy, Regions }: Multiregion): string[] {
  const errors: string[] = [];
  const names = (Regions ?? []).map(({ Name }) => Name);
  if (names.length === 0) errors.push("Multiregion: names no regions");
  if (names.includes("")) errors.push("Multiregion: a region has no name");
  for (const name of new Set(names))
    if (names.indexOf(name) !== names.lastIndexOf(name)) errors.push(`Multiregion: region "${name}" is named twice`);
  if ((Regions ?? []).some(({ Count }) => Count < 0)) errors.push("Multiregion: a region's count can't be negative");
  if ((Strategy?.MaxParallel ?? 0) < 0) errors.push("Multiregion: max_parallel can't be negative");
  if (!Object.values(OnFailure).some((known) => known === (Strategy?.OnFailure ?? "")))
    errors.push(`Multiregion: unknown on_failure "${Strategy?.OnFailure}": it is fail_all or fail_local, or left out`);
  return errors;
}
