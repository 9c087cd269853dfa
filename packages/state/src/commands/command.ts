import type { ReadView } from "../read-view.js";
import type { StagedSnapshot } from "../replacement.js";
import type { Txn } from "../txn.js";

/**
 * One kind of entry. `apply` must do the same on every server and at every replay: it reads the transaction and the payload, and nothing
 * else. It refuses by throwing a `SteppeError`, best before it writes; what it wrote is then taken back.
 */
export interface Command<Payload, Result> {
  /**
   * The version of the log that brought it: 1 unless told. A new command raises `LOG_VERSION` by its own number; it is not proposed before
   * every server of the region knows that version, for one that does not would have to stop.
   */
  readonly since?: number;
  /**
   * Fields of the payload that came with a later version of the log, with its number. They are left out until every server of the region knows
   * them: one that passed them over would have another state than the rest.
   */
  readonly later?: { readonly [Field in keyof Payload]?: number };
  readonly apply: (txn: Txn, payload: Payload) => Result;
  /**
   * For a command that restores a snapshot: the staged snapshot that replaces the whole state after `apply`, which
   * must write nothing. Undefined if `apply` would refuse.
   */
  readonly replacement?: (read: Pick<ReadView, "get">, payload: Payload) => StagedSnapshot | undefined;
  /** What is put into the log of a payload; all of it unless told. */
  readonly encode?: (payload: Payload) => unknown;
}

export const command = <Payload, Result>(definition: Command<Payload, Result>): Command<Payload, Result> => definition;
