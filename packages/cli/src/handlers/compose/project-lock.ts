import { randomUUID } from "node:crypto";
import { constants } from "node:os";

import { StatusError } from "@steppe/shared";

import { errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";
import { type HeldLock, release, renewUntilLost } from "../../objects/held-lock.js";
import { statePath } from "../../objects/project-jobs.js";
import { isOutage } from "../../outage.js";
import { wait, waitingFor } from "../../waiting/wait.js";
import { type ProjectState, withPolicyHint } from "./project.js";

/** After a run was killed, the next one waits this long. */
const TTL = "15s";
const SIGNALS = ["SIGINT", "SIGTERM"] as const;

export interface ProjectLock {
  /** Call this before each write. @throws if another run may have begun */
  assertHeld(): void;
  save(state: ProjectState): Promise<void>;
}

/** Runs `work` while no other run of the project does. Two would undo each other's steps and variables. */
export async function withProjectLock<T>(
  invocation: Invocation,
  project: string,
  work: (lock: ProjectLock) => Promise<T>,
): Promise<T> {
  const held = await acquire(invocation, project);
  const stopped = new AbortController();
  let lost: string | undefined;
  void renewUntilLost(invocation, held, stopped.signal).then(({ reason }) => (lost = reason));
  const assertHeld = (): void => {
    if (lost !== undefined)
      throw errors.invalid({ reason: `the project's lock is lost (${lost}): run the command again` });
  };
  const interrupt = (signal: (typeof SIGNALS)[number]): void => {
    lost = "interrupted";
    invocation.note(
      "Interrupted. What has begun goes on in the cluster. Run the same command again to finish the release",
    );
    void release(invocation, held).then(() => process.exit(128 + constants.signals[signal]));
  };
  for (const signal of SIGNALS) process.once(signal, interrupt);
  const save = async (state: ProjectState): Promise<void> => {
    await invocation.api.request("putVariable", { path: held.path, body: { Items: { ...state }, Lock: held.lock } });
  };
  try {
    return await work({ assertHeld, save });
  } finally {
    stopped.abort();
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
      if (!(error instanceof StatusError) || error.statusCode !== 409) throw withPolicyHint(error, project);
      if (!isAnnounced)
        invocation.note(`Waiting for another run of "${project}". One that was killed ends after ${TTL}`);
      isAnnounced = true;
      return waitingFor();
    }
  });
}
