import type {
  DesiredUpdates,
  FieldDiff,
  Job,
  JobDiff,
  PlanAnnotations,
  TaskDiff,
  TaskGroupDiff,
} from "@steppe/structs";
import { taskNeedsReplacement } from "../reconciliation/task-changes.js";

/** Nomad's annotations for the effect of a change. */
const FORCES = {
  create: "forces create",
  destroy: "forces destroy",
  inPlace: "forces in-place update",
  destructive: "forces create/destroy update",
} as const;

/** The name of each kind of allocation update in a job diff. */
const UPDATES: readonly (readonly [keyof DesiredUpdates, string])[] = [
  ["Ignore", "ignore"],
  ["Place", "create"],
  ["Migrate", "migrate"],
  ["Stop", "destroy"],
  ["InPlaceUpdate", "in-place update"],
  ["DestructiveUpdate", "create/destroy update"],
  ["Canary", "canary"],
  ["Preemptions", "preemptions"],
];

/** Adds the planned effects to the diff of two job versions, with a step for each group. */
export function* annotateDiff(
  diff: JobDiff,
  annotations: PlanAnnotations | null,
  before: Job | undefined,
  after: Job,
): Generator<void, JobDiff> {
  const groups: TaskGroupDiff[] = [];
  for (const group of diff.TaskGroups ?? []) {
    groups.push(annotateGroup(group, annotations?.DesiredTGUpdates?.[group.Name], before, after));
    yield;
  }
  return { ...diff, TaskGroups: diff.TaskGroups && groups };
}

function annotateGroup(
  diff: TaskGroupDiff,
  desired: DesiredUpdates | undefined,
  before: Job | undefined,
  after: Job,
): TaskGroupDiff {
  const counted = UPDATES.map(([key, name]) => [name, desired?.[key] ?? 0] as const).filter(([, count]) => count > 0);
  return {
    ...diff,
    Fields: diff.Fields && diff.Fields.map(annotateField),
    Tasks: diff.Tasks && diff.Tasks.map((task) => annotateTask(task, diff.Name, before, after)),
    Updates: counted.length > 0 ? Object.fromEntries(counted) : null,
  };
}

function annotateField(field: FieldDiff): FieldDiff {
  if (field.Name !== "Count" || field.Type === "None") return field;
  return { ...field, Annotations: [Number(field.New) > Number(field.Old) ? FORCES.create : FORCES.destroy] };
}

function annotateTask(diff: TaskDiff, groupName: string, before: Job | undefined, after: Job): TaskDiff {
  switch (diff.Type) {
    case "Added":
      return { ...diff, Annotations: [FORCES.create] };
    case "Deleted":
      return { ...diff, Annotations: [FORCES.destroy] };
    case "Edited": {
      const destructive = before && taskNeedsReplacement(before, after, groupName, diff.Name);
      return { ...diff, Annotations: [destructive ? FORCES.destructive : FORCES.inPlace] };
    }
    case "None":
      return diff;
  }
}
