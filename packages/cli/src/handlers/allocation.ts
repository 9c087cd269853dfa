import type { ResponseOf } from "@steppe/api";

import { errors } from "../errors.js";
import { ageText, idText, sizeText, timeText } from "../formatting.js";
import type { Invocation } from "../invocation.js";
import { byId } from "../request.js";
import type { Usage } from "./allocation-statistics.js";
import { followEvaluation } from "./job-run.js";
import { resolveId, resolveJob } from "./resolve.js";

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
      const { printAllocations } = await import("./job-status.js");
      printAllocations(invocation, rows);
    }
    return 0;
  }
  const alloc = await loadAllocation(invocation, invocation.arg(0));
  if (await invocation.printed(alloc)) return 0;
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
        `${port.HostIP}:${port.Value}${(port.To ?? 0) > 0 ? ` -> ${port.To}` : ""}`,
      ]),
    );
  }
  const { currentUsage, printAllocationStatistics } = await import("./allocation-statistics.js");
  if (flags.switch("stats")) await printAllocationStatistics(invocation, alloc);
  if (flags.switch("short")) {
    printLastEvents(invocation, alloc);
    return 0;
  }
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

function printLastEvents({ out }: Invocation, { TaskStates }: Allocation): void {
  const rows = Object.entries(TaskStates ?? {}).map(([name, { State, Events }]) => {
    const last = Events?.at(-1);
    return [name, State, last?.Type, timeText(last?.Time)];
  });
  if (rows.length === 0) return;
  out.line();
  out.heading("Tasks");
  out.table(["Name", "State", "Last Event", "Time"], rows);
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

/** Returns the task that the user named, or the allocation's only task. */
export function taskOf(alloc: Allocation, given: string | undefined): string {
  const group = alloc.Job?.TaskGroups.find((one) => one.Name === alloc.TaskGroup);
  const names = (group?.Tasks ?? []).map((task) => task.Name);
  if (given !== undefined && given !== "") {
    if (!names.includes(given))
      throw errors.invalid({ reason: `the allocation has no task "${given}"; it has ${names.join(", ")}` });
    return given;
  }
  if (names.length !== 1)
    throw errors.invalid({ reason: `the allocation has several tasks; name one of ${names.join(", ")}` });
  return names[0] ?? "";
}

/**
 * The allocation that the first argument names. With -job the argument names a job, and a running allocation is
 * preferred.
 */
export async function targetAllocation(invocation: Invocation): Promise<Allocation> {
  if (!invocation.flags.switch("job")) return loadAllocation(invocation, invocation.arg(0));

  const name = await resolveJob(invocation.api, invocation.arg(0));
  const group = invocation.flags.text("group");
  const all = await invocation.api.request("listJobAllocations", byId(name));
  const rows = all.filter((row) => group === undefined || row.TaskGroup === group);
  const running = rows.find((row) => row.ClientStatus === "running") ?? rows[0];
  if (running === undefined) throw errors.notFound({ kind: "allocation", id: name.ID });
  return invocation.api.request("getAllocation", { id: running.ID });
}

/** The assumed length of a line. The API takes an offset in bytes, and -n counts lines. */
const LINE_BYTES = 120;

export async function showLogs(invocation: Invocation): Promise<number> {
  const { api, flags } = invocation;
  const alloc = await targetAllocation(invocation);
  const task = taskOf(alloc, flags.text("task") ?? invocation.args[1]);
  const lines = flags.number("n");
  const tail = flags.switch("tail") || lines !== undefined;
  const bytes = flags.number("c") ?? (lines !== undefined ? lines * LINE_BYTES : 4096);
  const type = flags.switch("stderr") ? "stderr" : "stdout";
  const follow = flags.switch("f");
  const query = { task, type, follow, plain: true, origin: tail ? "end" : "start", offset: tail ? bytes : 0 };
  await copy(await api.stream("streamAllocationLogs", { ...byId(alloc, query), timeoutMs: 0 }), lines, follow);
  return 0;
}

/**
 * Copies the stream to standard output, or only its last `lines`. With `follow` that limit applies to the first chunk,
 * and later output is copied whole.
 */
async function copy(stream: AsyncIterable<Buffer>, lines: number | undefined, follow: boolean): Promise<void> {
  const chunks: Buffer[] = [];
  let isFirst = true;
  for await (const chunk of stream) {
    if (lines === undefined) process.stdout.write(chunk);
    else if (follow) process.stdout.write(isFirst ? lastLines(chunk, lines) : chunk);
    else chunks.push(chunk);
    isFirst = false;
  }
  const text = Buffer.concat(chunks).toString().trimEnd();
  if (lines !== undefined && text !== "") process.stdout.write(`${text.split("\n").slice(-lines).join("\n")}\n`);
}

function lastLines(bytes: Buffer, count: number): Buffer {
  const newline = 10;
  let at = bytes.at(-1) === newline ? bytes.length - 1 : bytes.length;
  for (let left = count; left > 0; left--) {
    at = at <= 0 ? -1 : bytes.lastIndexOf(newline, at - 1);
    if (at < 0) return bytes;
  }
  return bytes.subarray(at + 1);
}

export async function showFiles(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const alloc = await targetAllocation(invocation);
  const path = invocation.args[1] ?? "/";
  const request = byId(alloc, { path });
  const info = await api.request("statAllocationFile", request);
  const describe = (file: typeof info): (string | number)[] => [
    file.FileMode,
    flags.switch("H") || !flags.has("bytes") ? sizeText(file.Size) : file.Size,
    file.ModTime.replace(/\.\d+/, ""),
    file.IsDir ? `${file.Name}/` : file.Name,
  ];
  if (flags.switch("stat")) {
    out.table(["Mode", "Size", "Modified Time", "Name"], [describe(info)]);
    return 0;
  }
  if (info.IsDir) {
    const files = await api.request("listAllocationFiles", request);
    if (!(await invocation.printed(files))) out.table(["Mode", "Size", "Modified Time", "Name"], files.map(describe));
    return 0;
  }
  const lines = flags.number("n");
  const fromTheEnd = flags.switch("f") || flags.switch("tail") || lines !== undefined;
  const offset = flags.number("c") ?? (lines === undefined ? 4096 : lines * LINE_BYTES);
  const stream = fromTheEnd
    ? await api.stream("streamAllocationFile", {
        ...byId(alloc, { path, follow: flags.switch("f"), plain: true, origin: "end", offset }),
        timeoutMs: 0,
      })
    : await api.stream("catAllocationFile", request);
  await copy(stream, lines, flags.switch("f"));
  return 0;
}

export async function restartAllocation(invocation: Invocation): Promise<number> {
  const { api, flags } = invocation;
  const alloc = await loadAllocation(invocation, invocation.arg(0));
  const given = flags.text("task") ?? invocation.args[1];
  const TaskName = given === undefined ? "" : taskOf(alloc, given);
  await api.request("restartAllocation", { ...byId(alloc), body: { TaskName, AllTasks: flags.switch("all-tasks") } });
  invocation.out.line(`Allocation "${idText(alloc.ID, invocation.verbose)}" restarted`);
  return 0;
}

export async function signalAllocation(invocation: Invocation): Promise<number> {
  const { api, flags } = invocation;
  const alloc = await loadAllocation(invocation, invocation.arg(0));
  const given = flags.text("task") ?? invocation.args[1];
  const Task = given === undefined ? "" : taskOf(alloc, given);
  const Signal = flags.text("s") ?? "SIGKILL";
  await api.request("signalAllocation", { ...byId(alloc), body: { Signal, Task } });
  return 0;
}

export async function stopAllocation(invocation: Invocation): Promise<number> {
  const { api, flags } = invocation;
  const alloc = await loadAllocation(invocation, invocation.arg(0));
  const query = { no_shutdown_delay: flags.switch("no-shutdown-delay") || undefined };
  const response = await api.request("stopAllocation", byId(alloc, query));
  if (!flags.switch("detach")) return followEvaluation(invocation, response);
  invocation.out.line(response.EvalID);
  return 0;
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
      ["Name", "Service", "Task", "Mode", "Status", "Last", "Output"],
      rows.map((one) => [
        one.Check,
        one.Service,
        one.Task || "(group)",
        one.Mode,
        one.Status,
        ageText(one.Timestamp * 1e9),
        one.Output,
      ]),
    );
  return 0;
}
