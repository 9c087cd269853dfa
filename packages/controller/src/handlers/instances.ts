import type { HandlersOf, ServerContext } from "@steppe/server-context";
import type { ReadResult } from "@steppe/pipeline";
import type { ReadView } from "@steppe/state";
import { AllocClientStatus, clientTerminal, decode, type EngineInstance } from "@steppe/structs";

import type { instanceEndpoints } from "../endpoints/instances.js";
import { errors } from "../errors.js";
import { allocUpdate } from "../hosts/alloc-updates.js";
import { lossEvaluations } from "../hosts/status-report.js";
import { registerInstance } from "../instances/registration.js";
import { checkIn, pollWork } from "../instances/work-poll.js";
import { workView } from "../instances/work-view.js";
import { zipArchive } from "../instances/zip.js";
import type { ControllerDependencies } from "../dependencies.js";
import { type InstanceStatus, InstanceStatusSchema, WorkRequestSchema } from "../schemas/work.js";

/** Engine instances: registration, check-ins and work polling. */
export function instanceHandlers(deps: ControllerDependencies): HandlersOf<typeof instanceEndpoints> {
  return {
    registerInstance: (context, request) => registerInstance(context, deps, request, ""),
    registerHostInstance: (context, request) => registerInstance(context, deps, request, request.params.id),

    getWork: async (context, request) => {
      const instance = instanceOf(context.state, request.params.id);
      const result = await pollWork(context, deps, instance, decode(WorkRequestSchema, request.body));
      return { data: { success: true, result } };
    },

    updateInstanceStatus: async (context, request) => {
      const instance = instanceOf(context.state, request.params.id);
      await checkIn(context, deps, instance, decode(InstanceStatusSchema, request.body));
      return { status: 201 };
    },

    terminateInstance: async (context, request) => {
      await terminate(context, instanceOf(context.state, request.params.id));
      return { status: 204 };
    },

    getInstanceStatus: (view, { params }) => {
      const instance = instanceOf(view, params.id);
      return { data: statusOf(view, deps, instance), index: instance.ModifyIndex };
    },

    getInstanceWork: (view, { params }) => {
      const instance = instanceOf(view, params.id);
      const items = view.byIndex("workItems", "byInstance", instance.ID);
      const status = deps.statuses.get(instance.ID);
      const result = {
        workItem: items.map(workView),
        workRequestDetails: status?.workRequestDetails ?? "",
        workRequestID: items[0]?.Lease?.WorkRequestID ?? "",
        workRequestStatus: items.length > 0 ? "running" : status?.workRequestStatus || "complete",
      };
      return { data: { result, success: true }, index: view.tableIndex("workItems", "engineInstances") };
    },

    getInstanceLogs: (view, { params }, context) => logsOf(view, deps, instanceOf(view, params.id), context),
  };
}

/** @throws `instanceNotFound` */
function instanceOf(view: Pick<ReadView, "get">, id: string): EngineInstance {
  const instance = view.get("engineInstances", id.toLowerCase());
  if (instance === undefined) throw errors.instanceNotFound({ id });
  return instance;
}

/**
 * Terminates an instance at its own or an operator's request. Its launch completes, and is replaced if the job needs
 * it.
 */
async function terminate(context: ServerContext, instance: EngineInstance): Promise<void> {
  const { state, clock } = context;
  if (instance.Status === "terminated") return;
  const nowMs = clock.nowMs();
  const alloc = state.get("allocations", instance.LaunchID);
  const allocs =
    alloc === undefined || clientTerminal(alloc)
      ? []
      : [allocUpdate(alloc, AllocClientStatus.complete, "The engine instance has ended", nowMs)];
  await context.propose("instancesEnd", {
    instances: [{ id: instance.ID, reason: "it has ended" }],
    allocs,
    evaluations: lossEvaluations(context, allocs),
    nowMs,
  });
}

function statusOf(view: ReadView, deps: ControllerDependencies, instance: EngineInstance): InstanceStatus {
  const known = deps.statuses.get(instance.ID);
  if (known !== undefined) return known;
  const working = view.byIndex("workItems", "byInstance", instance.ID).length > 0;
  const empty = decode(InstanceStatusSchema, { hostID: instance.HostID, mode: working ? "processing" : "idle" });
  return { ...empty, taskStatuses: [] };
}

/** A zip archive of what the instance and its host have reported. The servers cannot read the host's disk. */
function logsOf(
  view: ReadView,
  deps: ControllerDependencies,
  instance: EngineInstance,
  { clock }: ServerContext,
): ReadResult {
  const host = deps.reports.last(instance.HostID);
  const container = host?.containerStatus?.find(({ launchID }) => launchID !== "" && launchID === instance.LaunchID);
  const { TokenHash: _, ...publicFields } = instance;
  const files = {
    "instance.json": JSON.stringify(publicFields, null, 2),
    "status.json": JSON.stringify(statusOf(view, deps, instance), null, 2),
    ...(container === undefined || container.logTail === "" ? {} : { "container.log": container.logTail }),
  };
  const bytes = zipArchive(files, clock.nowMs());
  return { bytes, contentType: "application/zip", index: instance.ModifyIndex };
}
