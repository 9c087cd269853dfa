// Which images the servers keep, by docs/running-jobs/images.md, and when a release waits for one, by deployments.md.
// It reads the rows, and none of the product's indexes.
import type { Change, ReadView } from "@steppe/state";
import { isSilentNode, type Job, type StoredImage } from "@steppe/structs";

import type { Problem } from "../model/observations.js";
import { describe, isLive } from "./committed-state.js";
import { type ChangeOf, type Entry, runTimeMs } from "./entry.js";

const RULE = "a version that can run has its image";

const imagesOf = ({ TaskGroups }: Job): string[] =>
  TaskGroups.flatMap(({ Tasks }) => Tasks.map(({ Config }) => Config?.["image"])).filter(
    (image): image is string => typeof image === "string" && image.startsWith("steppe.invalid/"),
  );

const isNamedBy = (job: Job, image: StoredImage): boolean =>
  job.Namespace === image.Namespace && imagesOf(job).some((named) => named.endsWith(image.Digest));

/** A job, a kept version or an allocation's version that names the image. */
export function userOfImage(view: ReadView, image: StoredImage): Job | undefined {
  const ofAllocations = [...view.scan("allocations")].map(({ Job: version }) => version);
  return [...view.scan("jobs"), ...view.scan("jobVersions"), ...ofAllocations].find((job) => isNamedBy(job, image));
}

export function missingImage({ view }: Entry, change: Change): Problem | undefined {
  if (change.table === "images" && change.before?.IsComplete && !change.after?.IsComplete) {
    const user = userOfImage(view, change.before);
    return user && { rule: RULE, text: `the image of version ${user.Version} of ${user.ID} is deleted`, job: user.ID };
  }
  const job = change.table === "allocations" ? change.after?.Job : change.table === "jobs" ? change.after : undefined;
  if (!job || imagesOf(job).length === 0) return undefined;
  if ([...view.scan("images")].some((image) => image.IsComplete && isNamedBy(job, image))) return undefined;
  return { rule: RULE, text: `version ${job.Version} of ${job.ID} names an image that is not stored`, job: job.ID };
}

/** The image that all groups of a version pull from a registry, or "". */
export function imageOf({ TaskGroups }: Job): string {
  const task = TaskGroups[0]?.Tasks[0];
  return task?.Driver === "docker" ? (task.Config?.["image"] as string) : "";
}

/**
 * An update stops a copy that works only when a node has the new image. In a system job, and in an update of one copy
 * at a time, that must be the node of its replacement.
 */
export function stopWithoutImage(entry: Entry, { before, after }: ChangeOf<"allocations">): Problem | undefined {
  const { nodes, view, known, state } = entry;
  if (!before || !after || !isLive(before) || !after.DesiredDescription?.includes("is being updated")) return undefined;
  const successor = view.get("allocations", after.NextAllocation ?? "");
  const image = successor ? imageOf(successor.Job) : "";
  // A prestart task with `raw_exec` may provide the image.
  const mayProvide = successor?.Job.TaskGroups[0]?.Tasks.some(({ Lifecycle }) => Lifecycle?.Hook === "prestart");
  const works =
    before.DeploymentStatus?.Healthy === true &&
    !before.DeploymentStatus.Canary &&
    before.TaskStates?.["app"]?.Health === "healthy";
  if (
    image === "" ||
    !nodes.machineOf(after.NodeID) ||
    mayProvide ||
    !works ||
    state.isRecent(runTimeMs(before.ModifyTime))
  )
    return undefined;
  if (
    !nodes.startsOf(before.ID).at(-1)?.isServing ||
    isSilentNode(view.get("nodes", after.NodeID)) ||
    !known.has("nodes", after.NodeID)
  )
    return undefined;
  const isStepwise = successor?.DeploymentID && successor.Job.TaskGroups[0]?.Update?.MaxParallel === 1;
  const pullers =
    after.Job.Type === "system" || isStepwise ? [nodes.machineOf(successor?.NodeID ?? "")] : nodes.machines;
  if (pullers.some((machine) => machine?.images.has(image))) return undefined;
  const text = `${describe(after)} stops for ${image}, which has not been pulled`;
  return { rule: "old copies wait for the images", text, job: after.JobID };
}
