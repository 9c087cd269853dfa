import type { ResponseOf } from "@steppe/api";
import { NS_PER_SECOND, SteppeError } from "@steppe/shared";
import { heldInstances } from "@steppe/structs/devices";

import { errors } from "../../errors.js";
import { ageText, idText, sizeText, timeText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { namespacesOfJob, resolveId, resolveJob, undefinedIfDenied } from "../../objects/resolve.js";
import { newestFirst, printAllocations } from "../../objects/tables.js";
import { targetId } from "../../objects/target.js";
import { byId, jobOf } from "../../request.js";
import { allocationsOfLastRun } from "../jobs/last-run.js";
import { awaitStop } from "../../waiting/jobs.js";
import { DONE, EXIT, report } from "../../waiting/verdict.js";
import { judgePlacement, monitorEvaluation } from "../deployments/monitor.js";
import type { Usage } from "./allocation-statistics.js";

type Allocation = ResponseOf<"getAllocation">;

export async function loadAllocation(invocation: Invocation, prefix: string): Promise<Allocation> {
  const id = await resolveId(invocation.api, "allocation", prefix);
  return invocation.api.request("getAllocation", { id });
}

export async function showAllocation(invocation: Invocation): Promise<number> {
  const { api, flags, out, verbose } = invocation;
  if (invocation.args.length === 0) {
    const rows = await api.request("listAllocations");
    if (!(await invocation.printed(rows))) {
      printAllocations(invocation, rows);
    }
    return 0;
  }
  const alloc = await loadAllocation(invocation, invocation.arg(0));
  if (await invocation.printed(alloc)) return 0;
  if (flags.switch("short")) {
    await printShort(invocation, alloc);
    return 0;
  }
  out.pairs([
    ["ID", alloc.ID],
    ["Eval ID", idText(alloc.EvalID, verbose)],
    ["Name", alloc.Name],
    ["Node ID", idText(alloc.NodeID, verbose)],
    ["Node Name", alloc.NodeName],
    ["Job ID", alloc.JobID],
    ["Job Version", alloc.Job?.Version],
    ["Client Status", alloc.ClientStatus],
    ["Client Description", alloc.ClientDescription],
    ["Desired Status", alloc.DesiredStatus],
    ["Desired Description", alloc.DesiredDescription],
    ["Created", ageText(alloc.CreateTime)],
    ["Modified", ageText(alloc.ModifyTime)],
    ...(alloc.DeploymentID ? ([["Deployment ID", idText(alloc.DeploymentID, verbose)]] as const) : []),
    ...(alloc.DeploymentStatus ? ([["Deployment Health", healthText(alloc.DeploymentStatus.Healthy)]] as const) : []),
    ...(alloc.NextAllocation ? ([["Replacement Alloc ID", idText(alloc.NextAllocation, verbose)]] as const) : []),
  ]);
  const ports = alloc.AllocatedResources?.Shared.Ports ?? [];
  if (ports.length > 0) {
    out.line();
    out.heading("Allocation Addresses");
    out.table(
      ["Label", "Dynamic", "Address"],
      ports.map((port) => [
        port.Label,
        "yes",
        `${port.HostIP}:${port.Value}${port.Count ? `-${port.Value + port.Count - 1}` : ""}${(port.To ?? 0) > 0 ? ` -> ${port.To}` : ""}`,
      ]),
    );
  }
  const { currentUsage, printAllocationStatistics } = await import("./allocation-statistics.js");
  if (flags.switch("stats")) await printAllocationStatistics(invocation, alloc);
  const runs = alloc.ClientStatus === "running";
  if (runs) await printServiceChecks(invocation, alloc);
  printTasks(invocation, alloc, runs ? await currentUsage(invocation, alloc) : new Map());
  return 0;
}

/**
 * Prints the results of the services' checks. If the node is unreachable they are omitted, and the rest is still
 * printed.
 */
async function printServiceChecks({ api, out }: Invocation, alloc: Allocation): Promise<void> {
  const checks = await api.request("listAllocationChecks", byId(alloc)).catch(() => null);
  const rows = Object.values(checks ?? {});
  if (rows.length === 0) return;
  out.line();
  out.heading("Nomad Service Checks");
  out.table(
    ["Service", "Task", "Name", "Mode", "Status"],
    rows.map((one) => [one.Service, one.Task || "(group)", one.Check, one.Mode, one.Status]),
  );
}

async function printShort(invocation: Invocation, alloc: Allocation): Promise<void> {
  const { flags, out } = invocation;
  out.pairs([
    ["ID", alloc.ID],
    ["Name", alloc.Name],
    ["Created", ageText(alloc.CreateTime)],
    ["Modified", ageText(alloc.ModifyTime)],
  ]);
  if (flags.switch("stats"))
    await (await import("./allocation-statistics.js")).printAllocationStatistics(invocation, alloc);
  const tasks = alloc.Job?.TaskGroups.find(({ Name }) => Name === alloc.TaskGroup)?.Tasks;
  const rows = Object.entries(alloc.TaskStates ?? {}).map(([name, { State, Events }]) => {
    const last = Events?.at(-1);
    const lifecycle = tasks?.find(({ Name }) => Name === name)?.Lifecycle;
    const stage = lifecycle ? `${lifecycle.Hook}${lifecycle.Sidecar ? " sidecar" : ""}` : "main";
    return [name, State, last?.Type, timeText(last?.Time), stage];
  });
  if (rows.length === 0) return;
  out.line();
  out.heading("Tasks");
  out.table(["Name", "State", "Last Event", "Time", "Lifecycle"], rows);
}

const healthText = (healthy: boolean | null): string =>
  healthy === null ? "unset" : healthy ? "healthy" : "unhealthy";

function printTasks({ out }: Invocation, alloc: Allocation, usage: ReadonlyMap<string, Usage>): void {
  for (const [name, state] of Object.entries(alloc.TaskStates ?? {})) {
    const resources = alloc.AllocatedResources?.Tasks?.[name];
    out.line();
    out.heading(`Task "${name}" is "${state.State}"${state.Failed ? " (failed)" : ""}`);
    if (resources) {
      out.line("Task Resources:");
      const used = usage.get(name);
      const [cpu, memory] = used === undefined ? ["", ""] : [`${used.cpuMHz}/`, `${sizeText(used.memoryBytes)}/`];
      const disk = `${alloc.AllocatedResources?.Shared.DiskMB} MiB`;
      out.table(
        ["CPU", "Memory", "Disk"],
        [[`${cpu}${resources.Cpu.CpuShares} MHz`, `${memory}${resources.Memory.MemoryMB} MiB`, disk]],
      );
      const task = alloc.Job?.TaskGroups.find(({ Name }) => Name === alloc.TaskGroup)?.Tasks.find(
        ({ Name }) => Name === name,
      );
      const counted = task?.Resources.Custom ?? [];
      if (counted.length > 0) out.pairs(counted.map(({ Name, Count }) => [`Resource ${Name}`, Count]));
      const held = heldInstances(resources).map((one) => [one.name, one.id]);
      if (held.length > 0) {
        out.line();
        out.table(["Device or Resource", "ID"], held);
      }
    }
    out.line();
    out.pairs([
      ["Started At", state.StartedAt],
      ["Finished At", state.FinishedAt ?? "N/A"],
      ["Total Restarts", state.Restarts],
    ]);
    out.line();
    out.line("Recent Events:");
    out.table(
      ["Time", "Type", "Description"],
      (state.Events ?? [])
        .slice(-10)
        .reverse()
        .map((event) => [timeText(event.Time), event.Type, event.DisplayMessage]),
    );
  }
}

/** Returns the task that the user named, or the allocation's only task besides those of its sidecars. */
export function taskOf(alloc: Allocation, given: string | undefined): string {
  const group = alloc.Job?.TaskGroups.find((one) => one.Name === alloc.TaskGroup);
  const names = (group?.Tasks ?? []).map((task) => task.Name);
  if (given !== undefined && given !== "") {
    if (!names.includes(given))
      throw errors.invalid({ reason: `the allocation has no task "${given}"; it has ${names.join(", ")}` });
    return given;
  }
  const own = (group?.Tasks ?? []).filter(({ Kind }) => !Kind.startsWith("connect-proxy:"));
  if (own.length !== 1)
    throw errors.invalid({ reason: `the allocation has several tasks; name one of ${names.join(", ")}` });
  return own[0]?.Name ?? "";
}

/**
 * The allocation that the first argument names. With -job the argument names a job, and a running allocation is
 * preferred. If none runs, the newest is taken, because its failure is the one that the user looks for.
 */
export async function targetAllocation(
  invocation: Invocation,
  findJob = (given: string) => resolveJob(invocation.api, given),
): Promise<Allocation> {
  if (!invocation.flags.switch("job")) return loadAllocationOrSuggestJob(invocation, invocation.arg(0));

  const name = await findJob(invocation.arg(0));
  const group = invocation.flags.text("group");
  const own = await invocation.api.request("listJobAllocations", byId(name));
  const all = own.length > 0 ? own : await allocationsOfLastRun(invocation, name);
  const rows = all.filter((row) => group === undefined || row.TaskGroup === group);
  const task = invocation.flags.text("task");
  const having = rows.filter((row) => task !== undefined && row.TaskStates?.[task]);
  const candidates = having.length > 0 ? having : rows;
  const chosen = candidates.find((row) => row.ClientStatus === "running") ?? newestFirst(candidates)[0];
  if (chosen === undefined) throw errors.notFound({ kind: "allocation", id: name.ID });
  return invocation.api.request("getAllocation", { id: chosen.ID });
}

async function loadAllocationOrSuggestJob(invocation: Invocation, id: string): Promise<Allocation> {
  try {
    return await loadAllocation(invocation, id);
  } catch (error) {
    const isUnknown = error instanceof SteppeError && error.code === "notFound";
    const namespaces = isUnknown ? await namespacesOfJob(invocation.api, id) : [];
    if (namespaces.length === 0) throw error;
    const elsewhere = namespaces.includes(invocation.api.namespace ?? "default") ? "" : ` -namespace=${namespaces[0]}`;
    const merged =
      invocation.command.name === "alloc logs" ? ` for one copy, or use \`steppe job logs${elsewhere} ${id}\`` : "";
    throw errors.notFoundWithHint({ kind: "allocation", id, hint: `it is a job: add -job${elsewhere}${merged}` });
  }
}

/** The allocation that a command restarts or signals, and its task, or "" for all. */
async function taskToInterrupt(invocation: Invocation): Promise<{ id: string; task: string }> {
  const id = await targetId(invocation, "allocation", invocation.arg(0));
  const given = invocation.flags.text("task") ?? invocation.args[1];
  if (given === undefined) return { id, task: "" };
  const alloc = await invocation.api.request("getAllocation", { id }).catch(undefinedIfDenied);
  return { id, task: alloc ? taskOf(alloc, given) : given };
}

export async function restartAllocation(invocation: Invocation): Promise<number> {
  const { api, flags } = invocation;
  const { id, task: TaskName } = await taskToInterrupt(invocation);
  await api.request("restartAllocation", { id, body: { TaskName, AllTasks: flags.switch("all-tasks") } });
  invocation.out.line(`Allocation "${idText(id, invocation.verbose)}" is being restarted`);
  return 0;
}

export async function signalAllocation(invocation: Invocation): Promise<number> {
  const { api, flags } = invocation;
  const { id, task: Task } = await taskToInterrupt(invocation);
  const Signal = flags.text("s") ?? "SIGKILL";
  await api.request("signalAllocation", { id, body: { Signal, Task } });
  return 0;
}

export async function stopAllocation(invocation: Invocation): Promise<number> {
  const { api, flags } = invocation;
  const alloc = await api.request("getAllocation", { id: await targetId(invocation, "allocation", invocation.arg(0)) });
  // As in Nomad, running batch work again counts as an attempt to reschedule it.
  const reschedule = alloc.Job.Type === "batch" || undefined;
  const query = { no_shutdown_delay: flags.switch("no-shutdown-delay") || undefined, reschedule };
  const response = await api.request("stopAllocation", byId(alloc, query));
  if (flags.switch("detach")) {
    invocation.out.line(response.EvalID);
    return 0;
  }
  const { evaluation } = await monitorEvaluation(invocation, response.EvalID);
  const placement = judgePlacement(evaluation);
  if (placement.code === EXIT.failed) return report(invocation, placement);
  const stop = await awaitStop(invocation, jobOf(alloc), ({ ID }) => ID === alloc.ID);
  return report(invocation, stop === DONE ? placement : stop);
}

export async function showChecks(invocation: Invocation): Promise<number> {
  const { api, out } = invocation;
  const alloc = await loadAllocation(invocation, invocation.arg(0));
  const checks = await api.request("listAllocationChecks", byId(alloc));
  if (await invocation.printed(checks)) return 0;
  const rows = Object.values(checks ?? {});
  if (rows.length === 0) out.line("No checks");
  else
    out.table(
      [...(invocation.verbose ? ["ID"] : []), "Name", "Service", "Task", "Mode", "Status", "Last", "Output"],
      rows.map((one) => [
        ...(invocation.verbose ? [one.ID] : []),
        one.Check,
        one.Service,
        one.Task || "(group)",
        one.Mode,
        one.Status,
        ageText(one.Timestamp * NS_PER_SECOND),
        one.Output,
      ]),
    );
  return 0;
}
