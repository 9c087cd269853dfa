import { type Clock, inBackground, type Logger, must, NS_PER_MS, sleep } from "@steppe/shared";
import { JobType, stopTimeMs, type Task } from "@steppe/structs";

import type { AllocationRunner } from "../runners/allocation-runner.js";
import { shutdownDelayNs } from "../runners/shutdown-delay.js";
import type { Registration } from "../servers/registration.js";
import { shutdownOrder, type StopsAfter } from "./shutdown-order.js";

/** After this time, the tasks that still run get SIGKILL. */
export const SHUTDOWN_MAX_MS = 300_000;
/** After this time nothing waits for a `shutdown_delay` or another allocation, so that each task gets its signal. */
const DELAYS_MAX_MS = 180_000;
/** After this time a last copy stops without a replacement. Providers cut the power after a few minutes. */
const REPLACEMENT_MAX_MS = 60_000;
/** A group waits this long for others even if its own timeouts could use up the whole shutdown. */
const WAIT_MIN_MS = 30_000;
/** Longer than an election. After this time without a response, no step waits for the servers. */
const RESPONSE_MAX_MS = 5000;
/** Time for the other nodes to learn from the servers that the services are withdrawn. */
const PROPAGATION_MS = 1000;
const POLL_MS = 100;

interface ShutdownOptions {
  readonly registration: Pick<Registration, "lastCopies" | "unansweredMs">;
  /** Resolves when the servers have the node's services and allocations, or after a few seconds. */
  readonly reported: () => Promise<unknown>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Stops all tasks because the machine shuts down. Their allocations do not end, and continue after the boot. */
export async function interruptAllocations(
  runners: Iterable<AllocationRunner>,
  options: ShutdownOptions,
): Promise<void> {
  const live = [...runners].filter(({ terminal }) => !terminal);
  await new MachineShutdown(live, options).run();
}

class MachineShutdown {
  readonly #live: readonly AllocationRunner[];
  readonly #order: ReadonlyMap<AllocationRunner, StopsAfter<AllocationRunner>>;
  /** These keep their services, and get calls. */
  readonly #serving: Set<AllocationRunner>;
  readonly #options: ShutdownOptions;
  readonly #startedMs: number;

  constructor(live: readonly AllocationRunner[], options: ShutdownOptions) {
    this.#live = live;
    this.#order = shutdownOrder(live);
    this.#serving = new Set(live);
    this.#options = options;
    this.#startedMs = options.clock.monotonicMs();
  }

  async run(): Promise<void> {
    const { clock, logger } = this.#options;
    while (this.#elapsedMs < SHUTDOWN_MAX_MS) {
      this.#stop([...this.#serving].filter((runner) => !this.#mustWait(runner)));
      if (this.#live.every((runner) => this.#hasStopped(runner))) return;
      if (this.#elapsedMs >= DELAYS_MAX_MS)
        for (const task of this.#live.flatMap(activeTasks)) task.skipShutdownDelay();
      await sleep(clock, POLL_MS);
    }
    for (const { name, handle } of this.#live.flatMap(activeTasks)) {
      logger.warn("a task is killed, because the machine cannot wait longer to shut down", { task: name });
      if (handle) inBackground(handle.signal("SIGKILL").catch(() => undefined));
    }
  }

  get #elapsedMs(): number {
    return this.#options.clock.monotonicMs() - this.#startedMs;
  }

  get #serversRespond(): boolean {
    return this.#options.registration.unansweredMs < RESPONSE_MAX_MS;
  }

  get #awaitsAnyReplacement(): boolean {
    return this.#serving.values().some((runner) => this.#awaitsReplacement(runner));
  }

  #hasStopped(runner: AllocationRunner): boolean {
    return !this.#serving.has(runner) && activeTasks(runner).length === 0;
  }

  #mustWait(runner: AllocationRunner): boolean {
    const elapsedMs = this.#elapsedMs;
    if (elapsedMs >= DELAYS_MAX_MS) return false;
    const { dependents, earlierStages } = must(this.#order.get(runner), "every allocation is in the order");
    if (!earlierStages.every((other) => this.#hasStopped(other))) return true;
    if (!activeTasks(runner).some(({ running }) => running)) return false;
    // No other copy can take its calls, so withdrawing it before its delay would only lengthen the outage.
    if (this.#isLastCopy(runner) && elapsedMs < mainDelayMs(runner)) return true;
    // A database's clean stop matters more than the last calls of its clients.
    const lastStartMs = SHUTDOWN_MAX_MS - stopTimeMs(runner.group) - RESPONSE_MAX_MS - PROPAGATION_MS;
    if (elapsedMs >= Math.max(lastStartMs, WAIT_MIN_MS)) return false;
    if (!dependents.every((other) => this.#hasStopped(other))) return true;
    // While the machine stays up for one replacement, the other last copies, such as a database, need not be down.
    if (this.#options.registration.lastCopies)
      return this.#isLastCopy(runner) && elapsedMs < REPLACEMENT_MAX_MS && this.#awaitsAnyReplacement;
    // Until the leader has responded, any service can be a last copy.
    return runner.allocation.Job.Type === JobType.service && this.#serversRespond && elapsedMs < RESPONSE_MAX_MS;
  }

  #isLastCopy({ id }: AllocationRunner): boolean {
    return this.#options.registration.lastCopies?.has(id) === true;
  }

  #awaitsReplacement({ id }: AllocationRunner): boolean {
    return this.#serversRespond && this.#options.registration.lastCopies?.get(id)?.AwaitsReplacement === true;
  }

  #stop(runners: readonly AllocationRunner[]): void {
    for (const runner of runners) {
      if (this.#awaitsReplacement(runner))
        this.#options.logger.warn("a last copy stops, because no replacement serves in time", {
          allocation: runner.id,
        });
      this.#serving.delete(runner);
      runner.halt();
    }
    const { last = [], others } = Object.groupBy(runners, (runner) => (this.#isLastCopy(runner) ? "last" : "others"));
    for (const runner of last) {
      if (this.#elapsedMs >= mainDelayMs(runner))
        for (const { Name } of mainTasks(runner)) runner.tasks.get(Name)?.skipShutdownDelay();
      runner.stopForShutdown();
    }
    if (others) inBackground(this.#stopWhenWithdrawn(others));
  }

  async #stopWhenWithdrawn(runners: readonly AllocationRunner[]): Promise<void> {
    if (this.#serversRespond) await this.#options.reported();
    if (this.#serversRespond) await sleep(this.#options.clock, PROPAGATION_MS);
    for (const runner of runners) runner.stopForShutdown();
  }
}

const activeTasks = ({ tasks }: AllocationRunner) =>
  [...tasks.values()].filter(({ running, starting }) => running || starting);

const mainTasks = ({ group }: AllocationRunner): Task[] => group.Tasks.filter(({ Lifecycle }) => !Lifecycle);

function mainDelayMs(runner: AllocationRunner): number {
  const circumstances = { isAllocationStopped: true, haveMainTasksExited: false };
  return (
    Math.max(0, ...mainTasks(runner).map((task) => shutdownDelayNs(runner.group, task, circumstances))) / NS_PER_MS
  );
}
