import { setTimeout as delay } from "node:timers/promises";

import { errorMessage, NS_PER_MS, parseDuration, StatusError } from "@steppe/shared";
import type { VariableLock } from "@steppe/structs";

import type { Invocation } from "../invocation.js";

/** A variable's lock that this process has acquired. */
export interface HeldLock {
  readonly path: string;
  readonly namespace: string | undefined;
  readonly lock: VariableLock;
}

const millisecondsOf = (duration: string): number => (parseDuration(duration) ?? 0) / NS_PER_MS;

/** Renewals start a third of the TTL apart, so one that waits for a silent server does not delay the next as well. */
const untilRenewalMs = ({ TTL }: VariableLock, lastSentMs: number): number =>
  Math.max(0, lastSentMs + millisecondsOf(TTL) / 3 - performance.now());

export const isConflict = (error: unknown): boolean => error instanceof StatusError && error.statusCode === 409;

/**
 * Renews the lock until `stopped` aborts. Resolves if the lock is lost: a renewal was denied, or none succeeded within
 * the TTL.
 */
export async function renewUntilLost(
  { api }: Invocation,
  { path, namespace, lock }: HeldLock,
  stopped: AbortSignal,
): Promise<{ reason: string }> {
  const ttlMs = millisecondsOf(lock.TTL);
  const never = new Promise<never>(() => undefined);
  let renewedMs = performance.now();
  let sentMs = renewedMs;
  for (;;) {
    await delay(untilRenewalMs(lock, sentMs), undefined, { signal: stopped }).catch(() => never);
    sentMs = performance.now();
    try {
      await api.request("putVariable", {
        path,
        query: { "lock-renew": "", namespace },
        body: { Path: path, Lock: lock },
      });
      renewedMs = sentMs;
    } catch (error) {
      const expired = performance.now() - renewedMs > ttlMs;
      if ((error instanceof StatusError && error.statusCode < 500) || expired) return { reason: errorMessage(error) };
    }
  }
}

/** Renews the lock, or takes it again if it has expired. False if somebody else has it. */
export async function keep({ api }: Invocation, { path, namespace, lock }: HeldLock): Promise<boolean> {
  const send = (mode: string): Promise<boolean> =>
    api.request("putVariable", { path, query: { [mode]: "", namespace }, body: { Path: path, Lock: lock } }).then(
      () => true,
      (error: unknown) => {
        if (!isConflict(error)) throw error;
        return false;
      },
    );
  if ((await send("lock-renew")) || (await send("lock-acquire"))) return true;
  // Nobody gets an expired lock during its delay.
  await delay(2 * millisecondsOf(lock.LockDelay));
  return send("lock-acquire");
}

/**
 * For a holder that acts only after a `keep` of its own. A failed renewal then decides nothing: after an election the
 * new leader gives the lock its whole TTL again.
 */
export async function keepUntilStopped(invocation: Invocation, held: HeldLock, stopped: AbortSignal): Promise<void> {
  let sentMs = performance.now();
  const pause = (): Promise<boolean> =>
    delay(untilRenewalMs(held.lock, sentMs), true, { signal: stopped }).catch(() => false);
  while (await pause()) {
    sentMs = performance.now();
    if (!(await keep(invocation, held).catch(() => true))) return;
  }
}

/** A failed release is only a warning, because the lock expires after its TTL. */
export async function release(invocation: Invocation, { path, namespace, lock }: HeldLock): Promise<void> {
  try {
    await invocation.api.request("putVariable", {
      path,
      query: { "lock-release": "", namespace },
      body: { Path: path, Lock: lock },
    });
    if (invocation.flags.switch("verbose")) invocation.note(`Released the lock of "${path}"`);
  } catch (error) {
    invocation.note(`The lock of "${path}" was not released (${errorMessage(error)}): it expires after ${lock.TTL}`);
  }
}
