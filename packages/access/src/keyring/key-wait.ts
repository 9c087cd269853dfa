import type { Clock } from "@steppe/shared";
import type { StateStore } from "@steppe/state";

import { keyringErrors } from "./errors.js";
import type { Keyring } from "./keyring.js";

/** The first leader of a cluster makes the first key within seconds; a machine that is starved takes longer. */
const WAIT_MS = 10_000;

/**
 * Resolves when there is a key to encrypt and sign with. A cluster that has just begun has none for a moment, in which a write waits rather than
 * fails. @throws `noActiveKey`, 503, when there is still none
 */
export async function awaitActiveKey({
  state,
  keyring,
  clock,
}: {
  state: StateStore;
  keyring: Keyring;
  clock: Clock;
}): Promise<void> {
  if (keyring.hasActive()) return;
  const found = await new Promise<boolean>((resolve) => {
    const settle = (there: boolean): void => {
      timer.clear();
      unsubscribe();
      resolve(there);
    };
    const timer = clock.after(WAIT_MS, () => settle(keyring.hasActive()), true);
    const unsubscribe = state.subscribe(() => {
      if (keyring.hasActive()) settle(true);
    });
  });
  if (!found) throw keyringErrors.noActiveKey();
}
