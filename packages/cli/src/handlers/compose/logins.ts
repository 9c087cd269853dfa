// Tries the old and the new password of a database that a file changes, with the client in the database's container.
import { loginOf, type ObservedJob, type PasswordChange, type TriedPassword } from "@steppe/compose";

import type { Invocation } from "../../invocation.js";
import { exitCodeOf } from "../allocations/allocation-exec.js";

const LOGIN_TIMEOUT_MS = 30_000;

export async function tryPasswords(
  invocation: Invocation,
  main: ObservedJob | undefined,
  change: PasswordChange,
): Promise<TriedPassword> {
  const login = loginOf(main, change);
  if (!login) return { ...change, accepted: "unknown" };
  const request = { id: login.allocationID, query: { task: change.task, command: JSON.stringify(login.command) } };
  // The passwords go to the input, because an agent's log and the list of processes show a command.
  const logIn = (password: string): Promise<number | undefined> =>
    exitCodeOf(invocation, request, `${password}\n`, LOGIN_TIMEOUT_MS);
  const withOld = await logIn(change.before);
  const withNew = withOld === undefined ? undefined : await logIn(change.after);
  if (withNew === undefined || (withOld !== 0 && withNew !== 0)) return { ...change, accepted: "unknown" };
  if (withNew !== 0) return { ...change, accepted: "old" };
  return { ...change, accepted: withOld === 0 ? "both" : "new" };
}
