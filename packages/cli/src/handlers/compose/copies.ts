// `steppe compose ps`.
import type { RowOf } from "@steppe/api";
import { ONE_OFF_META, unreleasedSchedules } from "@steppe/compose";
import { clientTerminal, findGroup, type Task } from "@steppe/structs";

import { errors } from "../../errors.js";
import { ageText, shortId } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import type { ProjectJobRow } from "../../objects/project-jobs.js";
import { findLostThatMayRun } from "../../waiting/unreachable.js";
import { type CopyStatus, NO_STATUS, STATES, statusOf } from "../jobs/copy-status.js";
import { copyNumber, findReleased, type ReleasedProject, type ReleasedService, requireService } from "./lookup.js";
import { warnOfSchedules } from "./unfinished-release.js";

type AllocationRow = RowOf<"listJobAllocations">;

/** A service without an allocation has a row too, in which only the names, `Image` and `Status` are set. */
interface Copy extends CopyStatus, Record<"Name" | "Service" | "Image" | "Node" | "AllocID", string> {
  readonly CreateTime: number;
  readonly Ports: readonly string[];
}

export async function listCopies(invocation: Invocation): Promise<number> {
  const { api, args, flags } = invocation;
  checkFlags(invocation);
  const project = await findReleased(invocation);
  const named = args.map((name) => requireService(project, name).task.Name);
  const states = flags.list("status");
  const showsAll = flags.switch("all") || states.length > 0;
  const lasting = project.services.filter(({ job }) => job.Periodic ?? job.Type === "service");
  const all: Copy[] = [];
  for (const { ID: id } of project.rows.filter((row) => showsAll || !isEndedLaunch(row))) {
    const allocations = await api.request("listJobAllocations", { id });
    const mayRun = new Set((await findLostThatMayRun(invocation, allocations)).map(({ ID }) => ID));
    const live = allocations.filter((each) => !clientTerminal(each) || mayRun.has(each.ID));
    for (const each of showsAll ? allocations : live)
      for (const copy of await copiesOf(invocation, each)) all.push(copy);
    for (const service of lasting.filter(({ job }) => job.ID === id))
      if (!live.some(({ TaskGroup }) => TaskGroup === service.group.Name)) all.push(absentCopy(service));
  }
  const copies = all
    .filter(({ Service }) => named.length === 0 || named.includes(Service))
    .filter(({ State }) => states.length === 0 || states.includes(State))
    .sort((a, b) => a.Name.localeCompare(b.Name, "en", { numeric: true }) || a.CreateTime - b.CreateTime);
  if (await invocation.printed(copies)) return 0;
  printCopies(invocation, project.name, copies);
  if (!flags.switch("quiet") && !flags.switch("services") && flags.text("format") !== "json")
    await warnOfRelease(invocation, project);
  return 0;
}

/** A launch is dead also when its node does not respond. */
const isEndedLaunch = ({ ParentID, Status, JobSummary }: ProjectJobRow): boolean =>
  Boolean(ParentID) &&
  Status === "dead" &&
  Object.values(JobSummary?.Summary ?? {}).every(({ Lost, Unknown }) => !Lost && !Unknown);

async function warnOfRelease(invocation: Invocation, { name, rows }: ReleasedProject): Promise<void> {
  if (!rows.some(({ ID }) => ID === name)) return;
  const versions = (await invocation.api.find("listJobVersions", { id: name }))?.Versions ?? [];
  warnOfSchedules(invocation, versions, unreleasedSchedules(versions, rows));
}

function checkFlags({ flags }: Invocation): void {
  const format = flags.text("format") ?? "table";
  if (!["table", "json"].includes(format))
    throw errors.flagValue({ flag: "format", expected: "table or json (-t takes a template)", value: format });
  const state = flags.list("status").find((given) => !STATES.some((known) => known === given));
  if (state !== undefined)
    throw errors.flagValue({ flag: "status", expected: `one of ${STATES.join(", ")}`, value: state });
}

/** Compose lists containers, so only the table has the services without a copy. */
function printCopies({ flags, out }: Invocation, Project: string, copies: readonly Copy[]): void {
  const existing = copies.filter(({ AllocID }) => AllocID);
  const printOnce = (lines: string[]): void => new Set(lines).forEach((line) => out.line(line));
  if (flags.switch("quiet")) printOnce(existing.map(({ AllocID }) => AllocID));
  else if (flags.switch("services")) printOnce(existing.map(({ Service }) => Service));
  else if (flags.text("format") === "json")
    for (const { AllocID: ID, Ports, ...rest } of existing)
      out.line(JSON.stringify({ ID, Project, ...rest, Ports: Ports.join(", ") }));
  else out.table(["Name", "Image", "Status", "Node", "Allocation", "Created", "Ports"], copies.map(cellsOf));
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
    ...statusOf(row, task.Name),
    Node: row.NodeName,
    AllocID: row.ID,
    CreateTime: row.CreateTime,
    Ports,
  }));
}

function absentCopy({ job, group, task }: ReleasedService): Copy {
  const waiting = job.Periodic ? `scheduled (${job.Periodic.Specs.join()})` : "not running";
  const Status = job.Stop || group.Count === 0 ? "stopped" : waiting;
  const { Name } = task;
  return {
    Name,
    Service: Name,
    Image: imageOf(task),
    ...NO_STATUS,
    Status,
    Node: "",
    AllocID: "",
    CreateTime: 0,
    Ports: [],
  };
}
