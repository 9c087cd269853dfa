import { defineErrors } from "@steppe/shared";
import {
  type CommandName,
  commandVersion,
  encodeCommand,
  laterFields,
  type PayloadOf,
  type ResultOf,
  type StateStore,
} from "@steppe/state";

import type { Membership } from "../membership/membership.js";
import type { ProposeOptions, Raft } from "./raft.js";

const errors = defineErrors({
  olderServer: {
    message: "server {id} cannot do this yet ({name}): upgrade all servers of the region first",
    status: 503,
  },
});

/**
 * Puts a command into the log; resolves when it is applied here, with the entry's index and what `apply` returned. An error that `apply` returned is
 * thrown.
 */
export type Propose = <N extends CommandName>(
  name: N,
  payload: PayloadOf<N>,
  options?: ProposeOptions,
) => Promise<{ readonly index: number; readonly result: ResultOf<N> }>;

/** `propose` for the commands of the state machine. */
export function makePropose(
  raft: Pick<Raft, "propose" | "configuration">,
  membership: Pick<Membership, "olderThan">,
  state: Pick<StateStore, "index" | "appliedIndex">,
): Propose {
  return async (name, payload, options) => {
    requireKnown(name);
    const { index, result } = await raft.propose(encodeCommand(name, withKnownFields(name, payload)), options);
    if (result instanceof Error) throw result;
    // After a restore the state's indexes are ahead of positions in the log.
    return { index: index + state.index - state.appliedIndex, result: result as never };
  };

  /** Holds a command back for as long as a server would have to stop at it, because it runs an older version. */
  function requireKnown(name: CommandName): void {
    const version = commandVersion(name);
    if (version === 1) return;
    const id = olderThan(version);
    if (id !== undefined) throw errors.olderServer({ id, name });
  }

  /** The payload without the fields that a server of an older version would pass over. */
  function withKnownFields<P>(name: CommandName, payload: P): P {
    const unknown = laterFields(name).filter(([, version]) => olderThan(version) !== undefined);
    if (unknown.length === 0) return payload;
    return { ...payload, ...Object.fromEntries(unknown.map(([field]) => [field, undefined])) };
  }

  function olderThan(version: number): string | undefined {
    const ids = raft.configuration().map((peer) => peer.id);
    return membership.olderThan(version, ids);
  }
}
