import { type JoinToken, type Machine, REGION_ROLE } from "@steppe/structs";
import { errors } from "../errors.js";
import type { ReadView } from "../schema/read-view.js";

/** A machine's certificate has the name ID + this. */
export const MACHINE_DOMAIN = ".machine.steppe";

/** The machine that a verified certificate with these DNS names was issued to. */
export function certifiedMachine(view: Pick<ReadView, "get">, names: readonly string[]): Machine | undefined {
  const name = names.find((candidate) => candidate.endsWith(MACHINE_DOMAIN));
  return name === undefined ? undefined : view.get("machines", name.slice(0, -MACHINE_DOMAIN.length));
}

/** The token, if one more machine may join with it in this role. @throws 403 with the reason */
export function usableJoinToken(view: Pick<ReadView, "get">, id: string, role: string, nowMs: number): JoinToken {
  const token = view.get("joinTokens", id);
  const refuse = (reason: string): Error => errors.joinTokenRefused({ reason });
  if (token === undefined) throw refuse("is unknown to this cluster, or expired more than a week ago");
  if (token.Revoked) throw refuse("was revoked");
  if (token.ExpiryTimeMs <= nowMs) throw refuse("has expired");
  if (token.Role !== role) throw errors.joinTokenRole({ allowed: token.Role, role });
  const user = role === REGION_ROLE ? "cluster" : "machine";
  if (token.UsesMax > 0 && token.Uses >= token.UsesMax)
    throw refuse(`has already been used by ${token.Uses === 1 ? `another ${user}` : `${token.Uses} ${user}s`}`);
  return token;
}
