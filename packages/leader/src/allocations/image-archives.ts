// What a node needs to load a task's image from its archive, before the task has an allocation there.
import { posix } from "node:path";

import {
  type Artifact,
  type ImageArchive,
  isInHostNetwork,
  isMeshSidecar,
  keepsDisk,
  type Task,
} from "@steppe/structs";

import { assignedConfinement } from "../cluster-network/confinement.js";
import type { LeaderContext } from "../loops/leader-context.js";
import {
  ANY_VARIABLE,
  type LoginSource,
  requestFor,
  type TaskScope,
  usesArchive,
  type WantedImage,
} from "./image-pulls.js";

const PHASES = ["prestart", "", "poststart", "poststop"];
const phaseOf = ({ Lifecycle }: Task): number => PHASES.indexOf(Lifecycle?.Hook ?? "");

const otherTasks = ({ group, task }: TaskScope): Task[] =>
  group.Tasks.filter((other) => other.Name !== task.Name && !isMeshSidecar(other));

const earlierTasks = (scope: TaskScope): Task[] =>
  otherTasks(scope).filter((other) => phaseOf(other) < phaseOf(scope.task));

/** The names in an archive apply to its whole allocation, and no registry needs to have them. */
export function mayUseOthersArchive(scope: TaskScope): boolean {
  const { task } = scope;
  const provides = (other: Task): boolean =>
    usesArchive(other) && (phaseOf(other) < phaseOf(task) || other.Config?.["image"] === task.Config?.["image"]);
  return !usesArchive(task) && otherTasks(scope).some(provides);
}

/** A task of the group that already runs at this one's start may be the server of its artifacts. */
export const mayServeOwnArchive = (scope: TaskScope): boolean =>
  earlierTasks(scope).some(({ Lifecycle }) => !Lifecycle || Lifecycle.Sidecar);

/** Like `requestFor`, with the task's artifacts. */
export function archivePullOf(
  context: LeaderContext & LoginSource,
  scope: TaskScope,
  resolve: (text: string) => string = (text) => text,
  unknown = ANY_VARIABLE,
): WantedImage | undefined {
  const { job, group, task } = scope;
  const pull = requestFor(context, job.Namespace, task, resolve, unknown);
  const text = JSON.stringify(task.Artifacts ?? [], (_, value: unknown) =>
    typeof value === "string" ? resolve(value) : value,
  );
  if (!pull || unknown.test(text)) return undefined;
  const range = context.config.settings.cluster_network_range;
  const Archive: ImageArchive = {
    JobID: job.ID,
    TaskName: task.Name,
    Artifacts: JSON.parse(text) as Artifact[],
    HasOtherSource: hasOtherSource(scope, pull.Config?.["load"] ?? pull.Image.split(":")[1] ?? ""),
    ...(!isInHostNetwork(group) && assignedConfinement(context.state, job, range)),
  };
  return { ...pull, Archive };
}

/** Whether the file can come from the old copy's disk, a template or another task. */
function hasOtherSource(scope: TaskScope, file: string): boolean {
  const { group, task } = scope;
  const writers = file.split("/").includes("alloc") ? otherTasks(scope) : earlierTasks(scope);
  const isRendered = task.Templates?.some(({ DestPath }) => posix.basename(DestPath) === posix.basename(file));
  return keepsDisk(group) || writers.length > 0 || isRendered === true;
}
