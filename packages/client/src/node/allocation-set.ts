import { endOrphans } from "@steppe/drivers";
import { type Clock, errorMessage, type Timer } from "@steppe/shared";
import {
  type Allocation,
  AllocClientStatus,
  clientTerminal,
  findGroup,
  JobType,
  keepsDisk,
  serverTerminal,
} from "@steppe/structs";

import { AllocationRunner, type RunnerContext } from "../runners/allocation-runner.js";
import { type Assignment, isFull } from "../servers/gathered-assignments.js";
import type { UpdateQueue } from "../servers/update-queue.js";
import type { StoredAllocation } from "../state/state-store.js";

/** Progress is written in batches: a death in between costs nothing that the drivers do not know better. */
const SAVE_DELAY_MS = 20;
/** After a failure, which a full disk is: room is not made in an instant. */
const SAVE_RETRY_MS = 5_000;
const COLLECT_RETRY_MS = 2_000;
/** How many allocations start before the event loop gets its turn. */
const STARTS_PER_SLICE = 25;

/** All allocations of this node: brings what runs in line with what the servers assign, and forgets what is over. */
export class AllocationSet {
  readonly #context: RunnerContext;
  readonly #queue: UpdateQueue;
  readonly #keepTerminal: number;
  readonly #onDiskFull: () => void;
  readonly #clock: Clock;
  readonly #runners = new Map<string, AllocationRunner>();
  /** Terminal allocations in the order of their ends; their directories are kept for people to look at. */
  readonly #terminal = new Set<string>();
  /** Assigned, but nothing to run any more: with the version that was looked at. */
  readonly #ignored = new Map<string, number>();
  #saveTimer: Timer | undefined;
  #collecting: Promise<void> | undefined;
  #collectTimer: Timer | undefined;
  readonly #withdrawn = new Set<string>();
  /** The IDs in the last complete list of assignments; undefined before the first. */
  #assigned: ReadonlySet<string> | undefined;
  #closed = false;

