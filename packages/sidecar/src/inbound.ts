import { connect } from "node:net";
import { createServer, type Server, type TLSSocket } from "node:tls";

import { must } from "@steppe/shared";

import { log } from "./log.js";
import type { MeshView } from "./mesh-view.js";
import type { Address, Identity } from "./messages.js";
import type { Metrics } from "./metrics.js";
import { contextOptions, serviceOf } from "./peer-identity.js";
import { ignoreError, relay, SOCKET_OPTIONS } from "./relay.js";

const HANDSHAKE_TIMEOUT_MS = 30_000;

/** Accepts mutual TLS from other services, and passes the connections that intentions allow on to the application. */
export function inboundServer(target: Address | undefined, view: MeshView, metrics: Metrics): Server {
  const current = (): Identity => must(view.credentials, "listeners open after the identity has arrived").identity;
  let identity = current();
  const server = createServer({
    ...contextOptions(identity),
    ...SOCKET_OPTIONS,
    requestCert: true,
    rejectUnauthorized: true,
    handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
  });
  view.on("update", () => {
    if (identity !== current()) server.setSecureContext(contextOptions((identity = current())));
  });

  const refuseUntrusted = (peer: TLSSocket, reason: string): void => {
    metrics.count("inbound", "", "untrusted");
    log(`refused a caller: ${reason}`);
    peer.destroy();
  };
  server.on("tlsClientError", (error: NodeJS.ErrnoException, peer) => {
    const reason = peer.authorizationError ? String(peer.authorizationError) : error.code;
    // A TCP check connects and closes without a handshake.
    if (reason === "ECONNRESET") peer.destroy();
    else refuseUntrusted(peer, `the TLS handshake failed (${reason})`);
  });
  server.on("secureConnection", (peer) => {
    peer.on("error", ignoreError);
    const caller = serviceOf(peer.getPeerX509Certificate()?.subjectAltName, identity.trustDomain);
    if (caller === undefined)
      return refuseUntrusted(peer, `its certificate names no service of the trust domain ${identity.trustDomain}`);
    if (view.allows(caller)) return deliver(peer, caller, target, metrics);
    metrics.count("inbound", caller, "denied");
    log(`refused ${JSON.stringify(caller)}: intentions deny it`);
    peer.destroy();
  });
  return server;
}

function deliver(peer: TLSSocket, caller: string, target: Address | undefined, metrics: Metrics): void {
  const fail = (reason: string): void => {
    metrics.count("inbound", caller, "failed");
    log(`cannot pass a connection on to the application: ${reason}`);
    peer.destroy();
  };
  if (!target) return fail("the service has no port");
  const application = connect({ ...target, ...SOCKET_OPTIONS });
  const onError = (error: Error): void => fail(error.message);
  application.once("error", onError).once("connect", () => {
    application.off("error", onError).on("error", ignoreError);
    metrics.track("inbound", caller, application);
  });
  relay(peer, application);
}
