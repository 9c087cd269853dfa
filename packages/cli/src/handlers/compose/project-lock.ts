import { randomUUID } from "node:crypto";
import { constants } from "node:os";

import type { ProjectState } from "@steppe/compose";

import { errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";
import { type HeldLock, isConflict, keep, keepUntilStopped, release } from "../../objects/held-lock.js";
import { statePath } from "../../objects/project-jobs.js";
import { isOutage } from "../../outage.js";
import { wait, waitingFor } from "../../waiting/wait.js";
import { withPolicyHint } from "./project.js";

/** After a run was killed, the next one waits this long. */
const TTL = "15s";
const SIGNALS = ["SIGINT", "SIGTERM"] as const;

export interface ProjectLock {
  /** Call this before each write. @throws if another run has begun */
  confirm(): Promise<void>;
  save(state: ProjectState): Promise<void>;
}

/** Runs `work` while no other run of the project does. Two would undo each other's steps and variables. */
export async function withProjectLock<T>(
  invocation: Invocation,
  project: string,
  work: (lock: ProjectLock) => Promise<T>,
): Promise<T> {
  const { api } = invocation;
  const held = await acquire(invocation, project);
  const { path, lock } = held;
  let lost: string | undefined;
  const confirm = async (): Promise<void> => {
    if (lost === undefined && !(await keep(invocation, held))) lost = `another run of "${project}" has taken over`;
    if (lost !== undefined) throw errors.invalid({ reason: `${lost}: run the command again` });
  };
  const stopped = new AbortController();
  const renewals = keepUntilStopped(invocation, held, stopped.signal);
  const interrupt = (signal: (typeof SIGNALS)[number]): void => {
    lost = "interrupted";
    invocation.note(
      "Interrupted. What has begun goes on in the cluster. Run the same command again to finish the release",
    );
    stopped.abort();
    void release(invocation, held).then(() => process.exit(128 + constants.signals[signal]));
  };
  for (const signal of SIGNALS) process.once(signal, interrupt);
  const save = async (state: ProjectState): Promise<void> => {
    await api.request("putVariable", { path, body: { Items: { ...state }, Lock: lock } });
  };
  try {
    return await work({ confirm, save });
  } finally {
    stopped.abort();
    await renewals;
    for (const signal of SIGNALS) process.off(signal, interrupt);
    if (lost === undefined) await release(invocation, held);
  }
}

function acquire(invocation: Invocation, project: string): Promise<HeldLock> {
  const { api } = invocation;
  const path = statePath(project);
  // With an ID of its own, the request can be repeated.
  const lock = { ID: randomUUID(), TTL, LockDelay: "1s" };
  const request = { path, query: { "lock-acquire": "" }, body: { Lock: lock } };
  let isAnnounced = false;
  return wait(invocation, async () => {
    try {
      await api.request("putVariable", request);
      return { path, namespace: api.namespace, lock };
    } catch (error) {
      if (isOutage(error)) throw error;
      if (!isConflict(error)) throw withPolicyHint(error, project);
      if (!isAnnounced)
        invocation.note(`Waiting for another run of "${project}". One that was killed ends after ${TTL}`);
      isAnnounced = true;
      return waitingFor();
    }
  });
}
