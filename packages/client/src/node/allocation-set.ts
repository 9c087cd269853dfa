import { killOrphans } from "@steppe/drivers";
import {
  BACKGROUND,
  type Clock,
  errorMessage,
  inBackground,
  isDiskFull,
  type Timer,
  yieldToEventLoop,
} from "@steppe/shared";
import {
  type Allocation,
  AllocClientStatus,
  AllocDesiredStatus,
  clientTerminal,
  hasStarted,
  isComposeRun,
  predecessorsOf,
  serverTerminal,
  type TaskState,
  terminalStatus,
} from "@steppe/structs";

import { AllocationRunner, type RunnerContext } from "../runners/allocation-runner.js";
import { type Assignment, type AssignmentAdditions, isFull } from "../servers/assignment-batcher.js";
import type { UpdateQueue } from "../servers/update-queue.js";
import type { StoredAllocation } from "../state/state-store.js";
import { unknownOutcome, withEvents } from "../tasks/task-events.js";
import type { DeletedLogs } from "./deleted-logs.js";
import { endedMs, hasKeptDisk, leavesDisk } from "./kept-disks.js";

/** Progress is saved in batches. A crash in between loses nothing that the drivers cannot recover. */
const SAVE_DELAY_MS = 20;
/** The delay after a failed save. The usual cause is a full disk, which takes time to clear. */
const SAVE_RETRY_MS = 5_000;
const COLLECT_RETRY_MS = 2_000;
/** How many allocations are started before yielding to the event loop. */
const STARTS_PER_SLICE = 25;
/** The fields of an assignment that can change without a new version of its allocation. */
const ADDED_FIELDS = ["DiskReleased", "DiskStranded", "ConfinedFrom", "AwaitedAllocation", "NamespaceIndex"] as const;

/** All allocations of this node. Reconciles them with the servers' assignments, and garbage-collects terminal ones. */
export class AllocationSet {
  readonly #context: RunnerContext;
  readonly #queue: UpdateQueue;
  readonly #keepTerminal: number;
  readonly #onDiskFull: () => void;
  readonly #deletedLogs: DeletedLogs | undefined;
  readonly #clock: Clock;
  readonly #runners = new Map<string, AllocationRunner>();
  /** Terminal allocations, oldest first. Their directories are kept so that users can read their logs and files. */
  readonly #terminal = new Set<string>();
  /** Assigned allocations with nothing left to run, each with the `AllocModifyIndex` that was last seen. */
  readonly #ignored = new Map<string, number>();
  #saveTimer: Timer | undefined;
  #collecting: Promise<void> | undefined;
  #collectTimer: Timer | undefined;
  readonly #withdrawn = new Set<string>();
  /** The IDs in the last complete list of assignments; undefined before the first. */
  #assigned: ReadonlySet<string> | undefined;
  /** New allocations wait for this: the servers may assign one again whose record was lost. */
  #swept: Promise<unknown> | undefined;
  #closed = false;
  /** Called after each change of an allocation's state. */
  onChange: ((runner: AllocationRunner) => void) | undefined;
  /** Called when a list of assignments has been applied, before its new allocations start. */
  onReconciled: (() => void) | undefined;
  /** A task runs only when this has resolved. */
  beforeLaunch: RunnerContext["beforeLaunch"];

