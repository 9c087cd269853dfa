import type { Job, JobInput, Multiregion } from "../objects/job.js";

/** What a region's failure means for the others: "" for it and those after it. */
export const OnFailure = { default: "", failAll: "fail_all", failLocal: "fail_local" } as const;

/** The regions wait for each other: all have the same text of the job, which `Hash` is of. */
export const coordinated = (job: Pick<Job, "Multiregion">): boolean => Boolean(job.Multiregion?.Hash);

/** The job for this region alone: a version that others do not have, such as one that is gone back to. */
export function uncoordinated(job: Job): Job {
  if (!job.Multiregion || !coordinated(job)) return job;
  const { Hash: _, ...multiregion } = job.Multiregion;
  return { ...job, Multiregion: multiregion };
}

/** The copy of a multiregion job that one of its regions gets. A group without a count has the region's. */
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

/** What is wrong with a job's regions. */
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
