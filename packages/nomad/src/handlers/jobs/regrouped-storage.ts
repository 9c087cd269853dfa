// What becomes of sticky disks and volumes when a release renames, splits or merges groups.
import { byNewName, claimConflict, movedTasks, type ReadView, renamedGroups } from "@steppe/state";
import { findGroup, type Job, keepsFiles } from "@steppe/structs";

/** The servers infer a rename, so `job plan` shows which group gets which disks. */
export function renamedDiskWarnings(existing: Job, job: Job): string[] {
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

/** A disk stays with its group, so a task that asks for one in another group would silently lose its files. */
export function movedDiskErrors(existing: Job | undefined, job: Job): string[] {
  if (!existing?.TaskGroups.some((group) => keepsFiles(existing, group))) return [];
  const earlier = byNewName(existing, job);
  const withDisk = job.TaskGroups.filter((group) => keepsFiles(job, group));
  return [...earlier].flatMap(([name, from]) => {
    const rest = findGroup(job, name);
    return (keepsFiles(existing, from) ? withDisk : []).flatMap((to) =>
      movedTasks([from, rest], [earlier.get(to.Name), to]).map(
        (task) =>
          `task "${task}" moves to group "${to.Name}", and would lose its files on the sticky disk of "${from.Name}". ` +
          "Keep it in its group, or give the task a new name to start it without them",
      ),
    );
  });
}

export function claimErrors(view: ReadView, job: Job): string[] {
  const conflict = claimConflict(view, job);
  if (!conflict) return [];
  const places = conflict.claims.map(
    ({ ID, NodeID, TaskGroupName, VolumeName }) =>
      `${VolumeName} of "${TaskGroupName}" on ${view.get("nodes", NodeID)?.Name ?? NodeID} (claim ${ID})`,
  );
  return [
    `the tasks of group "${conflict.group}" have their data on two nodes: ${places.join(", and ")}. ` +
      "Copy the files into one volume, and give up the other with `steppe volume claim delete`",
  ];
}
