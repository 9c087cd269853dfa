// `steppe compose ps`.
import type { RowOf } from "@steppe/api";
import { ONE_OFF_META } from "@steppe/compose";
import { clientTerminal, findGroup, type Task } from "@steppe/structs";
import { reportedHealth } from "@steppe/structs/outcomes";

import { ageText, shortId } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { copyNumber, findReleased, type ReleasedService, requireService } from "./lookup.js";

type AllocationRow = RowOf<"listJobAllocations">;

/** A service without an allocation has a row too, in which only the first four are set. */
interface Copy extends Record<"Name" | "Service" | "Image" | "Status" | "Node" | "AllocID", string> {
  readonly CreateTime: number;
  readonly Ports: readonly string[];
}

export async function listCopies(invocation: Invocation): Promise<number> {
  const { api, args, flags, out } = invocation;
  const project = await findReleased(invocation);
  const named = args.map((name) => requireService(project, name).task.Name);
  const showsAll = flags.switch("all");
  const lasting = project.services.filter(({ job }) => job.Periodic ?? job.Type === "service");
  const all: Copy[] = [];
  for (const { ID: id } of project.rows.filter(({ Status, ParentID }) => showsAll || !ParentID || Status !== "dead")) {
    const allocations = await api.request("listJobAllocations", { id });
    const live = allocations.filter((each) => !clientTerminal(each));
    for (const each of showsAll ? allocations : live)
      for (const copy of await copiesOf(invocation, each)) all.push(copy);
    for (const service of lasting.filter(({ job }) => job.ID === id))
      if (!live.some(({ TaskGroup }) => TaskGroup === service.group.Name)) all.push(absentCopy(service));
  }
  const copies = all
    .filter(({ Service }) => named.length === 0 || named.includes(Service))
    .sort((a, b) => a.Name.localeCompare(b.Name, "en", { numeric: true }) || a.CreateTime - b.CreateTime);
  if (await invocation.printed(copies)) return 0;
  if (flags.switch("quiet"))
    for (const id of new Set(copies.map(({ AllocID }) => AllocID).filter(Boolean))) out.line(id);
  else out.table(["Name", "Image", "Status", "Node", "Allocation", "Created", "Ports"], copies.map(cellsOf));
  return 0;
}

function cellsOf({ Name, Image, Status, Node, AllocID, CreateTime, Ports }: Copy): string[] {
  const age = CreateTime ? ageText(CreateTime) : "";
  return [Name, Image, Status, Node, shortId(AllocID), age, Ports.join(", ")].map((cell) => cell || "-");
}

export const imageOf = ({ Config }: Task): string => (typeof Config?.["image"] === "string" ? Config["image"] : "");

/** The allocation has its own version of the job, which differs from the current one during a release. */
async function copiesOf({ api }: Invocation, row: AllocationRow): Promise<Copy[]> {
  const allocation = await api.find("getAllocation", { id: row.ID });
  if (allocation === undefined) return [];
  const Ports = (allocation.AllocatedResources.Shared.Ports ?? []).map(
    ({ Value, To, Count = 1 }) => `${Value}${Count > 1 ? `-${Value + Count - 1}` : ""}->${To || Value}`,
  );
  return (findGroup(allocation.Job, row.TaskGroup)?.Tasks ?? []).map((task) => ({
    Name: `${task.Name}-${allocation.Job.Meta?.[ONE_OFF_META] ? "run" : copyNumber(row)}`,
    Service: task.Name,
    Image: imageOf(task),
    Status: statusOf(row, task.Name),
    Node: row.NodeName,
    AllocID: row.ID,
    CreateTime: row.CreateTime,
    Ports,
  }));
}

function statusOf(row: AllocationRow, task: string): string {
  const { State, Events, Restarts = 0 } = row.TaskStates?.[task] ?? {};
  if (["unknown", "lost"].includes(row.ClientStatus)) return "node is down";
  const exit = Events?.findLast(({ Type }) => Type === "Terminated");
  const restarts = Restarts > 0 ? `, ${Restarts} restart${Restarts > 1 ? "s" : ""}` : "";
  if (State !== "running")
    return `${exit ? `exited (${exit.ExitCode})` : row.ClientStatus === "failed" ? "failed" : "not started"}${restarts}`;
  if (row.DesiredStatus !== "run") return "stopping";
  return `${reportedHealth(row) === "unhealthy" ? "unhealthy" : "running"}${restarts}`;
}

function absentCopy({ job, group, task }: ReleasedService): Copy {
  const waiting = job.Periodic ? `scheduled (${job.Periodic.Specs.join()})` : "not running";
  const Status = job.Stop || group.Count === 0 ? "stopped" : waiting;
  const { Name } = task;
  return { Name, Service: Name, Image: imageOf(task), Status, Node: "", AllocID: "", CreateTime: 0, Ports: [] };
}
