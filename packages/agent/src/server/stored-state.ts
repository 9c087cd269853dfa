import { rename, rm } from "node:fs/promises";

import { yieldToEventLoop } from "@steppe/shared";
import { StateStore } from "@steppe/state";
import { isDamage, type LogStore, openRowStore, type Retries, type RowStore } from "@steppe/storage";

export interface StoredState {
  readonly rows: RowStore;
  readonly state: StateStore;
}

/**
 * Loads a server's state from the directory `path`. A damaged state is moved aside, and an empty one returned, if the
 * caller can rebuild it: from a log that still begins at entry 1, or from another server. Otherwise the files stay
 * where they are, and the error tells the operator what to do.
 */
export async function loadStoredState(
  path: string,
  log: Pick<LogStore, "firstIndex">,
  warn: (text: string) => void,
  { hasOtherServers = false, retries }: { hasOtherServers?: boolean; retries?: Retries } = {},
): Promise<StoredState> {
  try {
    return await load(path, retries);
  } catch (error) {
    const logIsComplete = log.firstIndex() === 1;
    if (!isDamage(error) || !(logIsComplete || hasOtherServers)) throw error;
    const aside = `${path}.damaged`;
    await rm(aside, { recursive: true, force: true });
    await rename(path, aside);
    const [finding] = error.message.split("; refusing");
    const source = logIsComplete ? "the Raft log" : "the leader";
    warn(`${finding}; rebuilding the state from ${source}. The damaged files are in ${aside}: check this disk`);
    return await load(path, retries);
  }
}

async function load(path: string, retries: Retries | undefined): Promise<StoredState> {
  const rows = await openRowStore(path, undefined, retries);
  const state = new StateStore({ rowStore: rows, yieldNow: yieldToEventLoop });
  try {
    await state.load();
    return { rows, state };
  } catch (error) {
    try {
      // A damaged row may fail to parse before the checksum of all rows is known.
      if (!isDamage(error)) await rows.verify();
    } finally {
      await rows.close();
    }
    throw error;
  }
}
