// Whether a remote command gets a terminal. With one, a program such as psql starts a pager, which waits for a key.
import { fstatSync } from "node:fs";

import type { Invocation } from "../../invocation.js";

export const isTypedByUser = (): boolean => process.stdin.isTTY === true;

/** A script can send keys through a pipe or a file, but not through a device such as /dev/null. */
const mayCarryKeys = (): boolean => isTypedByUser() || !fstatSync(0).isCharacterDevice();

/** `-t` has no effect if the keys are to come from an input that has none. `-i=false -t` is like `docker exec -t`. */
export function choosesTerminal({ flags }: Invocation, hasKeys: () => boolean = mayCarryKeys): boolean {
  const isWanted = flags.optionalSwitch("t") ?? (isTypedByUser() && process.stdout.isTTY === true);
  return isWanted && (flags.optionalSwitch("i") === false || hasKeys());
}