  constructor(options: {
    context: Omit<RunnerContext, "onChange" | "runnerOf" | "runners">;
    queue: UpdateQueue;
    /** How many terminal allocations keep their directories. */
    keepTerminal: number;
    /** A write has failed for lack of space. */
    onDiskFull: () => void;
  }) {
    this.#queue = options.queue;
    this.#keepTerminal = options.keepTerminal;
    this.#onDiskFull = options.onDiskFull;
    this.#clock = options.context.clock;
    this.#context = {
      ...options.context,
      onChange: (runner) => this.#changed(runner),
      runnerOf: (id) => this.#runners.get(id),
      runners: () => this.#runners.values(),
    };
  }

  get size(): number {
    return this.#runners.size;
  }

  get(id: string): AllocationRunner | undefined {
    return this.#runners.get(id);
  }

  values(): Iterable<AllocationRunner> {
    return this.#runners.values();
  }

  /** Takes up the allocations of an earlier agent. */
  restore(entries: readonly StoredAllocation[]): void {
    for (const entry of entries) {
      const runner = new AllocationRunner(this.#context, entry.allocation, entry);
      this.#runners.set(runner.id, runner);
    }
    for (const runner of this.#runners.values()) this.#start(runner);
    for (const hook of this.#context.hooks) {
      hook
        .sweep?.((id) => this.#runners.has(id))
        .catch((error: unknown) =>
          this.#context.logger.warn("cannot remove what was left of earlier allocations", { error }),
        );
    }
    for (const driver of this.#context.drivers.values()) {
      driver
        .sweep?.((id) => this.#runners.has(id))
        .catch((error: unknown) =>
          this.#context.logger.warn("cannot remove what was left of earlier tasks", { driver: driver.name, error }),
        );
    }
  }

  /** Ends tasks that an earlier agent started and that nothing here speaks of any more. */
  async endOrphans(): Promise<void> {
    const isKnown = (id: string): boolean => this.#runners.has(id);
    await endOrphans({ ...this.#context, isKnown }).catch((error: unknown) =>
      this.#context.logger.warn("cannot look for tasks without an allocation", { error: errorMessage(error) }),
    );
  }

  /** Brings the node in line with the complete list of its assignments. */
  async reconcile(assignments: readonly Assignment[]): Promise<"news" | "nothing" | "incomplete"> {
    let news = false;
    let incomplete = false;
    const created: Allocation[] = [];
    for (const assignment of assignments) {
      const runner = this.#runners.get(assignment.ID);
      const known = runner?.allocation.AllocModifyIndex ?? this.#ignored.get(assignment.ID);
      const changed = known !== assignment.AllocModifyIndex;
      if (changed && !isFull(assignment)) incomplete = true;
      if (changed && isFull(assignment)) {
        news = true;
        if (runner) runner.update(assignment);
        else if (isOver(assignment)) this.#ignored.set(assignment.ID, assignment.AllocModifyIndex);
        else created.push(assignment);
      }
      if (runner) this.#align(runner, assignment);
    }
    const assigned = new Set(assignments.map((assignment) => assignment.ID));
    this.#assigned = assigned;
    for (const id of this.#ignored.keys()) if (!assigned.has(id)) this.#ignored.delete(id);
    for (const runner of this.#runners.values()) if (!assigned.has(runner.id)) this.#withdraw(runner);
    if (news) this.#saveSoon();
    await this.#startAll(created);
    if (incomplete) return "incomplete";
    return news ? "news" : "nothing";
  }

  /** The servers may have taken this node for lost, and its allocations with it: they hear again what runs. */
  repeat(): void {
    for (const runner of this.#runners.values()) if (!runner.terminal) this.#report(runner);
  }

  /** Lets go of all tasks, which run on. */
  detachAll(): void {
    for (const runner of this.#runners.values()) runner.detach();
  }

  /** Kills all tasks and waits for their ends. */
  async stopAll(): Promise<void> {
    await Promise.all([...this.#runners.values()].map((runner) => runner.stop()));
  }

  /** Forgets an allocation that has ended, and removes its directory; false when it has not ended, or the servers do not know. */
  async collect(id: string): Promise<boolean> {
    const runner = this.#runners.get(id);
    if (!runner?.terminal || this.#queue.has(id)) return false;
    await this.#forget(runner);
    return true;
  }

  /** The same for the one that ended first, of those that may go; false when there is none. */
  async collectOldest(): Promise<boolean> {
    for (const id of this.#expendable()) if (await this.collect(id)) return true;
    return false;
  }

  /** The same for all that may go. */
  async collectAll(): Promise<void> {
    for (const id of this.#expendable()) await this.collect(id);
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#saveTimer?.clear();
    this.#collectTimer?.clear();
    await this.#collecting;
  }

  /** On disk first: a task that nobody remembers would never be stopped. */
  async #startAll(allocations: readonly Allocation[]): Promise<void> {
    if (allocations.length === 0) return;
    for (const allocation of allocations) this.#context.store.putAllocation(allocation);
    try {
      await this.#context.store.flush();
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      for (const allocation of allocations) this.#refuse(allocation);
      return this.#onDiskFull();
    }
    for (const [i, allocation] of allocations.entries()) {
      if (this.#closed) return;
      const runner = new AllocationRunner(this.#context, allocation);
      this.#runners.set(runner.id, runner);
      this.#start(runner);
      if (i % STARTS_PER_SLICE === STARTS_PER_SLICE - 1) await new Promise((resolve) => setImmediate(resolve));
    }
  }

  /** Fails an allocation that cannot be recorded, so that the servers place it elsewhere. */
  #refuse({ ID, AllocModifyIndex }: Allocation): void {
    const { store, logger } = this.#context;
    store.remove(ID);
    this.#ignored.set(ID, AllocModifyIndex);
    logger.error("cannot start an allocation: the disk is full", { allocation: ID });
    const ClientDescription = "Not started: the disk of the node is full";
    this.#queue.add(ID, () => ({ ID, ClientStatus: AllocClientStatus.failed, ClientDescription, TaskStates: null }));
  }

  #start(runner: AllocationRunner): void {
    runner.start();
    void runner.done.then(() => this.#ended(runner));
  }

  #align(runner: AllocationRunner, assignment: Assignment): void {
    if (serverTerminal(assignment) && !runner.terminal) void runner.stop();
    // The servers missed the end: an earlier agent died before it could tell, or they were restored. Or they gave the
    // allocation up just when the node was heard again.
    const lagging =
      isFull(assignment) &&
      (runner.terminal ? !clientTerminal(assignment) : assignment.ClientStatus === AllocClientStatus.unknown);
    if (lagging && !this.#queue.has(runner.id)) this.#report(runner);
  }

  /** The servers do not list the allocation: it is over for both sides, or it was removed while it ran. */
  #withdraw(runner: AllocationRunner): void {
    if (runner.terminal || this.#withdrawn.has(runner.id)) return;
    this.#withdrawn.add(runner.id);
    this.#context.logger.info("an allocation was removed by the servers", { allocation: runner.id });
    void runner.stop().then(() => this.#forget(runner));
  }

  #changed(runner: AllocationRunner): void {
    this.#report(runner);
    this.#saveSoon();
  }

  #report(runner: AllocationRunner): void {
    this.#queue.add(runner.id, () => runner.clientUpdate());
  }

  #ended(runner: AllocationRunner): void {
    if (!runner.terminal || !this.#runners.has(runner.id)) return;
    this.#terminal.add(runner.id);
    this.#collectSoon();
  }

  #saveSoon(delayMs = SAVE_DELAY_MS): void {
    if (this.#saveTimer || this.#closed) return;
    const { store, logger } = this.#context;
    const save = (): void => {
      this.#saveTimer = undefined;
      store.flush().catch((error: unknown) => {
        logger.error("cannot save the client's state", { error: errorMessage(error) });
        if (isDiskFull(error)) this.#onDiskFull();
        this.#saveSoon(SAVE_RETRY_MS);
      });
    };
    this.#saveTimer = this.#clock.after(delayMs, save, true);
  }

  #collectSoon(): void {
    if (this.#terminal.size <= this.#keepTerminal || this.#closed) return;
    this.#collecting ??= this.#collect().finally(() => (this.#collecting = undefined));
  }

  /** Removes the directories of the allocations that ended first, once the servers know how they ended. */
  async #collect(): Promise<void> {
    const expendable = this.#expendable();
    let excess = expendable.length - this.#keepTerminal;
    for (const id of expendable) {
      if (this.#closed || excess <= 0) break;
      if (await this.collect(id)) excess--;
    }
    // The servers have not heard of some of them yet, or their disks are still wanted.
    if (!this.#closed && this.#terminal.size > this.#keepTerminal)
      this.#collectTimer ??= this.#clock.after(COLLECT_RETRY_MS, () => this.#collectAgain(), true);
  }

  /** The terminal allocations, oldest first, without those whose sticky disk a replacement may still take over. */
  #expendable(): string[] {
    const takenOver = new Set<string | undefined>();
    for (const runner of this.#runners.values())
      if ([...runner.tasks.values()].some((task) => task.state.StartedAt !== null))
        takenOver.add(runner.allocation.PreviousAllocation);
    // The servers list an allocation at least until its replacement has started.
    const isAwaited = (id: string): boolean =>
      leavesDisk(this.#runners.get(id)) && !takenOver.has(id) && (this.#assigned?.has(id) ?? true);
    return [...this.#terminal].filter((id) => !isAwaited(id));
  }

  #collectAgain(): void {
    this.#collectTimer = undefined;
    this.#collectSoon();
  }

  async #forget(runner: AllocationRunner): Promise<void> {
    if (this.#closed) return;
    this.#terminal.delete(runner.id);
    this.#withdrawn.delete(runner.id);
    this.#runners.delete(runner.id);
    this.#ignored.set(runner.id, runner.allocation.AllocModifyIndex);
    this.#context.store.remove(runner.id);
    this.#saveSoon();
    try {
      await runner.directory.destroy();
    } catch (error) {
      this.#context.logger.warn("cannot remove an allocation's directory", { allocation: runner.id, error });
    }
  }
}

/** Whether a replacement would take over the ephemeral disk. Batch work that completed by itself gets no replacement. */
function leavesDisk(runner: AllocationRunner | undefined): boolean {
  if (!runner) return false;
  const { allocation } = runner;
  const group = findGroup(allocation.Job, allocation.TaskGroup);
  if (!group || !keepsDisk(group)) return false;
  const isBatch = allocation.Job.Type === JobType.batch || allocation.Job.Type === JobType.sysbatch;
  return !isBatch || serverTerminal(allocation) || runner.status.status !== AllocClientStatus.complete;
}

const isDiskFull = (error: unknown): boolean =>
  ["ENOSPC", "EDQUOT"].includes((error as NodeJS.ErrnoException).code ?? "");

/** There is nothing to run: the servers want it stopped, or an earlier agent saw its end. */
function isOver(allocation: Allocation): boolean {
  return serverTerminal(allocation) || clientTerminal(allocation);
}
