import type { Socket } from "node:net";
import {
  checkServerIdentity,
  connect as connectTls,
  type PeerCertificate,
  type Server as TlsServer,
  type TlsOptions,
  TLSSocket,
} from "node:tls";

import { type OutboundTls, type PeerName, type PeerTls, splitAddress } from "@steppe/api";

import { tlsErrors } from "./errors.js";
import { type IssuedFiles, issuedKeyMaterial, type KeyMaterial, readKeyMaterial } from "./key-material.js";
import type { TlsSettings } from "./settings.js";

/** TLS handshake timeouts, in milliseconds. */
export interface HandshakeTimeouts {
  readonly httpsMs: number;
  readonly rpcMs: number;
}

export interface AgentTlsOptions {
  readonly settings: TlsSettings;
  readonly timeouts: HandshakeTimeouts;
  /** The servers' RPC port. Addresses with this port follow `tls.rpc`; all others follow `tls.http`. */
  readonly rpcPort: number;
  /** The agent's region if it is a server; otherwise undefined. */
  readonly serverOf: string | undefined;
  readonly nowMs: () => number;
}

/** The TLS options for a listener. `attach` registers the listener for certificate reloads. */
export interface ServerTls {
  readonly options: TlsOptions;
  attach(server: TlsServer): void;
}

/** TLS for the RPC and gossip ports. */
export interface PeerConnections {
  readonly server: ServerTls;
  /** Plaintext connections are accepted too. */
  readonly acceptPlain: boolean;
  /** Opens a TLS connection to a server of the region, or of any region if none is given. */
  dial(host: string, port: number, region?: string): TLSSocket;
  /** An error if the peer's certificate is not that of a server (of the region); otherwise undefined. */
  verifyServer(socket: Socket, region?: string): Error | undefined;
}

/**
 * The agent's certificates and their uses. After `reload`, new connections use the new files, and existing connections
 * are unaffected.
 */
export class AgentTls implements OutboundTls {
  readonly #options: AgentTlsOptions;
  readonly #servers = new Set<TlsServer>();
  #settings: TlsSettings;
  #material: KeyMaterial;
  #issued: IssuedFiles = { ca: "" };
  #isRevoked: (names: readonly string[]) => boolean = () => false;

  /** @throws the errors of `readKeyMaterial`, or `wrongServer` */
  constructor(options: AgentTlsOptions) {
    this.#options = options;
    this.#settings = options.settings;
    this.#material = this.#read(options.settings);
  }

  get settings(): TlsSettings {
    return this.#settings;
  }

  get validUntil(): string {
    return this.#material.validUntil;
  }

  /** Whether the agent's own certificate expires soon. */
  get renewalDue(): boolean {
    return this.#options.nowMs() >= this.#material.renewFromMs;
  }

