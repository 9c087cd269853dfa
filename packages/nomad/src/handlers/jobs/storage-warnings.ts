// What becomes of sticky disks and volumes when a release renames, splits or merges groups.
import { movedTasks, renamedGroups, stickySources } from "@steppe/state";
import { findGroup, type Job, keepsFiles } from "@steppe/structs";

export const storageWarnings = (existing: Job, job: Job): string[] => [
  ...renamedDiskWarnings(existing, job),
  ...movedTaskWarnings(existing, job),
];

/** The servers infer a rename, so `job plan` shows which group gets which disks. */
function renamedDiskWarnings(existing: Job, job: Job): string[] {
  const onlyIn = (one: Job, other: Job): Set<string> => {
    const names = new Set(other.TaskGroups.map(({ Name }) => Name));
    return new Set(
      one.TaskGroups.filter((group) => keepsFiles(one, group) && !names.has(group.Name)).map(({ Name }) => Name),
    );
  };
  const [removed, added] = [onlyIn(existing, job), onlyIn(job, existing)];
  const warnings: string[] = [];
  for (const [before, after] of renamedGroups(existing, job)) {
    if (!removed.has(before) || !added.has(after)) continue;
    warnings.push(`group "${after}" counts as the new name of "${before}", and takes over its sticky disks`);
    removed.delete(before);
    added.delete(after);
  }
  const [[left], [empty]] = [removed, added];
  if (left === undefined || empty === undefined) return warnings;
  return [
    ...warnings,
    `group "${empty}" starts with empty disks: to keep the sticky disks of "${left}", keep that name`,
  ];
}

/** A disk belongs to its group, and a group has one claim on a volume. */
function movedTaskWarnings(existing: Job, job: Job): string[] {
  const renamed = renamedGroups(existing, job);
  const earlier = new Map(existing.TaskGroups.map((group) => [renamed.get(group.Name) ?? group.Name, group]));
  return [...earlier].flatMap(([name, from]) => {
    const [sources, hasDisk] = [stickySources(from), keepsFiles(existing, from)];
    if (sources.length === 0 && !hasDisk) return [];
    const rest = findGroup(job, name);
    return job.TaskGroups.flatMap((to) => {
      const before = earlier.get(to.Name);
      const task = movedTasks(from, rest, to).find((moved) => !before?.Tasks.some(({ Name }) => Name === moved));
      const volume = stickySources(before).find((source) => sources.includes(source));
      if (task === undefined || (volume === undefined && !hasDisk)) return [];
      const storage = volume === undefined ? "sticky disk" : `sticky volume "${volume}"`;
      return `task "${task}" moves to group "${to.Name}", and leaves the ${storage} of "${from.Name}": copy its files first`;
    });
  });
}