  constructor(options: {
    context: Omit<RunnerContext, "onChange" | "runnerOf" | "runners">;
    queue: UpdateQueue;
    /** How many terminal allocations keep their directories. */
    keepTerminal: number;
    /** Called when a write has failed for lack of space. */
    onDiskFull: () => void;
    deletedLogs?: DeletedLogs;
  }) {
    this.#deletedLogs = options.deletedLogs;
    this.#queue = options.queue;
    this.#keepTerminal = options.keepTerminal;
    this.#onDiskFull = options.onDiskFull;
    this.#clock = options.context.clock;
    this.#context = {
      ...options.context,
      onChange: (runner) => this.#changed(runner),
      beforeLaunch: (launch) => this.beforeLaunch?.(launch),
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

  /** Continues the allocations of an earlier agent, and removes what it has left of any other. */
  async restore(entries: readonly StoredAllocation[], killUnknown = killOrphans): Promise<void> {
    const { hooks, drivers, records, logger } = this.#context;
    const warn = (message: string, fields?: object) => (error: unknown) =>
      logger.warn(message, { ...fields, error: errorMessage(error) });
    for (const entry of entries)
      this.#runners.set(entry.allocation.ID, new AllocationRunner(this.#context, entry.allocation, entry));
    const isKnown = (id: string, task: string): boolean => this.#runners.get(id)?.tasks.get(task)?.dead === false;
    await killUnknown({ ...this.#context, isKnown }).catch(warn("cannot look for tasks without an allocation"));
    for (const runner of this.#runners.values()) this.#start(runner);
    const isLive = (id: string): boolean => this.#runners.has(id);
    const sweeps = [records, ...hooks].flatMap((owner) => owner.sweep?.(isLive) ?? []);
    this.#swept = Promise.all(
      sweeps.map((one) => one.catch(warn("cannot remove what was left of earlier allocations"))),
    );
    for (const driver of drivers.values())
      driver
        .sweep?.((id) => this.#runners.get(id)?.terminal === false)
        .catch(warn("cannot remove what was left of earlier tasks", { driver: driver.name }));
  }

  /** Reconciles the node with the complete list of its assignments. */
  async reconcile(assignments: readonly Assignment[]): Promise<"changed" | "unchanged" | "incomplete"> {
    let anyChanged = false;
    let incomplete = false;
    const created: Allocation[] = [];
    for (const assignment of assignments) {
      const runner = this.#runners.get(assignment.ID);
      const known = runner?.allocation.AllocModifyIndex ?? this.#ignored.get(assignment.ID);
      const changed = known !== assignment.AllocModifyIndex;
      if (changed && !isFull(assignment)) incomplete = true;
      if (changed && isFull(assignment)) {
        anyChanged = true;
        if (runner) runner.update(assignment);
        // There is nothing to run: the servers want the allocation stopped, or an earlier agent reported it terminal.
        else if (terminalStatus(assignment)) this.#ignored.set(assignment.ID, assignment.AllocModifyIndex);
        else if (isComposeRun(assignment.Job) && hasStarted(assignment)) this.#refuseRepetition(assignment);
        else created.push(assignment);
      }
      for (const field of ADDED_FIELDS)
        if (runner && (runner.allocation as AssignmentAdditions)[field] !== assignment[field])
          this.#amend(runner, { [field]: assignment[field] });
      if (runner) this.#syncStatus(runner, assignment);
      else this.#confirmStop(assignment);
      if (!changed || isFull(assignment)) runner?.confirm();
    }
    const assigned = new Set(assignments.map((assignment) => assignment.ID));
    this.#assigned = assigned;
    for (const id of this.#ignored.keys()) if (!assigned.has(id)) this.#ignored.delete(id);
    for (const runner of this.#runners.values()) if (!assigned.has(runner.id)) this.#withdraw(runner);
    if (anyChanged) this.#saveSoon();
    this.onReconciled?.();
    await this.#startAll(created);
    if (incomplete) return "incomplete";
    return anyChanged ? "changed" : "unchanged";
  }

  /**
   * Reports all running allocations again, because the servers may have marked the node and its allocations as lost.
   */
  reportAll(): void {
    for (const runner of this.#runners.values()) if (!runner.terminal) this.#report(runner);
  }

  /** Stops supervising all tasks, and leaves them running. */
  detachAll(): void {
    for (const runner of this.#runners.values()) runner.detach();
  }

  /** Kills all tasks and waits until they have exited. */
  async stopAll(): Promise<void> {
    const runners = [...this.#runners.values()];
    const stopped = runners.map((runner) => (runner.awaitsServers ? runner.abandon() : runner.stop()));
    // No poststop task may keep the agent waiting for the servers.
    for (const runner of runners) runner.confirm();
    await Promise.all(stopped);
  }

  /** Like `stopAll`, for an agent that is a duplicate. It only forgets the tasks that are the original's own. */
  async yieldToOriginal(): Promise<void> {
    const { store } = this.#context;
    for (const id of store.copied) {
      this.#runners.get(id)?.detach();
      this.#runners.delete(id);
      this.#terminal.delete(id);
      store.remove(id);
      store.removeNetwork(id);
    }
    this.#saveSoon();
    await this.stopAll();
  }

  /** Garbage-collects an allocation and its directory. Returns false if it is not terminal or has an unsent update. */
  async collect(id: string): Promise<boolean> {
    const runner = this.#runners.get(id);
    if (!runner?.terminal || this.#queue.has(id)) return false;
    await this.#forget(runner);
    return true;
  }

  /**
   * Collects the oldest eligible allocation, to free disk space. Returns false if there is none. An evicted allocation
   * has only the end of its logs left, which its user needs now, unless it has a sticky disk.
   */
  async collectOldest(): Promise<boolean> {
    for await (const runner of this.#collectable()) {
      if (runner.evicted && runner.stickyPaths.length === 0) continue;
      if (await this.collect(runner.id)) return true;
    }
    return false;
  }

  /** Collects all eligible allocations. */
  async collectAll(): Promise<void> {
    for await (const { id } of this.#collectable()) await this.collect(id);
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#saveTimer?.clear();
    this.#collectTimer?.clear();
    await this.#collecting;
  }

  /** Saves the allocations before starting them: after a crash, a task without a record would never be stopped. */
  async #startAll(allocations: readonly Allocation[]): Promise<void> {
    if (allocations.length === 0) return;
    await this.#swept;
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
      if (i % STARTS_PER_SLICE === STARTS_PER_SLICE - 1) await yieldToEventLoop();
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

  /** A run that has started, and that this node has no record of, may have finished: a restore assigns it again. */
  #refuseRepetition({ ID, AllocModifyIndex, TaskStates: states }: Allocation): void {
    this.#ignored.set(ID, AllocModifyIndex);
    const end = (state: TaskState): TaskState =>
      withEvents({ ...state, State: "dead", Failed: true }, [unknownOutcome()], this.#clock);
    const TaskStates = Object.fromEntries(Object.entries(states ?? {}).map(([name, state]) => [name, end(state)]));
    const ClientDescription = "The node has no record of this run, and does not repeat it";
    this.#queue.add(ID, () => ({ ID, ClientStatus: AllocClientStatus.failed, ClientDescription, TaskStates }));
  }

  #start(runner: AllocationRunner): void {
    runner.start();
    inBackground(runner.done.then(() => this.#onDone(runner)));
  }

  #syncStatus(runner: AllocationRunner, assignment: Assignment): void {
    // The allocation has ended, and the journal has lost that in a power failure.
    const isOver =
      assignment.ClientStatus === AllocClientStatus.complete || assignment.ClientStatus === AllocClientStatus.failed;
    if (isOver && runner.awaitsServers)
      inBackground(runner.abandon(isFull(assignment) ? assignment.TaskStates : undefined));
    // After a restore of a newer snapshot than before, the servers may have given its ports and its place to another.
    const isReplaced = isOver && !clientTerminal({ ClientStatus: runner.status.status });
    if ((serverTerminal(assignment) || isReplaced) && !runner.terminal) inBackground(runner.stop());
    // The servers' status is out of date if an earlier agent died before reporting the exit, if they were restored from
    // a snapshot, or if they marked the allocation unknown or lost just as the node reconnected.
    const { ClientStatus } = assignment;
    if (ClientStatus === undefined) return;
    const isMissed =
      ClientStatus === AllocClientStatus.unknown ||
      (ClientStatus === AllocClientStatus.lost && !serverTerminal(assignment));
    const lagging = runner.terminal ? !clientTerminal({ ClientStatus }) : isMissed;
    if (lagging && !this.#queue.has(runner.id)) this.#report(runner);
  }

  /**
   * The servers wait for the end of an allocation that they have stopped. It has no runner if it was stopped before
   * this node saw it, or if its record was lost.
   */
  #confirmStop(assignment: Assignment): void {
    const { ID, ClientStatus } = assignment;
    if (!serverTerminal(assignment) || ClientStatus === undefined || clientTerminal({ ClientStatus })) return;
    const ClientDescription = "Nothing of it runs on the node";
    this.#queue.add(ID, () => ({ ID, ClientStatus: AllocClientStatus.complete, ClientDescription, TaskStates: null }));
  }

  /**
   * Handles an allocation that the servers no longer list. If it is still running, it is stopped, and removed unless it
   * leaves a sticky disk.
   */
  #withdraw(runner: AllocationRunner): void {
    if (runner.terminal || this.#withdrawn.has(runner.id)) return;
    this.#withdrawn.add(runner.id);
    this.#context.logger.info("an allocation was removed by the servers", { allocation: runner.id });
    if (runner.stickyPaths.length > 0)
      this.#amend(runner, { DesiredStatus: AllocDesiredStatus.stop, ClientStatus: AllocClientStatus.lost });
    const forget = async (): Promise<void> => {
      if (!(await hasKeptDisk(runner, this.#clock.nowMs()))) await this.#forget(runner);
    };
    inBackground(runner.stop().then(forget));
    runner.confirm();
  }

  /** Records what the servers have said without a new version of the allocation. */
  #amend(runner: AllocationRunner, fields: Partial<Allocation> & AssignmentAdditions): void {
    runner.update({ ...runner.allocation, ...fields });
    this.#saveSoon();
  }

  #changed(runner: AllocationRunner): void {
    // The servers wait only for the end of a first start, and of a stop that they have ordered.
    const isProgress = !runner.terminal && (!runner.started || serverTerminal(runner.allocation));
    this.#report(runner, isProgress ? "addProgress" : "add");
    this.onChange?.(runner);
    this.#saveSoon();
  }

  #report(runner: AllocationRunner, method: "add" | "addProgress" = "add"): void {
    if (!runner.awaitsServers) this.#queue[method](runner.id, () => runner.clientUpdate());
  }

  #onDone(runner: AllocationRunner): void {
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
    this.#saveTimer = this.#clock.after(delayMs, save, BACKGROUND);
  }

  #collectSoon(): void {
    if (this.#terminal.size <= this.#keepTerminal || this.#closed) return;
    this.#collecting ??= this.#collect().finally(() => (this.#collecting = undefined));
  }

  /** Collects the oldest terminal allocations beyond the limit, once the servers have their final status. */
  async #collect(): Promise<void> {
    const collectable: string[] = [];
    for await (const { id } of this.#collectable()) collectable.push(id);
    let excess = collectable.length - this.#keepTerminal;
    for (const id of collectable) {
      if (this.#closed || excess <= 0) break;
      if (await this.collect(id)) excess--;
    }
    // Retry later if some still have unsent updates, or disks that a replacement needs.
    if (!this.#closed && this.#terminal.size > this.#keepTerminal)
      this.#collectTimer ??= this.#clock.after(COLLECT_RETRY_MS, () => this.#collectAgain(), BACKGROUND);
  }

  /** The terminal allocations, oldest first, without those whose sticky disk is still needed. */
  async *#collectable(): AsyncGenerator<AllocationRunner> {
    const takenOver = new Set<string>();
    for (const runner of this.#runners.values())
      if ([...runner.tasks.values()].some((task) => task.state.StartedAt !== null))
        for (const id of predecessorsOf(runner.allocation)) takenOver.add(id);
    for (const id of [...this.#terminal]) {
      const runner = this.#runners.get(id);
      if (!runner) continue;
      // The servers list an allocation at least until its replacement has started.
      const isAwaited = leavesDisk(runner) && !takenOver.has(id) && (this.#assigned?.has(id) ?? true);
      if (!isAwaited && !(await hasKeptDisk(runner, this.#clock.nowMs()))) yield runner;
    }
  }

  #collectAgain(): void {
    this.#collectTimer = undefined;
    this.#collectSoon();
  }

  async #forget(runner: AllocationRunner): Promise<void> {
    await runner.done;
    if (this.#closed) return;
    this.#terminal.delete(runner.id);
    this.#withdrawn.delete(runner.id);
    this.#runners.delete(runner.id);
    this.#ignored.set(runner.id, runner.allocation.AllocModifyIndex);
    this.#context.store.remove(runner.id);
    this.#saveSoon();
    try {
      await runner.directory.destroy();
      const hasRun = [...runner.tasks.values()].some(({ state }) => state.StartedAt);
      if (hasRun) await this.#deletedLogs?.record(runner.allocation, endedMs(runner) || this.#clock.nowMs());
    } catch (error) {
      this.#context.logger.warn("cannot remove an allocation's directory", { allocation: runner.id, error });
    }
  }
}
