import { jobKey, jobKeyOf } from "@steppe/state";
import { AllocClientStatus, type Allocation, type Job, TaskStateName } from "@steppe/structs";

import type { ServerContext } from "@steppe/server-context";
import { type ParsedRequest, withUrl } from "@steppe/pipeline";
import { errors } from "../../errors.js";
import { requireExec } from "../authorization.js";
import { parseID } from "../ids.js";
import type { Handlers } from "../nomad-context.js";

/** Job actions: commands that a job predefines for its tasks. */
export const jobActionHandlers = {
  listJobActions: (view, { params, namespace }) => {
    const job = view.get("jobs", jobKey(namespace, params.id));
    if (!job) throw errors.unknownJob({ jobID: params.id });
    return { data: actionsOf(job), index: job.ModifyIndex };
  },

  runJobAction: async (context, request) => {
    if (request.source.upgrade === undefined) throw errors.noWebSocket();
    // Any server may receive this request, so catch up with the leader first.
    await context.raft.readIndex();
    const jobID = request.params.id;
    const job = context.state.get("jobs", jobKey(request.namespace, jobID));
    if (!job) throw errors.unknownJob({ jobID });
    const action = request.query.get("action") ?? "";
    if (action === "") throw errors.actionMissing();
    const { alloc, task } = chooseTarget(context, request, job, action);
    requireExec(request, alloc, task);
    const node = context.state.get("nodes", alloc.NodeID);
    if (!node) throw errors.unknownNode({ id: alloc.NodeID });
    // The node agent takes the command from the allocation's own job version, and interpolates the task's environment.
    const query = new URLSearchParams({ action, task, namespace: alloc.Namespace });
    for (const name of ["tty", "ws_handshake"]) {
      const value = request.query.get(name);
      if (value !== undefined) query.set(name, value);
    }
    const url = `/v1/client/allocation/${alloc.ID}/exec?${query.toString()}`;
    return await context.nodeAgents.serve(node, withUrl(request.source, url));
  },
} satisfies Partial<Handlers>;

const actionsOf = (job: Job) =>
  job.TaskGroups.flatMap((group) =>
    group.Tasks.flatMap((task) =>
      (task.Actions ?? []).map((action) => ({ ...action, TaskName: task.Name, TaskGroupName: group.Name })),
    ),
  );

interface ActionTarget {
  readonly alloc: Allocation;
  readonly task: string;
}

/** Chooses where to run the action: in the named allocation, or in a random running one. @throws 400, 404 */
function chooseTarget(context: ServerContext, request: ParsedRequest<"id">, job: Job, action: string): ActionTarget {
  const { query } = request;
  const key = jobKey(job.Namespace, job.ID);
  const given = query.get("allocID") || query.get("alloc_id") || "";
  if (given !== "") {
    const id = parseID("alloc", given);
    const alloc = context.state.get("allocations", id);
    if (!alloc) throw errors.unknownAllocation({ id });
    if (jobKeyOf(alloc) !== key) throw errors.actionForeign({ id, jobID: job.ID });
    return { alloc, task: taskOf(request, alloc.Job, action, alloc.TaskGroup).task };
  }
  const { group, task } = taskOf(request, job, action, query.get("group") || undefined);
  const running = context.state
    .byIndex("allocations", "byJob", key)
    .filter((alloc) => alloc.TaskGroup === group && runs(alloc, task));
  const alloc = running[Math.floor(context.random.next() * running.length)];
  if (!alloc) throw errors.actionNowhere({ jobID: job.ID, task });
  return { alloc, task };
}

const runs = (alloc: Allocation, task: string): boolean =>
  alloc.ClientStatus === AllocClientStatus.running && alloc.TaskStates?.[task]?.State === TaskStateName.running;

/** The one task that has the action and matches the request's group and task. @throws 400, 404 */
function taskOf(request: ParsedRequest<"id">, job: Job, action: string, group: string | undefined) {
  const wanted = request.query.get("task") || undefined;
  const [found, ...more] = actionsOf(job).filter(
    ({ Name, TaskName, TaskGroupName }) =>
      Name === action && (wanted ?? TaskName) === TaskName && (group ?? TaskGroupName) === TaskGroupName,
  );
  if (!found) {
    const where = wanted === undefined ? "" : ` in task "${wanted}"`;
    throw errors.actionUnknown({ jobID: job.ID, action, where });
  }
  if (more.length > 0) throw errors.actionAmbiguous({ jobID: job.ID, action });
  return { group: found.TaskGroupName, task: found.TaskName };
}
