import type { IncomingMessage } from "node:http";
import { TLSSocket } from "node:tls";

import { splitAddress } from "@steppe/api";
import { certifiedNames, type Member, type Members } from "@steppe/peers";

/** Lists the regions that have forwarded a request. None of them forwards it again, but any of them may serve it. */
export const FORWARDED_REGION_HEADER = "x-steppe-forwarded-region";

/**
 * Whether a server of another region has sent this request. Its certificate shows that, or else its address. This is
 * enough to lift a limit, but not to authorize anything.
 */
export function isFromOtherRegion(
  { headers, socket }: IncomingMessage,
  members: Pick<Members, "members" | "self">,
  regionsHaveOwnAuthorities = false,
): boolean {
  const passed = headers[FORWARDED_REGION_HEADER];
  if (typeof passed !== "string") return false;
  const region = passed.slice(passed.lastIndexOf(",") + 1);
  if (region === members.self().region) return false;
  if (socket instanceof TLSSocket && !socket.authorized && !regionsHaveOwnAuthorities) return false;
  if (certifiedNames(socket).includes(`server.${region}.nomad`)) return true;
  const host = (socket.remoteAddress ?? "").replace(/^::ffff:/, "");
  const hasHost = ({ httpAddress, rpcAddress, serfAddress }: Member): boolean =>
    [httpAddress, rpcAddress, serfAddress].some((address) => splitAddress(address).host === host);
  return members.members().some((member) => member.region === region && member.status !== "left" && hasHost(member));
}
