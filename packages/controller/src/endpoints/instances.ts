import { EngineInstanceInfoSchema, RegistrationInfoSchema } from "../schemas/engines.js";
import { InstanceStatusSchema, WorkDetailSchema, WorkRequestSchema, WorkResponseSchema } from "../schemas/work.js";
import { defineControllerEndpoints } from "./endpoint.js";

/** The paths of an action on an instance. Versions of the API's specification differ, so all are served. */
const instancePaths = <const Action extends string>(action: Action) =>
  ({
    path: `/engine_instance/:id/${action}`,
    aliases: [`/engine/:id/${action}`, `/engine/instance/:id/${action}`],
    idOf: "instance",
  }) as const;

const registration = {
  method: "PUT",
  kind: "write",
  body: "required",
  capability: "none",
  bodySchema: EngineInstanceInfoSchema,
  responseSchema: RegistrationInfoSchema,
} as const;

export const instanceEndpoints = defineControllerEndpoints({
  registerInstance: {
    ...registration,
    path: "/engine_instance/register",
    aliases: ["/engine/register", "/engine/instance/register"],
    summary: "Registers an engine instance: its ID, its token, and whether it is to run at all.",
  },
  registerHostInstance: {
    ...registration,
    path: "/host/:id/engine/register",
    summary: "Registers an engine instance of this host.",
  },
  getWork: {
    ...instancePaths("getwork"),
    method: "PUT",
    kind: "write",
    body: "required",
    capability: "instance",
    bodySchema: WorkRequestSchema,
    responseSchema: WorkResponseSchema,
    summary: "Settles what has been done, and leases the next work item of the engines that are asked for.",
  },
  updateInstanceStatus: {
    ...instancePaths("updatestatus"),
    method: "PUT",
    kind: "write",
    body: "required",
    capability: "instance",
    bodySchema: InstanceStatusSchema,
    summary: "An instance checks in: its work stays leased to it. 201 without a body.",
  },
  terminateInstance: {
    ...instancePaths("terminate"),
    method: "PUT",
    kind: "write",
    body: "optional",
    capability: "instance|alloc-lifecycle",
    summary: "Ends an instance; its work goes back into the queue. 204.",
  },
  getInstanceStatus: {
    ...instancePaths("status"),
    method: "GET",
    kind: "read",
    capability: "instance|read-job",
    responseSchema: InstanceStatusSchema,
    summary: "The last check-in of an instance; the leader has it.",
  },
  getInstanceWork: {
    ...instancePaths("workdetail"),
    method: "GET",
    kind: "read",
    capability: "instance|read-job",
    responseSchema: WorkDetailSchema,
    summary: "What an instance works on.",
  },
  getInstanceLogs: {
    ...instancePaths("logs"),
    method: "GET",
    kind: "read",
    capability: "instance|read-logs",
    summary: "What is known of an instance, as text files in a zip archive.",
  },
});
