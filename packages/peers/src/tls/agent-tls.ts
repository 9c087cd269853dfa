import type { Socket } from "node:net";
import {
  checkServerIdentity,
  connect as connectTls,
  createSecureContext,
  type SecureContext,
  type SecureContextOptions,
  type PeerCertificate,
  type Server as TlsServer,
  type TlsOptions,
  TLSSocket,
} from "node:tls";

import { type OutboundTls, type PeerName, type PeerTls, type PortableTls, splitAddress } from "@steppe/api";

import { leadsToRoot, parseCertificates, peerChain } from "./chain.js";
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
  /** For gossip: whether the peer's certificate is from the authority of a federated region. */
  isFederated?(socket: Socket): boolean;
}

/** Which authority has signed a peer's certificate. `other` is a region's, for a name that is not that region's. */
type Issuer = "own" | "other" | { readonly region: string };

/**
 * The agent's certificates and their uses. After `reload`, new connections use the new files, and existing connections
 * are unaffected.
 */
export class AgentTls implements OutboundTls {
  readonly #options: AgentTlsOptions;
  /** Each listener, with the function that gives its present options. */
  readonly #servers = new Map<TlsServer, () => SecureContextOptions>();
  /** The roots of the federated regions. Undefined until there has been one. */
  #regionRoots: ReadonlyMap<string, string> | undefined;
  /** The contexts for connections to federated regions, by their roots. */
  readonly #contexts = new Map<string, SecureContext>();
  readonly #issuers = new WeakMap<Socket, Issuer>();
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

  /**
   * With `tls.managed`: trusts each region's roots for that region's servers, in gossip and requests to them. The RPC
   * and HTTP listeners never trust them, so another region cannot certify a Raft peer or a node of this one.
   */
  trustRegions(roots: ReadonlyMap<string, string>): void {
    if ([...roots].join() === [...(this.#regionRoots ?? [])].join()) return;
    this.#regionRoots = roots;
    this.#use(this.#material);
  }

  #use(material: KeyMaterial): void {
    this.#material = material;
    this.#contexts.clear();
    for (const [server, options] of this.#servers) server.setSecureContext(options());
  }

  /** The agent's context, with other roots if they are given. */
  #context(ca: string | undefined): SecureContext {
    if (ca === undefined) return this.#material.context;
    let context = this.#contexts.get(ca);
    if (!context) this.#contexts.set(ca, (context = createSecureContext({ ...this.#material.options, ca })));
    return context;
  }

  /** For the HTTP API's listeners; undefined if they are plaintext. */
  httpsServer(): ServerTls | undefined {
    const { http, verifyHttpsClient } = this.#settings;
    return http ? this.#server(verifyHttpsClient, this.#options.timeouts.httpsMs) : undefined;
  }

  /** For the RPC port; undefined if it is plaintext. */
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

  /** For the gossip port, which also admits the servers of federated regions. */
  gossipConnections(): PeerConnections | undefined {
    const own = this.peerConnections();
    if (own === undefined) return undefined;
    const allRoots = (): string | undefined =>
      this.#regionRoots?.size ? [this.#issued.ca, ...this.#regionRoots.values()].join("\n") : undefined;
    const options = (): SecureContextOptions => ({
      ...this.#material.options,
      ca: allRoots() ?? this.#material.options.ca,
    });
    return {
      ...own,
      server: this.#server(true, this.#options.timeouts.rpcMs, options),
      dial: (host, port, region) => this.#dial(host, port, region, allRoots()),
      verifyServer: (socket, region) => {
        const issuer = this.#issuerOf(socket);
        if (issuer === "own") return own.verifyServer(socket, region);
        const isTrusted = issuer !== "other" && this.#regionRoots?.has(issuer.region) === true;
        if (isTrusted && (region ?? issuer.region) === issuer.region) return undefined;
        return tlsErrors.otherAuthority({ address: socket.remoteAddress ?? "?" });
      },
      isFederated: (socket) => this.#issuerOf(socket) !== "own",
    };
  }

  /** The handshake has only shown that one of all the roots has signed the certificate. */
  #issuerOf(socket: Socket): Issuer {
    let issuer = this.#issuers.get(socket);
    if (issuer === undefined) this.#issuers.set(socket, (issuer = this.#findIssuer(socket)));
    return issuer;
  }

  #findIssuer(socket: Socket): Issuer {
    if (this.#regionRoots === undefined || !(socket instanceof TLSSocket)) return "own";
    const [names, chain] = [certifiedNames(socket), peerChain(socket)];
    for (const [region, roots] of this.#regionRoots)
      if (names.includes(serverName("server", region)) && leadsToRoot(chain, parseCertificates(roots)))
        return { region };
    return leadsToRoot(chain, parseCertificates(this.#issued.ca)) ? "own" : "other";
  }

  optionsFor(address: string, peer: PeerName): PeerTls | undefined {
    const { port } = splitAddress(address);
    const { http, rpc } = this.#settings;
    if (!(port === this.#options.rpcPort ? rpc : http)) return undefined;
    return this.#peerTls(peer);
  }

  /** For a process of the agent that calls the servers of its own region. */
  portable(region: string): PortableTls {
    const verifiesName = this.#settings.verifyServerHostname;
    return { options: this.#material.options, servername: serverName("server", region), verifiesName };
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
  #server(
    rejectUnauthorized: boolean,
    handshakeTimeout: number,
    current = (): SecureContextOptions => this.#material.options,
  ): ServerTls {
    const options: TlsOptions = { ...current(), requestCert: true, rejectUnauthorized };
    // Node takes zero for "at once"; in the configuration it means "no limit".
    if (handshakeTimeout > 0) options.handshakeTimeout = handshakeTimeout;
    return {
      options,
      attach: (server) => {
        this.#servers.set(server, current);
        // The certificates may have been reloaded since the options were created.
        server.setSecureContext(current());
        server.once("close", () => this.#servers.delete(server));
      },
    };
  }

  #dial(host: string, port: number, region: string | undefined, roots?: string): TLSSocket {
    const check = (_: string, certificate: PeerCertificate) =>
      this.#wrongServer(`${host}:${port}`, certificate, region);
    return connectTls({
      host,
      port,
      secureContext: this.#context(roots),
      servername: region === undefined ? ANY_SERVER : serverName("server", region),
      checkServerIdentity: check,
    });
  }

  #verifyServer(socket: Socket, region: string | undefined): Error | undefined {
    if (!(socket instanceof TLSSocket)) return undefined;
    // Every message of the gossip comes here, so the usual case does not read the certificate again.
    const names = certifiedNames(socket);
    if (region !== undefined && names.includes(serverName("server", region)) && !this.#isRevoked(names))
      return undefined;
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
      secureContext: this.#context(this.#regionRoots?.get(region)),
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
