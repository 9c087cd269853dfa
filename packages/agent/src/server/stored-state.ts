import { rename, rm } from "node:fs/promises";

import { yieldToEventLoop } from "@steppe/shared";
import { StateStore } from "@steppe/state";
import { isDamage, type LogStore, openRowStore, type RowStore } from "@steppe/storage";

export interface StoredState {
  readonly rows: RowStore;
  readonly state: StateStore;
}

/**
 * Loads a server's state from the directory `path`. A damaged one is moved aside if the log still has every entry: the server
 * then starts empty and applies the log again. Otherwise the error says how to get the state from the other servers.
 */
export async function loadStoredState(
  path: string,
  log: Pick<LogStore, "firstIndex" | "pendingRestore">,
  warn: (text: string) => void,
): Promise<StoredState> {
  try {
    return await load(path);
  } catch (error) {
    if (!isDamage(error) || log.firstIndex() > 1 || log.pendingRestore !== undefined) throw error;
    const aside = `${path}.damaged`;
    await rm(aside, { recursive: true, force: true });
    await rename(path, aside);
    const [finding] = error.message.split("; refusing");
    warn(`${finding}; rebuilding the state from the Raft log. The damaged files are in ${aside}: check this disk`);
    return await load(path);
  }
}

async function load(path: string): Promise<StoredState> {
  const rows = await openRowStore(path);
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
