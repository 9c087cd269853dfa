import type { HandlersOf, ServerContext } from "@steppe/access";
import type { ReadResult } from "@steppe/pipeline";
import type { ReadView } from "@steppe/state";
import { AllocClientStatus, clientTerminal, decode, type EngineInstance } from "@steppe/structs";

import type { instanceEndpoints } from "../endpoints/instances.js";
import { errors } from "../errors.js";
import { allocUpdate } from "../hosts/alloc-updates.js";
import { lossEvaluations } from "../hosts/status-report.js";
import { registerInstance } from "../instances/registration.js";
import { checkIn, workFor } from "../instances/turns.js";
import { workView } from "../instances/work-view.js";
import { zipArchive } from "../instances/zip.js";
import type { ControllerParts } from "../parts.js";
import { type InstanceStatus, InstanceStatusSchema, WorkRequestSchema } from "../schemas/work.js";

/** Engine instances: registering, checking in, and working. */
export function instanceHandlers(parts: ControllerParts): HandlersOf<typeof instanceEndpoints> {
  return {
    registerInstance: (context, request) => registerInstance(context, parts, request, ""),
    registerHostInstance: (context, request) => registerInstance(context, parts, request, request.params.id),

    getWork: async (context, request) => {
      const instance = instanceOf(context.state, request.params.id);
      const result = await workFor(context, parts, instance, decode(WorkRequestSchema, request.body));
      return { data: { success: true, result } };
    },

    updateInstanceStatus: async (context, request) => {
      const instance = instanceOf(context.state, request.params.id);
      await checkIn(context, parts, instance, decode(InstanceStatusSchema, request.body));
      return { status: 201 };
    },

    terminateInstance: async (context, request) => {
      await terminate(context, instanceOf(context.state, request.params.id));
      return { status: 204 };
    },

    getInstanceStatus: (view, { params }) => {
      const instance = instanceOf(view, params.id);
      return { data: statusOf(view, parts, instance), index: instance.ModifyIndex };
    },

    getInstanceWork: (view, { params }) => {
      const instance = instanceOf(view, params.id);
      const items = view.byIndex("workItems", "byInstance", instance.ID);
      const status = parts.statuses.get(instance.ID);
      const result = {
        workItem: items.map(workView),
        workRequestDetails: status?.workRequestDetails ?? "",
        workRequestID: items[0]?.Lease?.WorkRequestID ?? "",
        workRequestStatus: items.length > 0 ? "running" : status?.workRequestStatus || "complete",
      };
      return { data: { result, success: true }, index: view.tableIndex("workItems", "engineInstances") };
    },

    getInstanceLogs: (view, { params }, context) => logsOf(view, parts, instanceOf(view, params.id), context),
  };
}

/** @throws `instanceNotFound` */
function instanceOf(view: Pick<ReadView, "get">, id: string): EngineInstance {
  const instance = view.get("engineInstances", id.toLowerCase());
  if (instance === undefined) throw errors.instanceNotFound({ id });
  return instance;
}

/** An instance that ends by itself has done what it was there for: its launch is complete, and replaced where one is wanted. */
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

function statusOf(view: ReadView, parts: ControllerParts, instance: EngineInstance): InstanceStatus {
  const known = parts.statuses.get(instance.ID);
  if (known !== undefined) return known;
  const working = view.byIndex("workItems", "byInstance", instance.ID).length > 0;
  const empty = decode(InstanceStatusSchema, { hostID: instance.HostID, mode: working ? "processing" : "idle" });
  return { ...empty, taskStatuses: [] };
}

/** What the servers know of an instance: they have what it and its host have told, not what is on the host's disk. */
function logsOf(
  view: ReadView,
  parts: ControllerParts,
  instance: EngineInstance,
  { clock }: ServerContext,
): ReadResult {
  const host = parts.reports.last(instance.HostID);
  const container = host?.containerStatus?.find(({ launchID }) => launchID !== "" && launchID === instance.LaunchID);
  const { TokenHash: _, ...shown } = instance;
  const files = {
    "instance.json": JSON.stringify(shown, null, 2),
    "status.json": JSON.stringify(statusOf(view, parts, instance), null, 2),
    ...(container === undefined || container.logTail === "" ? {} : { "container.log": container.logTail }),
  };
  const bytes = zipArchive(files, clock.nowMs());
  return { bytes, contentType: "application/zip", index: instance.ModifyIndex };
}
