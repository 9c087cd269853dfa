// Finds the target of a command that runs, deletes, stops or overwrites it. An argument that is merely a prefix must
// be confirmed: on a terminal by an answer, and in a script by -yes, which covers only UUIDs.
import { errors } from "../errors.js";
import type { Invocation } from "../invocation.js";
import type { NamespacedId } from "../request.js";
import { hasYesFlag, prompt } from "./confirmation.js";
import {
  findMatch,
  inOtherNamespaces,
  isCurrentNamespace,
  type KindName,
  type Match,
  namespacesOfJob,
  resolveJob,
} from "./resolve.js";

const canAsk = (): boolean => process.stdin.isTTY === true && process.stderr.isTTY === true;

const describePrefix = ({ ID, description, noun, given }: Match): string =>
  `"${given}" is only a prefix of the ${noun} "${ID}" (${description})`;

/**
 * Like `resolveId`, but a prefix is confirmed. One that deletes stored data counts only in the namespace in effect.
 * The others get a warning, because scripts for earlier releases give the ID that a table prints, and no namespace.
 */
export async function targetId(invocation: Invocation, kind: KindName, given: string): Promise<string> {
  const { api } = invocation;
  const match = await findMatch(api, kind, given, { staysInNamespace: kind === "volume" || kind === "claim" });
  if (match.Namespace !== undefined && !isCurrentNamespace(api, match.Namespace))
    invocation.note(`Warning: the ${match.noun} "${given}" is in the namespace "${match.Namespace}"`);
  await confirmMatch(invocation, match);
  return match.ID;
}

/** Like `resolveJob`, with a prefix confirmed. A job has no short ID, so its whole ID is the only exact argument. */
export async function targetJob(invocation: Invocation, given: string): Promise<NamespacedId> {
  const job = await resolveJob(invocation.api, given);
  if (job.ID === given) return job;
  // The whole ID of a job in another namespace is a forgotten -namespace, not a prefix.
  const others = await namespacesOfJob(invocation.api, given);
  if (others.length > 0) throw inOtherNamespaces("job", given, others);
  if (given === "") throw errors.emptyArgument();
  const match = { ID: job.ID, description: `in ${job.Namespace}`, noun: "job", given, isExact: false };
  // A script that names `web` means a job that no longer exists, and not `webshop`. Only a person can tell.
  if (hasYesFlag(invocation) || !canAsk()) throw errors.prefixOfName({ found: describePrefix(match) });
  await confirmMatch(invocation, match);
  return job;
}

/**
 * Returns if the command may act on the match. An answer is never read from a pipe: that would swallow the input of a
 * shell loop, and wait forever in a CI job whose input stays open.
 */
export async function confirmMatch(invocation: Invocation, match: Match): Promise<void> {
  const { ID, given, isExact } = match;
  if (isExact) return;
  // An unset shell variable is a prefix of everything, so not even -yes confirms it.
  if (given === "") throw errors.emptyArgument();
  const found = describePrefix(match);
  if (hasYesFlag(invocation)) return invocation.note(`Warning: ${found}`);
  if (!canAsk()) throw errors.unconfirmedPrefix({ found });
  if (!(await prompt(`${found}. Run \`steppe ${invocation.command.name}\` on it?`))) throw errors.declined({ id: ID });
}
