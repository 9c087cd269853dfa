import { errorMessage } from "@steppe/shared";
import {
  type Allocation,
  type AssignedDisk,
  type AssignedWait,
  diskReceivedMessage,
  EMPTY_DISK_MESSAGE,
  findGroup,
  isExclusiveRun,
  isIngressAllocation,
  isTrialCanary,
  KEPT_DISK_DAYS,
  keepsDisk,
  keepsFiles,
  predecessorsOf,
} from "@steppe/structs";

import { waitUnlessAborted } from "../../tasks/abortable-wait.js";
import * as events from "../../tasks/task-events.js";
import type { AllocationContext, AllocationHook, HookProvider, LocalAllocation } from "../hook.js";
import type { PortableContext } from "../node-context.js";
import { migrateDisk } from "./disk-migration.js";
import { findHolder } from "./held-resources.js";

const CANARY_REASON =
  "a canary only tries the new version, and no copy gets what it writes. " +
  `This node keeps its files for ${KEPT_DISK_DAYS} days after it has stopped`;

/**
 * Waits for the allocations that this one preempts or replaces, and for those that still hold its name or what it
 * needs. Then takes over the ephemeral disk of the replaced one, if the group's disk is sticky or migrates.
 */
export function previousAllocationHook(node: PortableContext): HookProvider {
  return { forAllocation: (context) => createHook(node, context) };
}

function createHook(node: PortableContext, context: AllocationContext): AllocationHook {
  let wait: { readonly fromMs: number; untilMs?: number } | undefined;
  let onChange = (): void => undefined;
  const nextChange = (): Promise<void> => new Promise((resolve) => (onChange = resolve));
  return {
    name: "previous-allocation",
    update: () => onChange(),
    get waitedMs() {
      return wait ? (wait.untilMs ?? node.clock.monotonicMs()) - wait.fromMs : 0;
    },
    async ensure() {
      if (context.started) return;
      const own = (wait ??= { fromMs: node.clock.monotonicMs() });
      await waitForOthers(node, context, nextChange).finally(() => (own.untilMs ??= node.clock.monotonicMs()));
      await ensureDisk(node, context);
    },
  };
}

async function waitForOthers(
  node: PortableContext,
  context: AllocationContext,
  nextChange: () => Promise<void>,
): Promise<void> {
  const predecessors = predecessorsOf(context.allocation);
  // A proxy of the ingress serves until its successor listens.
  const handsOver = ({ allocation, stopping }: LocalAllocation): boolean =>
    stopping && isIngressAllocation(allocation) && isIngressAllocation(context.allocation);
  const local = (): LocalAllocation[] => [...context.localAllocations()].filter((other) => !handsOver(other));
  for (const id of [...(context.allocation.PreemptedAllocations ?? []), ...predecessors]) {
    const other = context.localAllocation(id);
    await waitUnlessAborted(context.signal, async () => await (other && !handsOver(other) ? other.done : undefined));
  }
  await waitForOtherNodes(context, nextChange);
  // The servers may name no predecessor: after a stop of the job, or if they collected it while this node was away.
  for (const other of local()) {
    if (!other.stopping || !mayReplace(context.allocation, other.allocation)) continue;
    context.emit(events.waitingForResource(`the name ${other.allocation.Name}`, other.allocation.ID));
    await waitUnlessAborted(context.signal, () => other.done);
  }
  for (;;) {
    const held = findHolder(context.allocation, node.node(), local());
    if (!held) break;
    context.emit(events.waitingForResource(held.resource, held.holder.allocation.ID));
    await waitUnlessAborted(context.signal, () => held.holder.done);
  }
}

async function ensureDisk(node: PortableContext, context: AllocationContext): Promise<void> {
  if (!keepsDisk(context.group)) return;
  // The tasks' directories are built after this step. Another copy of the disk would replace their files.
  if (await context.directory.isBuilt()) return;
  const predecessors = predecessorsOf(context.allocation);
  const reason = await inheritDisk(node, context, predecessors);
  // The first copies of a new job have no disk to miss.
  const isFirst = predecessors.length === 0 && context.allocation.Job.Version === 0;
  if (reason === undefined || isFirst || context.signal.aborted) return;
  if (!keepsFiles(context.allocation.Job, context.group)) return;
  node.logger.warn("cannot take over a disk", { allocation: context.allocation.ID, reason });
  context.emit(events.diskMigration(`${EMPTY_DISK_MESSAGE}: ${reason}`));
}

/** A group that the job no longer has may have been renamed. */
const mayReplace = ({ Namespace, JobID, Job, Name }: Allocation, other: Allocation): boolean =>
  other.Namespace === Namespace && other.JobID === JobID && (other.Name === Name || !findGroup(Job, other.TaskGroup));

async function waitForOtherNodes(context: AllocationContext, nextChange: () => Promise<void>): Promise<void> {
  const awaited = (): string | undefined => (context.allocation as AssignedWait).AwaitedAllocation;
  const first = awaited();
  const { allocation } = context;
  const held = isExclusiveRun(allocation)
    ? "the service, which runs only once at a time"
    : `the name ${allocation.Name}`;
  if (first !== undefined) context.emit(events.waitingForResource(held, first));
  while (awaited() !== undefined) await waitUnlessAborted(context.signal, nextChange);
}

/** Takes the disk of the newest predecessor that has it. Resolves with the reason if the allocation gets none. */
async function inheritDisk(
  node: PortableContext,
  context: AllocationContext,
  predecessors: readonly string[],
): Promise<string | undefined> {
  let reason = isTrialCanary(context.allocation) ? CANARY_REASON : "the allocation replaces no other";
  for (const id of predecessors) {
    const failure = await takeDisk(node, context, id);
    if (failure === undefined || context.signal.aborted) return undefined;
    reason = `cannot migrate the disk of allocation ${id}: ${failure}`;
  }
  // The oldest predecessor is the one that has run.
  const oldest = predecessors.at(-1);
  if (oldest === undefined || context.localAllocation(oldest)) return reason;
  const { DiskNodeName: name } = context.allocation as AssignedDisk;
  // A later one on that node takes the disk over before it starts.
  const others = predecessors.length > 1 ? ", or in that of a later allocation" : "";
  return (
    `${reason}. ${name ? `The node ${name}` : "Its node"} keeps the files in ${oldest}/alloc/data of its ` +
    `alloc_dir${others}. Copy them from there: see "steppe node status"`
  );
}

/** Resolves with the reason if the allocation cannot get the disk from this predecessor. */
async function takeDisk(node: PortableContext, context: AllocationContext, id: string): Promise<string | undefined> {
  const previous = context.localAllocation(id);
  const { allocation, group, directory, signal } = context;
  const tasks = [...context.tasks.keys()];
  if (previous && (await previous.directory.hasDisk(tasks)))
    return await directory.adopt(previous.directory, tasks).then(() => undefined, errorMessage);
  // An earlier call may have moved the disk already.
  if (previous) return (await directory.hasDisk(tasks)) ? undefined : "it has no disk";
  if (!group.EphemeralDisk.Migrate) return "it is not on this node, and the ephemeral_disk does not set migrate";
  context.emit(events.diskMigration(`Waiting for the disk of allocation ${id}`));
  const { failed } = await migrateDisk({ ...node, previous: id, nodeId: allocation.NodeID, directory, tasks, signal });
  if (failed === undefined) context.emit(events.diskMigration(diskReceivedMessage(id)));
  return failed;
}
