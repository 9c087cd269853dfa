// Tries the old and the new password of a database that a file changes, with the client in the database's container.
import { loginOf, type ObservedJob, type PasswordChange, type TriedPassword } from "@steppe/compose";

import type { Invocation } from "../../invocation.js";
import { exitCodeOf } from "../allocations/allocation-exec.js";

const LOGIN_TIMEOUT_MS = 30_000;

/** Whether the database accepts the password. Undefined if it could not be asked. */
async function accepts(
  invocation: Invocation,
  main: ObservedJob | undefined,
  change: PasswordChange,
  password: string,
): Promise<boolean | undefined> {
  const login = loginOf(main, change);
  if (!login) return undefined;
  const request = { id: login.allocationID, query: { task: change.task, command: JSON.stringify(login.command) } };
  // The password goes to the input, because an agent's log and the list of processes show a command.
  const code = await exitCodeOf(invocation, request, `${password}\n`, LOGIN_TIMEOUT_MS);
  return code === undefined ? undefined : code === 0;
}

export async function tryPasswords(
  invocation: Invocation,
  main: ObservedJob | undefined,
  change: PasswordChange,
): Promise<TriedPassword> {
  const withOld = await accepts(invocation, main, change, change.before);
  const withNew = withOld === undefined ? undefined : await accepts(invocation, main, change, change.after);
  if (withNew === undefined || (!withOld && !withNew)) return { ...change, accepted: "unknown" };
  if (!withNew) return { ...change, accepted: "old" };
  return { ...change, accepted: withOld ? "both" : "new" };
}

/** Undefined if the new password works. The old one is then not tried, because the database logs a failed login. */
export async function confirmPassword(
  invocation: Invocation,
  main: ObservedJob | undefined,
  change: PasswordChange,
): Promise<TriedPassword | undefined> {
  const withNew = await accepts(invocation, main, change, change.after);
  if (withNew) return undefined;
  const withOld = withNew === false && (await accepts(invocation, main, change, change.before));
  return { ...change, accepted: withOld ? "old" : "unknown" };
}
