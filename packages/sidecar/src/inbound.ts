import { connect, createServer, type Server, type Socket } from "node:net";
import { createServer as createTlsServer, type Server as TlsServer, type TLSSocket } from "node:tls";

import { must } from "@steppe/shared";

import { Confirmation, CONFIRMING_PROTOCOL } from "./confirmation.js";
import { log } from "./log.js";
import type { MeshView } from "./mesh-view.js";
import type { Address, Identity } from "./messages.js";
import type { Metrics } from "./metrics.js";
import { contextOptions, serviceOf } from "./peer-identity.js";
import { ignoreError, relay, SOCKET_OPTIONS } from "./relay.js";

const HANDSHAKE_TIMEOUT_MS = 30_000;

/** Accepts mutual TLS from other services, and passes the connections that intentions allow on to the application. */
export class Inbound {
  readonly #target: Address | undefined;
  readonly #view: MeshView;
  readonly #metrics: Metrics;
  /** The application has refused the last connection. */
  #isDown = false;

  constructor(target: Address | undefined, view: MeshView, metrics: Metrics) {
    this.#target = target;
    this.#view = view;
    this.#metrics = metrics;
  }

  /**
   * A TLS server that knows one protocol refuses the callers that offer only others, such as `h2`. So there are two
   * servers, and the caller's first packet decides between them.
   */
  createServer(): Server {
    const [confirming, plain] = [this.#tlsServer([CONFIRMING_PROTOCOL]), this.#tlsServer(undefined)];
    return createServer(SOCKET_OPTIONS, (socket) => {
      socket.on("error", ignoreError).setTimeout(HANDSHAKE_TIMEOUT_MS, () => socket.destroy());
      socket.once("data", (hello: Buffer) => {
        socket.setTimeout(0).pause().unshift(hello);
        if (hello.includes(CONFIRMING_PROTOCOL)) confirming.emit("connection", socket);
        else this.#whenApplicationListens(socket, () => plain.emit("connection", socket));
      });
    });
  }

  /** Callers without confirmations try another instance only if the handshake fails. */
  #whenApplicationListens(caller: Socket, proceed: () => void): void {
    if (!this.#isDown || !this.#target) return proceed();
    const probe = connect(this.#target).on("error", () => caller.destroy());
    probe.once("connect", () => {
      this.#isDown = false;
      probe.destroy();
      if (!caller.destroyed) proceed();
    });
  }

  get #identity(): Identity {
    return must(this.#view.credentials, "listeners open after the identity has arrived").identity;
  }

  #tlsServer(ALPNProtocols: string[] | undefined): TlsServer {
    let identity = this.#identity;
    const server = createTlsServer({
      ...contextOptions(identity),
      ALPNProtocols,
      requestCert: true,
      rejectUnauthorized: true,
      handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
    });
    this.#view.on("update", () => {
      if (identity !== this.#identity) server.setSecureContext(contextOptions((identity = this.#identity)));
    });
    server.on("tlsClientError", (error: NodeJS.ErrnoException, peer) => {
      const reason = peer.authorizationError ? String(peer.authorizationError) : error.code;
      if (reason === "ECONNRESET") peer.destroy();
      else this.#refuseUntrusted(peer, `the TLS handshake failed (${reason})`);
    });
    return server.on("secureConnection", (peer) => this.#authorize(peer.on("error", ignoreError)));
  }

  #refuseUntrusted(peer: TLSSocket, reason: string): void {
    this.#metrics.count("inbound", "", "untrusted");
    log(`refused a caller: ${reason}`);
    peer.destroy();
  }

  #authorize(peer: TLSSocket): void {
    const { trustDomain } = this.#identity;
    const caller = serviceOf(peer.getPeerX509Certificate()?.subjectAltName, trustDomain);
    if (caller === undefined)
      return this.#refuseUntrusted(peer, `its certificate names no service of the trust domain ${trustDomain}`);
    if (this.#view.allows(caller)) return this.#deliver(peer, caller);
    this.#metrics.count("inbound", caller, "denied");
    log(`refused ${JSON.stringify(caller)}: intentions deny it`);
    refuse(peer, Confirmation.denied);
  }

  #deliver(peer: TLSSocket, caller: string): void {
    const fail = (reason: string): void => {
      this.#metrics.count("inbound", caller, "failed");
      log(`cannot pass a connection on to the application: ${reason}`);
      refuse(peer, Confirmation.applicationDown);
    };
    if (!this.#target) return fail("the service has no port");
    const application = connect({ ...this.#target, ...SOCKET_OPTIONS });
    const onError = (error: Error): void => {
      this.#isDown = true;
      fail(error.message);
    };
    // The caller may end its direction before the application has accepted.
    peer.allowHalfOpen = true;
    application.once("error", onError).once("connect", () => {
      this.#isDown = false;
      application.off("error", onError).on("error", ignoreError);
      this.#metrics.track("inbound", caller, application);
      if (confirms(peer)) peer.write(Buffer.of(Confirmation.connected));
      relay(peer, application);
    });
  }
}

const confirms = ({ alpnProtocol }: TLSSocket): boolean => alpnProtocol === CONFIRMING_PROTOCOL;

function refuse(peer: TLSSocket, confirmation: number): void {
  if (confirms(peer)) peer.write(Buffer.of(confirmation), () => peer.destroy());
  else peer.destroy();
}
