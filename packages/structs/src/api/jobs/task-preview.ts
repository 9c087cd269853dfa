// The leader has the node of a running task interpolate the fields that name the image of the task's replacement.
import type { Static } from "@sinclair/typebox";

import { JobSchema } from "../../objects/jobs/job.js";
import type { Task } from "../../objects/jobs/task.js";
import { always, map, str, struct } from "../../schema/builders.js";

export const TASK_PREVIEW_PATH = "/v1/client/task-preview";

export const TaskPreviewRequestSchema = struct("TaskPreviewRequest", {
  /** The allocation whose task of the same name reads the secrets, with its own permissions. */
  AllocID: str(),
  /** The replacement's version, with only the task and its group. */
  Job: JobSchema,
  /** The replacement's node. Its whole row would give its secret to another node. */
  Node: struct("TaskPreviewNode", {
    ID: str(),
    Name: str(),
    Datacenter: str(),
    NodeClass: str(),
    NodePool: str(),
    Attributes: always(map(str()), {}),
    Meta: always(map(str()), {}),
  }),
});
export interface TaskPreviewRequest extends Static<typeof TaskPreviewRequestSchema> {}

/** The task's fields, as a start would interpolate them now. The response is `null` if the node cannot tell. */
export interface TaskPreview extends Pick<Task, "Config" | "Artifacts"> {
  /** The values in those fields that no message may show. */
  readonly Secrets: readonly string[];
}
