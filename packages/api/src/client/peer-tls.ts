import type { ClientRequest } from "node:http";
import { Agent, type RequestOptions } from "node:https";
import type { Duplex } from "node:stream";
import {
  checkServerIdentity,
  createSecureContext,
  type PeerCertificate,
  type SecureContext,
  type SecureContextOptions,
} from "node:tls";

/** TLS options for one connection to another agent: the current certificates, and the check of the peer's name. */
export interface PeerTls {
  readonly secureContext: SecureContext;
  readonly servername: string;
  readonly checkServerIdentity: (host: string, certificate: PeerCertificate) => Error | undefined;
}

/** The TLS options for connections to a region's servers, as JSON. It includes the agent's private key. */
export interface PortableTls {
  readonly options: SecureContextOptions;
  readonly servername: string;
  readonly verifiesName: boolean;
}

export const peerTlsOf = ({ options, servername, verifiesName }: PortableTls): PeerTls => ({
  secureContext: createSecureContext(options),
  servername,
  checkServerIdentity: (_, certificate) => (verifiesName ? checkServerIdentity(servername, certificate) : undefined),
});

/** The expected peer: a server of the region, or any agent of it (a node agent may be a server too). */
export interface PeerName {
  readonly role: "server" | "agent";
  readonly region: string;
}

/**
 * Provides TLS options for requests to other agents. It is called per request, so renewed certificates apply at once.
 */
export interface OutboundTls {
  /** Undefined if the address uses plain HTTP. */
  optionsFor(address: string, peer: PeerName): PeerTls | undefined;
}

type PooledOptions = RequestOptions & { checkPeer?: PeerTls["checkServerIdentity"] };

/**
 * Resumes TLS sessions, which saves a server the signatures of a handshake. Sessions and connections are cached for
 * each `secureContext`, so a renewed certificate or CA is never bypassed by a session from before the renewal.
 */
export class ResumingAgent extends Agent {
  readonly #contextIds = new WeakMap<SecureContext, number>();
  #contexts = 0;

  /**
   * The options for a request through this agent. Newer versions of Node reuse neither a session nor a connection for a
   * request that has its own `checkServerIdentity`, so the check travels under another name. The check runs only
   * for a new session, and is not part of the cache key: use one agent for each role of peer.
   */
  requestOptions({ checkServerIdentity, ...tls }: PeerTls): PooledOptions {
    return { ...tls, agent: this, checkPeer: checkServerIdentity };
  }

  override createConnection(...[options, callback]: Parameters<Agent["createConnection"]>): Duplex | null | undefined {
    const { checkPeer } = options as PooledOptions;
    return super.createConnection(checkPeer ? { ...options, checkServerIdentity: checkPeer } : options, callback);
  }

  override getName(options: RequestOptions & Partial<PeerTls> = {}): string {
    const { secureContext } = options;
    if (secureContext === undefined) return super.getName(options);
    if (!this.#contextIds.has(secureContext)) this.#contextIds.set(secureContext, ++this.#contexts);
    return `${super.getName(options)}:${this.#contextIds.get(secureContext)}`;
  }
}

const KEEP_ALIVE_DELAY_MS = 5000;

/**
 * Turns Nagle's algorithm off, as Node does for plain HTTP. For HTTPS, Node passes `noDelay` to `tls.connect`, which
 * ignores it.
 */
export function withoutDelay(request: ClientRequest): ClientRequest {
  return request.once("socket", (socket) => {
    if (!request.reusedSocket) socket.setNoDelay(true).setKeepAlive(true, KEEP_ALIVE_DELAY_MS);
  });
}
