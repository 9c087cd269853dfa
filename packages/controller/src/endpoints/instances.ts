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
    summary: "Registers an engine instance. Returns its ID, its token, and whether it should run.",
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
    summary: "Settles finished work, and leases the next work item of the requested engines.",
  },
  updateInstanceStatus: {
    ...instancePaths("updatestatus"),
    method: "PUT",
    kind: "write",
    body: "required",
    capability: "instance",
    bodySchema: InstanceStatusSchema,
    summary: "An instance's check-in, which renews its leases. 201 without a body.",
  },
  terminateInstance: {
    ...instancePaths("terminate"),
    method: "PUT",
    kind: "write",
    body: "optional",
    capability: "instance|alloc-lifecycle",
    summary: "Terminates an instance. Its work returns to the queue. 204.",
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
    summary: "The work items that an instance has leased.",
  },
  getInstanceLogs: {
    ...instancePaths("logs"),
    method: "GET",
    kind: "read",
    capability: "instance|read-logs",
    summary: "An instance's details, status and log tail, as a zip archive.",
  },
});