  /**
   * Reads the files again. The settings that enable TLS and client verification keep their startup values.
   *
   * @throws like the constructor, in which case nothing has changed
   */
  reload(settings: TlsSettings): void {
    if (settings.managed !== this.#settings.managed) return;
    this.#use(this.#read(settings));
    const { http, rpc, verifyHttpsClient, rpcUpgradeMode } = this.#settings;
    this.#settings = { ...settings, http, rpc, verifyHttpsClient, rpcUpgradeMode };
  }

  /** With `tls.managed`: uses this certificate for new connections. @throws if it is malformed */
  install(files: IssuedFiles): void {
    this.#use(issuedKeyMaterial(this.#settings, files));
    this.#issued = files;
  }

  /** Refuses other servers by the DNS names in their certificates. */
  refuseServers(isRevoked: (names: readonly string[]) => boolean): void {
    this.#isRevoked = isRevoked;
  }

  #use(material: KeyMaterial): void {
    this.#material = material;
    for (const server of this.#servers) server.setSecureContext(material.options);
  }

  /** For the HTTP API's listeners; undefined if they are plaintext. */
  httpsServer(): ServerTls | undefined {
    const { http, verifyHttpsClient } = this.#settings;
    return http ? this.#server(verifyHttpsClient, this.#options.timeouts.httpsMs) : undefined;
  }

  /** For the RPC and gossip ports; undefined if they are plaintext. */
  peerConnections(): PeerConnections | undefined {
    const { rpc, rpcUpgradeMode } = this.#settings;
    if (!rpc) return undefined;
    return {
      server: this.#server(true, this.#options.timeouts.rpcMs),
      acceptPlain: rpcUpgradeMode,
      dial: (host, port, region) => this.#dial(host, port, region),
      verifyServer: (socket, region) => this.#verifyServer(socket, region),
    };
  }

  optionsFor(address: string, peer: PeerName): PeerTls | undefined {
    const { port } = splitAddress(address);
    const { http, rpc } = this.#settings;
    if (!(port === this.#options.rpcPort ? rpc : http)) return undefined;
    return this.#peerTls(peer);
  }

  /** Reads the files. A server whose certificate lacks the name that its peers verify fails here, at startup. */
  #read(settings: TlsSettings): KeyMaterial {
    if (settings.managed === true) return issuedKeyMaterial(settings, this.#issued);
    const { nowMs, serverOf: region } = this.#options;
    const material = readKeyMaterial(settings, nowMs());
    if (region === undefined || !settings.verifyServerHostname) return material;
    const name = serverName("server", region);
    if (!material.isFor(name)) throw tlsErrors.wrongServer({ certFile: settings.certFile, name, region });
    return material;
  }

  /** Always requests a client certificate, which identifies node agents. `rejectUnauthorized` makes it mandatory. */
  #server(rejectUnauthorized: boolean, handshakeTimeout: number): ServerTls {
    const options: TlsOptions = { ...this.#material.options, requestCert: true, rejectUnauthorized };
    // Node takes zero for "at once"; in the configuration it means "no limit".
    if (handshakeTimeout > 0) options.handshakeTimeout = handshakeTimeout;
    return {
      options,
      attach: (server) => {
        this.#servers.add(server);
        // The certificates may have been reloaded since the options were created.
        server.setSecureContext(this.#material.options);
        server.once("close", () => this.#servers.delete(server));
      },
    };
  }

  #dial(host: string, port: number, region: string | undefined): TLSSocket {
    const check = (_: string, certificate: PeerCertificate) =>
      this.#wrongServer(`${host}:${port}`, certificate, region);
    return connectTls({
      host,
      port,
      secureContext: this.#material.context,
      servername: region === undefined ? ANY_SERVER : serverName("server", region),
      checkServerIdentity: check,
    });
  }

  #verifyServer(socket: Socket, region: string | undefined): Error | undefined {
    if (!(socket instanceof TLSSocket)) return undefined;
    return this.#wrongServer(socket.remoteAddress ?? "?", socket.getPeerCertificate(), region);
  }

  /** A server's certificate must name `server.REGION.nomad`. A node agent's certificate from the same CA does not. */
  #wrongServer(address: string, certificate: PeerCertificate, region: string | undefined): Error | undefined {
    if (!this.#settings.verifyServerHostname) return undefined;
    const names = dnsNames(certificate);
    if (this.#isRevoked(names)) return tlsErrors.removedPeer({ address });
    if (region !== undefined) return checkServerIdentity(serverName("server", region), certificate);
    if (names.some((name) => /^server\..+\.nomad$/.test(name))) return undefined;
    return tlsErrors.wrongPeer({ address, names: names.join(", ") || "nobody", expected: "a server" });
  }

  #peerTls({ role, region }: PeerName): PeerTls {
    const servername = serverName("server", region);
    return {
      secureContext: this.#material.context,
      servername,
      checkServerIdentity: (_, certificate) => {
        if (!this.#settings.verifyServerHostname) return undefined;
        const wrong = checkServerIdentity(servername, certificate);
        if (wrong === undefined || role === "server") return wrong;
        return checkServerIdentity(serverName("client", region), certificate);
      },
    };
  }
}

/** The SNI name for a server whose region is not known yet. */
const ANY_SERVER = "server.nomad";

function serverName(role: "server" | "client", region: string): string {
  return `${role}.${region}.nomad`;
}

/** Reading a certificate takes longer than all the rest of a forwarded request, so it is done once per connection. */
const namesBySocket = new WeakMap<Socket, readonly string[]>();

/** The DNS names in the peer's certificate; empty unless the agent's CA has signed it. */
export function certifiedNames(socket: Socket): readonly string[] {
  if (!(socket instanceof TLSSocket) || !socket.authorized) return [];
  let names = namesBySocket.get(socket);
  // Node has no certificate for a connection that has closed while its request was queued.
  if (names === undefined && socket.destroyed) return [];
  if (names === undefined) namesBySocket.set(socket, (names = dnsNames(socket.getPeerCertificate())));
  return names;
}

function dnsNames(certificate: PeerCertificate): string[] {
  const entries = (certificate.subjectaltname ?? "").split(", ");
  return entries.filter((entry) => entry.startsWith("DNS:")).map((entry) => entry.slice(4));
}
