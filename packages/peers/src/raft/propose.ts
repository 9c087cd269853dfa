import { defineErrors } from "@steppe/shared";
import {
  type CommandName,
  commandVersion,
  commandReplacesState,
  encodeCommand,
  LOG_VERSION,
  payloadNeeds,
  type PayloadOf,
  type ResultOf,
  type StateStore,
} from "@steppe/state";

import type { ProposeOptions, Raft } from "./raft.js";

const errors = defineErrors({
  olderServer: {
    message: "server {id} cannot do this yet ({name}): upgrade all servers of the region first",
    status: 503,
  },
  /** Nothing was proposed, so the pipeline runs a request's handler again. */
  notSent: { message: "a snapshot was restored meanwhile: try again", status: 503 },
});

/**
 * Proposes a command. Resolves once it is applied on this server, with its index and the command's result. Rejects with
 * the command's error if the state machine rejected it.
 */
export type Propose = <N extends CommandName>(
  name: N,
  payload: PayloadOf<N>,
  options?: ProposeOptions,
) => Promise<{ readonly index: number; readonly result: ResultOf<N> }>;

/** `propose` for the commands of the state machine. Each entry carries the log version that all servers know. */
export function makePropose(
  raft: Pick<Raft, "propose" | "configuration">,
  membership: { olderThan(logVersion: number, serverIDs: readonly string[]): string | undefined },
  state: Pick<StateStore, "index" | "appliedIndex"> & Partial<Pick<StateStore, "onRestore">>,
): Propose {
  /** Set from the proposal of an entry that replaces the whole state until it has been applied, or has failed. */
  let restore: Promise<unknown> | undefined;
  const endRestore = (): void => (restore = undefined);
  // This listener precedes those of the leader's loops, which start again on the new state and propose at once.
  state.onRestore?.(endRestore);

  return async (name, payload, options) => {
    // The caller has decided on a state that the log is about to replace: a plan, for example, was checked against it.
    if (restore !== undefined) {
      await restore;
      throw errors.notSent();
    }
    const logVersion = regionLogVersion();
    if (logVersion < LOG_VERSION) {
      requireKnown({ name, since: commandVersion(name) });
      requireKnown(payloadNeeds(name, payload));
    }
    const proposal = raft.propose(encodeCommand(name, payload, logVersion), options);
    if (commandReplacesState(name)) restore = proposal.then(endRestore, endRestore);
    const { index, result } = await proposal;
    if (result instanceof Error) throw result;
    // After a restore the state's indexes are ahead of positions in the log.
    return { index: index + state.index - state.appliedIndex, result: result as never };
  };

  /** Rejects what a server on an older version could not apply, or would not act on. */
  function requireKnown(needed: { name: string; since: number } | undefined): void {
    if (needed === undefined || needed.since === 1) return;
    const id = olderThan(needed.since);
    if (id !== undefined) throw errors.olderServer({ id, name: needed.name });
  }

  /** The highest log version that this server and all others of the region know. */
  function regionLogVersion(): number {
    let version = LOG_VERSION;
    while (version > 1 && olderThan(version) !== undefined) version--;
    return version;
  }

  function olderThan(version: number): string | undefined {
    const ids = raft.configuration().map((peer) => peer.id);
    return membership.olderThan(version, ids);
  }
}
