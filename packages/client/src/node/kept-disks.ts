// The sticky disks of finished allocations that no successor has taken over. Each may be the only copy of its data.
import { BACKGROUND, type Clock, inBackground, type Timer } from "@steppe/shared";
import {
  AllocClientStatus,
  type AssignedDisk,
  DISK_ATTRIBUTES,
  findGroup,
  isTrialCanary,
  JobType,
  KEPT_DISK_DAYS,
  KEPT_DISK_ENDINGS,
  keepsDisk,
  keepsFiles,
  type Node,
  serverTerminal,
} from "@steppe/structs";

import type { AllocationRunner } from "../runners/allocation-runner.js";

const KEPT_MS = KEPT_DISK_DAYS * 86_400_000;
const CHECK_INTERVAL_MS = 2000;
/** A disk is shown when a successor would have taken it: one that is placed already, or one that is still to come. */
const SHOW_AFTER_MS = { replaced: 5000, awaited: 10 * 60_000 };
const SHOWN_MAX = 50;

/** Whether a replacement would take over the ephemeral disk. A batch allocation that completed is not replaced. */
export function leavesDisk({ allocation, status }: AllocationRunner): boolean {
  const group = findGroup(allocation.Job, allocation.TaskGroup);
  if (!group || !keepsDisk(group) || (allocation as AssignedDisk).DiskReleased) return false;
  const isBatch = allocation.Job.Type === JobType.batch || allocation.Job.Type === JobType.sysbatch;
  return !isBatch || serverTerminal(allocation) || status.status !== AllocClientStatus.complete;
}

/**
 * Whether the node must keep a finished allocation for its files. A successor on this node moves them away. That the
 * servers no longer list the allocation means nothing: they also collect one whose node is away.
 */
export async function hasKeptDisk(runner: AllocationRunner, nowMs: number): Promise<boolean> {
  if (!leavesDisk(runner) || !keepsFiles(runner.allocation.Job, runner.group)) return false;
  if (nowMs - endedMs(runner) >= KEPT_MS && !(await isStranded(runner))) return false;
  return await runner.directory.hasFiles(runner.stickyPaths);
}

/** Whether a copy was lost or moved without its disk. Nobody has chosen that, so only a person deletes the files. */
async function isStranded({ allocation, directory }: AllocationRunner): Promise<boolean> {
  const { ClientStatus, NextAllocation, DesiredTransition, Job } = allocation;
  const hasSuccessor = NextAllocation || (allocation as AssignedDisk).DiskStranded;
  const hasLeft = ClientStatus === AllocClientStatus.lost || hasSuccessor || DesiredTransition?.Migrate;
  if (!hasLeft || Job.Type.endsWith("batch") || isTrialCanary(allocation)) return false;
  // A successor on this node has taken `alloc/data`, and left only the files of tasks that it no longer has.
  return await directory.hasDisk([]);
}

async function describeDisk(runner: AllocationRunner): Promise<string> {
  const { directory, allocation } = runner;
  if (await isStranded(runner)) return directory.root + KEPT_DISK_ENDINGS.stranded;
  const day = new Date(endedMs(runner) + KEPT_MS).toISOString().slice(0, 10);
  return `${directory.root} until ${day}${isTrialCanary(allocation) ? KEPT_DISK_ENDINGS.canary : ""}`;
}

/** NaN if no task has recorded its end. */
export function endedMs({ tasks }: AllocationRunner): number {
  const times = [...tasks.values()].flatMap(({ state }) => (state.FinishedAt ? [Date.parse(state.FinishedAt)] : []));
  return times.length > 0 ? Math.max(...times) : NaN;
}

interface KeptDiskOptions {
  readonly allocations: { values(): Iterable<AllocationRunner> };
  readonly node: { readonly row: Node };
  readonly changeNode: (row: Node) => void;
  readonly clock: Clock;
}

/** Shows each kept disk as an attribute of the node, from which the servers make an event and a problem. */
export class KeptDiskAttributes {
  readonly #options: KeptDiskOptions;
  #timer: Timer | undefined;
  #round: Promise<void> | undefined;

  constructor(options: KeptDiskOptions) {
    this.#options = options;
  }

  /** Call this before the node registers, so that a restart of the agent repeats no event. */
  async start(): Promise<void> {
    await this.#update();
    const check = (): void => inBackground((this.#round ??= this.#update().finally(() => (this.#round = undefined))));
    this.#timer = this.#options.clock.every(CHECK_INTERVAL_MS, check, BACKGROUND);
  }

  async stop(): Promise<void> {
    this.#timer?.clear();
    await this.#round;
  }

  async #update(): Promise<void> {
    const { allocations, node, changeNode, clock } = this.#options;
    const nowMs = clock.nowMs();
    const kept: [string, string][] = [];
    // The limit must not hide the disks that are deleted next, or that wait for a person, behind those of canaries.
    const rank = ({ allocation }: AllocationRunner): number => Number(isTrialCanary(allocation));
    const ended = [...allocations.values()].filter(({ terminal }) => terminal);
    for (const runner of ended.sort((a, b) => rank(a) - rank(b))) {
      if (kept.length === SHOWN_MAX) break;
      if (!leavesDisk(runner) || !isSettled(runner, nowMs) || !(await hasKeptDisk(runner, nowMs))) continue;
      kept.push([DISK_ATTRIBUTES.keptPrefix + runner.id, await describeDisk(runner)]);
    }
    const { Attributes: all } = node.row;
    const others = Object.entries(all).filter(([key]) => !key.startsWith(DISK_ATTRIBUTES.keptPrefix));
    const isSame =
      others.length + kept.length === Object.keys(all).length && kept.every(([key, value]) => all[key] === value);
    if (!isSame) changeNode({ ...node.row, Attributes: Object.fromEntries([...others, ...kept]) });
  }
}

function isSettled(runner: AllocationRunner, nowMs: number): boolean {
  const { allocation, group } = runner;
  const isMigrating = group.EphemeralDisk.Migrate && allocation.ClientStatus !== AllocClientStatus.lost;
  return nowMs - endedMs(runner) >= SHOW_AFTER_MS[serverTerminal(allocation) && !isMigrating ? "replaced" : "awaited"];
}
