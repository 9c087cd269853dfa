import type { ListResponse } from "@steppe/api";
import { firstNames } from "@steppe/shared";
import type { Allocation, Node } from "@steppe/structs";
import { failedEngines } from "@steppe/structs/container-engines";
import { stopDelayReason } from "@steppe/structs/outcomes";
import { clientTerminal, runsOnEveryNode, serverTerminal, wasInterrupted } from "@steppe/structs/status";

import { idText, nowText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { projectOf } from "../../objects/project-jobs.js";
import { byId, jobOf } from "../../request.js";
import { findLostThatMayRun, isUnreachable, judgeUnreachable } from "../../waiting/unreachable.js";
import { commandFor, DONE, failed, report, unfinished, type Verdict } from "../../waiting/verdict.js";
import { wait, waitingFor } from "../../waiting/wait.js";

const JOBS_NAMED = 3;
/** After this time without progress, the command says how to end the wait. */
const ADVICE_MS = 30_000;

/** Prints the allocations' status changes until the drain has ended and all drained allocations have stopped. */
export async function monitorDrain(invocation: Invocation, id: string): Promise<number> {
  const { api, out, verbose } = invocation;
  const progress = (text: string): void => out.line(`${nowText()}: ${text}`);
  const known = new Map<string, Allocation>();
  /** By allocation: the last reason for which the drain has kept it running. */
  const kept = new Map<string, string>();
  let isFirstLook = true;
  let isComplete = false;
  let hasAdvised = false;
  /** The draining node, while allocations are leaving it. A look without a change reads it again. */
  let draining: Node | undefined;
  const verdict = await wait(invocation, async (state) => {
    // The node is read first, so that the allocations are at least as new as the end of the drain.
    const node = draining ?? (await api.find("getNode", { id }));
    if (!node) return failed(`Node "${id}" was removed during its drain`, "`steppe cluster health` lists what is down");
    const changes = await state.watchChanges("listNodeAllocations", { id });
    const onChange = (alloc: string, text: string): void => progress(`Alloc "${idText(alloc, verbose)}" ${text}`);
    applyChanges(changes, known, onChange);
    if (!invocation.flags.switch("force")) noteKeptCopies(known, kept, onChange);
    const live = [...known.values()].filter((one) => !clientTerminal(one));
    if (isFirstLook) warnOfStickyDisks(invocation, live);
    isFirstLook = false;
    const isMoving = "Written" in changes && changes.Written.length > 0 && live.some(serverTerminal);
    draining = isMoving && node.DrainStrategy !== null ? node : undefined;
    const leaving = live.filter(node.DrainStrategy === null ? isLeaving : mustLeave);
    if (node.DrainStrategy !== null) {
      // Only a deadline ends the drain of a disconnected node.
      const unreachable = node.DrainStrategy.Deadline === 0 ? judgeUnreachable(leaving) : undefined;
      if (unreachable) return unreachable;
      const pending = waitingForJobs(live);
      const isStuck = state.hasWaitedFor(pending.what ?? "", ADVICE_MS) && !live.some(serverTerminal);
      if (isStuck && !hasAdvised) invocation.note(adviceFor(node));
      hasAdvised ||= isStuck;
      return pending;
    }
    if (node.LastDrain?.Status !== "complete" || node.SchedulingEligibility === "eligible")
      return notDrained(node, live);
    if (!isComplete) progress(`Drain complete for node ${id}, which is ${node.SchedulingEligibility}`);
    isComplete = true;
    if (!leaving.every(isUnreachable)) return waitingForJobs(leaving);
    const unreachable = judgeUnreachable([...leaving, ...(await findLostThatMayRun(invocation, [...known.values()]))]);
    if (unreachable) return unreachable;
    const stranded = await findStranded(invocation, [...known.values()]);
    if (stranded === undefined) return waitingFor("the scheduler to place the replacements");
    const cutShort = await findCutShort(invocation, known, kept);
    progress(`All allocations on node "${id}" have stopped`);
    return judgeStranded(invocation, node, stranded, cutShort);
  });
  return report(invocation, verdict);
}

/** At its deadline, a drain ends before the scheduler has stopped what was marked to move. */
const isLeaving = (alloc: Allocation): boolean => serverTerminal(alloc) || alloc.DesiredTransition?.Migrate === true;

/** A system job may stay: the ingress always does, and the others do with `-ignore-system`. */
const mustLeave = (alloc: Allocation): boolean => isLeaving(alloc) || !runsOnEveryNode(alloc.Job);

function waitingForJobs(allocations: readonly Allocation[]): ReturnType<typeof waitingFor> {
  // System jobs stop last, so they are rarely the reason.
  const others = allocations.filter(({ Job }) => Job.Type !== "system");
  const [first, ...rest] = others.length > 0 ? others : allocations;
  if (first === undefined) return waitingFor("the drain to end");
  const names = [...new Set([first, ...rest].map(({ JobID }) => `"${JobID}"`))];
  const jobs = firstNames(names, JOBS_NAMED);
  return waitingFor(
    `${rest.length + 1} allocation(s) of ${jobs} to leave the node`,
    stopDelayReason(allocations) ?? jobOf(first),
  );
}

function adviceFor(node: Node): string {
  const drain = (flags: string): string => `\`steppe node drain ${flags} ${idText(node.ID, false)}\``;
  return [
    ...failedEngines(node).map((name) => `No container can stop until ${name} responds: start it on ${node.Name}`),
    "`steppe job why JOB` shows what a job waits for. To end the wait:",
    `  ${drain("-enable -force")} stops the rest now, even without replacements`,
    `  ${drain("-disable")} cancels the drain`,
  ].join("\n");
}

/** A Compose service is sticky only so that it stays on its node, and has no files on that disk. */
function warnOfStickyDisks(invocation: Invocation, live: readonly Allocation[]): void {
  for (const { Job, TaskGroup, Name } of live) {
    const disk = Job.TaskGroups.find((group) => group.Name === TaskGroup)?.EphemeralDisk;
    if (Job.Type !== "service" || !disk?.Sticky || disk.Migrate || projectOf(Job) !== undefined) continue;
    invocation.note(
      `Warning: ${Name} has a sticky disk without \`migrate\`, so its files stay on this node, and a copy elsewhere starts empty`,
    );
  }
}

function notDrained({ ID, Name, LastDrain }: Node, live: readonly Allocation[]): Verdict {
  const stopping = live.filter(serverTerminal).length;
  const rest = stopping > 0 ? `. ${stopping} more had begun to move, and still stop` : "";
  const what = LastDrain?.Status === "canceled" ? "was cancelled" : LastDrain ? "has been undone" : "has not begun";
  return failed(
    `The drain of node "${Name}" ${what}, and ${live.length - stopping} allocation(s) run there${rest}`,
    `To empty the node, run \`steppe node drain -enable ${idText(ID, false)}\``,
  );
}

/** One drained allocation of each service's group that has found no other node. Undefined while that is undecided. */
async function findStranded({ api }: Invocation, all: readonly Allocation[]): Promise<Allocation[] | undefined> {
  const unreplaced = all.filter((one) => one.Job.Type === "service" && wasInterrupted(one) && !one.NextAllocation);
  const byGroup = new Map(unreplaced.map((one) => [JSON.stringify([one.Namespace, one.JobID, one.TaskGroup]), one]));
  const stranded: Allocation[] = [];
  for (const alloc of byGroup.values()) {
    const evaluations = (await api.find("listJobEvaluations", byId(jobOf(alloc)))) ?? [];
    if (evaluations.some(({ Status, WaitUntil }) => Status === "pending" && !isLater(WaitUntil))) return undefined;
    if (evaluations.some(({ Status }) => Status === "blocked")) stranded.push(alloc);
  }
  return stranded;
}

/** A sentence for each last copy that has had to stop before a node had its images, and whose replacement waits. */
async function findCutShort(
  { api }: Invocation,
  known: ReadonlyMap<string, Allocation>,
  kept: ReadonlyMap<string, string>,
): Promise<string[]> {
  const found: string[] = [];
  for (const [id, reason] of kept) {
    const alloc = known.get(id);
    if (!alloc?.NextAllocation || alloc.DesiredTransition?.MoveTo) continue;
    const next = await api.find("getAllocation", { id: alloc.NextAllocation });
    if (!next || next.ClientStatus === "running") continue;
    const why = commandFor("why", jobOf(alloc));
    found.push(`"${alloc.TaskGroup}" of job "${alloc.JobID}" is down: it was stopped although ${reason}. See ${why}`);
  }
  return found;
}

const isLater = (time: string | null | undefined): boolean => Date.parse(time ?? "") > Date.now();

/** `-force` asks only for an empty node. Every other drain also asks that its services run elsewhere. */
function judgeStranded(
  invocation: Invocation,
  node: Node,
  stranded: readonly Allocation[],
  cutShort: readonly string[],
): Verdict {
  const enable = `\`steppe node eligibility -enable ${idText(node.ID, false)}\``;
  for (const alloc of stranded) {
    const { Job, JobID, TaskGroup } = alloc;
    const volumes = Object.values(Job.TaskGroups.find(({ Name }) => Name === TaskGroup)?.Volumes ?? {});
    const problem = volumes.some(({ Type }) => Type === "host")
      ? `is down, and its volume is on this node. It returns after ${enable}, or after \`steppe volume move\``
      : `has found no other node: see ${commandFor("why", jobOf(alloc))}`;
    invocation.note(`Warning: "${TaskGroup}" of job "${JobID}" ${problem}`);
  }
  for (const text of cutShort) invocation.note(`Warning: ${text}`);
  const count = stranded.length + cutShort.length;
  if (count === 0 || invocation.flags.switch("force")) return DONE;
  return unfinished(
    `The node is empty, but ${count} group(s) lack a replacement`,
    `${stranded.length > 0 ? "Make room on another node" : "Let another node get the images"}, or after the maintenance run ${enable}`,
  );
}

/** Reports each new reason for which a last copy waits, and records it in `kept`. */
function noteKeptCopies(
  known: ReadonlyMap<string, Allocation>,
  kept: Map<string, string>,
  onChange: (id: string, text: string) => void,
): void {
  for (const [id, allocation] of known) {
    const reason = allocation.DesiredTransition?.DrainWait;
    if (!reason || isLeaving(allocation) || reason === kept.get(id)) continue;
    kept.set(id, reason);
    onChange(id, `(${allocation.Name}) is the last copy that serves, and keeps running because ${reason}`);
  }
}

/** Updates `known` from a whole list or from its changes, and reports each new status. */
function applyChanges(
  changes: ListResponse<Allocation>,
  known: Map<string, Allocation>,
  onChange: (id: string, text: string) => void,
): void {
  const isWhole = "length" in changes;
  const written = isWhole ? changes : changes.Written;
  for (const allocation of written) {
    const { ID, ClientStatus } = allocation;
    const before = known.get(ID)?.ClientStatus;
    known.set(ID, allocation);
    if (before !== undefined && before !== ClientStatus) onChange(ID, `status ${before} -> ${ClientStatus}`);
  }
  const listed = new Set(written.map(({ ID }) => ID));
  const removed = isWhole
    ? [...known.keys()].filter((id) => !listed.has(id))
    : changes.Removed.flatMap(({ ID }) => ID ?? []);
  for (const id of removed) known.delete(id);
}
