import type { ClientRequest } from "node:http";
import type { PeerCertificate, SecureContext } from "node:tls";

/** How one connection to another agent is made: the key material in force, and who must be at the other end. */
export interface PeerTls {
  readonly secureContext: SecureContext;
  readonly servername: string;
  readonly checkServerIdentity: (host: string, certificate: PeerCertificate) => Error | undefined;
}

/** Whom a request is meant for: a server of a region, or any agent of it (a node agent that may be a server, too). */
export interface PeerName {
  readonly role: "server" | "agent";
  readonly region: string;
}

/** HTTPS to other agents; asked for every request, so that renewed certificates are used at once. */
export interface OutboundTls {
  /** Undefined where the address speaks plain HTTP. */
  optionsFor(address: string, peer: PeerName): PeerTls | undefined;
}

/** What agents that keep connections to others are made of. Sessions are not resumed: a renewed certificate would not be shown. */
export const NO_RESUMPTION = { maxCachedSessions: 0 } as const;

const KEEP_ALIVE_DELAY_MS = 5000;

/** Turns Nagle's algorithm off, as Node does for plain HTTP. For HTTPS it passes `noDelay` to `tls.connect`, which ignores it. */
export function withoutDelay(request: ClientRequest): ClientRequest {
  return request.once("socket", (socket) => {
    if (!request.reusedSocket) socket.setNoDelay(true).setKeepAlive(true, KEEP_ALIVE_DELAY_MS);
  });
}
