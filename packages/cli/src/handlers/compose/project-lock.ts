import { randomUUID } from "node:crypto";
import { constants } from "node:os";

import type { ResponseOf } from "@steppe/api";
import type { ProjectState } from "@steppe/compose";
import { namespaceFlag } from "@steppe/shared";

import { errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";
import { type HeldLock, isConflict, keep, keepUntilStopped, release } from "../../objects/held-lock.js";
import { hasItems, statePath } from "../../objects/project-jobs.js";
import { isOutage } from "../../outage.js";
import { wait, waitingFor } from "../../waiting/wait.js";
import { withPolicyHint } from "./project.js";
import type { StopWatch } from "./stop-watch.js";

/** After a run was killed, the next one waits this long. */
const TTL = "15s";
const SIGNALS = ["SIGINT", "SIGTERM"] as const;

/**
 * A lock that has expired can be taken again, which does not show whether another run has held it meanwhile. So each
 * run writes its ID into this item of the variable before its first change.
 */
const RUN_ITEM = "run";

type StateVariable = ResponseOf<"getVariable">;

export class ProjectLock {
  readonly #runID = randomUUID();
  /** Set once the run must take no further step. */
  #loss: Error | undefined;
  /** Whether the lock has to be released at the end. */
  isHeld = true;

  /** `earlierRunID` is that of the last run that had begun to write when this one got the lock. */
  constructor(
    private readonly invocation: Invocation,
    private readonly project: string,
    private readonly held: HeldLock,
    private readonly earlierRunID: string | undefined,
  ) {}

  get isLost(): boolean {
    return this.#loss !== undefined;
  }

  /** Call this after each observation, before anything is concluded from it. @throws if another run has written */
  async check(): Promise<StateVariable | undefined> {
    if (this.#loss) throw this.#loss;
    const request = { path: this.held.path, query: { stale: undefined } };
    const variable = await this.invocation.api.find("getVariable", request);
    if ([this.#runID, this.earlierRunID].includes(variable?.Items?.[RUN_ITEM])) return variable;
    this.isHeld = variable?.Lock?.ID === this.held.lock.ID;
    throw this.#lose("has changed the project");
  }

  /** Call this before each write. @throws if another run has begun */
  async confirm(): Promise<void> {
    if (this.#loss) throw this.#loss;
    this.isHeld = await keep(this.invocation, this.held);
    const variable = await this.check();
    if (!this.isHeld) throw this.#lose("is still at work");
    if (variable?.Items?.[RUN_ITEM] === this.#runID) return;
    await this.save(variable?.Items ?? {}, variable?.ModifyIndex).catch((error: unknown) => {
      if (!isConflict(error)) throw error;
      return this.confirm();
    });
  }

  /** With `cas`, the variable must still have that index. */
  async save(state: ProjectState, cas?: number): Promise<void> {
    const { path, lock } = this.held;
    const body = { Items: { ...state, [RUN_ITEM]: this.#runID }, Lock: lock };
    await this.invocation.api.request("putVariable", { path, query: { cas }, body });
  }

  interrupt(): void {
    this.#loss = errors.invalid({ reason: "interrupted: run the command again" });
    this.isHeld = false;
  }

  #lose(otherRun: string): Error {
    const releases = `steppe compose releases${namespaceFlag(this.held.namespace ?? "default")} -p ${this.project}`;
    const reason =
      `this run has lost its lock to another run of "${this.project}", which ${otherRun}. It takes no further step. ` +
      `See \`${releases}\` first: the same command would replace the other run's release`;
    return (this.#loss = errors.invalid({ reason }));
  }
}

/** Runs `work` while no other run of the project does. Two would undo each other's steps and variables. */
export async function withProjectLock<T>(
  invocation: Invocation,
  project: string,
  stops: StopWatch,
  work: (lock: ProjectLock) => Promise<T>,
): Promise<T> {
  const { held, variable } = await stops.during((signal) => acquire(invocation, project, signal));
  const lock = new ProjectLock(invocation, project, held, variable.Items?.[RUN_ITEM]);
  stops.watchState(variable.CreateIndex);
  const unlock = async (): Promise<void> => {
    await release(invocation, held);
    // The servers collect what this misses.
    if (!hasItems(variable)) await deleteIfUnused(invocation, held).catch(() => undefined);
  };
  const stopped = new AbortController();
  const renewals = keepUntilStopped(invocation, held, stopped.signal);
  const interrupt = (signal: (typeof SIGNALS)[number]): void => {
    lock.interrupt();
    invocation.note(
      "Interrupted. What has begun goes on in the cluster. Run the same command again to finish the release",
    );
    stopped.abort();
    void unlock().then(() => process.exit(128 + constants.signals[signal]));
  };
  for (const signal of SIGNALS) process.once(signal, interrupt);
  try {
    return await work(lock);
  } finally {
    stopped.abort();
    await renewals;
    for (const signal of SIGNALS) process.off(signal, interrupt);
    if (lock.isHeld) await unlock();
  }
}

/** A first run that has written nothing leaves no variable, which would keep its namespace from being deleted. */
async function deleteIfUnused({ api }: Invocation, { path }: HeldLock): Promise<void> {
  const variable = await api.find("getVariable", { path });
  if (variable && !hasItems(variable))
    await api.request("deleteVariable", { path, query: { cas: variable.ModifyIndex } });
}

function acquire(
  invocation: Invocation,
  project: string,
  signal: AbortSignal,
): Promise<{ held: HeldLock; variable: StateVariable }> {
  const { api } = invocation;
  const path = statePath(project);
  // With an ID of its own, the request can be repeated.
  const lock = { ID: randomUUID(), TTL, LockDelay: "1s" };
  const request = { path, query: { "lock-acquire": "" }, body: { Lock: lock } };
  let isAnnounced = false;
  return wait(invocation, async () => {
    signal.throwIfAborted();
    try {
      const variable = await api.request("putVariable", request);
      return { held: { path, namespace: api.namespace, lock }, variable };
    } catch (error) {
      if (isOutage(error)) throw error;
      if (!isConflict(error)) throw withPolicyHint(invocation.api, error, project);
      if (!isAnnounced)
        invocation.note(`Waiting for another run of "${project}". One that was killed ends after ${TTL}`);
      isAnnounced = true;
      return waitingFor();
    }
  });
}
