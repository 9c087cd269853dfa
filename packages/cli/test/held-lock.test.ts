import { setTimeout as delay } from "node:timers/promises";

import { expect, test } from "@jest/globals";

import type { Invocation } from "../src/invocation.js";
import { type HeldLock, keepUntilStopped, renewUntilLost } from "../src/objects/held-lock.js";

const INTERVAL_MS = 400;
const HELD = { path: "a", lock: { ID: "id", TTL: `${3 * INTERVAL_MS}ms`, LockDelay: "1s" } } as HeldLock;

/** The outcome depends on the order of two timers, and not on the machine's speed. */
test("a renewal that has waited for a silent server does not delay the next one", async () => {
  const stopped = new AbortController();
  const nextEvent = (renew: typeof keepUntilStopped | typeof renewUntilLost) =>
    new Promise<string>((resolve) => {
      let renewals = 0;
      const request = async (): Promise<void> => {
        if (++renewals > 1) return resolve("the next renewal");
        await delay(INTERVAL_MS);
        void delay(INTERVAL_MS / 2, "half an interval", { signal: stopped.signal }).then(resolve, () => undefined);
      };
      void renew({ api: { request } } as unknown as Invocation, HELD, stopped.signal);
    });
  const events = await Promise.all([keepUntilStopped, renewUntilLost].map(nextEvent));
  stopped.abort();
  expect(events).toEqual(["the next renewal", "the next renewal"]);
});
