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
import { type KeyMaterial, readKeyMaterial } from "./key-material.js";
import type { TlsSettings } from "./settings.js";

/** How long a connection may take to prove who it is; both in milliseconds. */
export interface HandshakeTimeouts {
  readonly httpsMs: number;
  readonly rpcMs: number;
}

export interface AgentTlsOptions {
  readonly settings: TlsSettings;
  readonly timeouts: HandshakeTimeouts;
  /** The servers' RPC port: an address with it speaks TLS as RPC does, any other as the HTTP API does. */
  readonly rpcPort: number;
  /** The region that the agent is a server of; undefined where it is none. */
  readonly serverOf: string | undefined;
  readonly nowMs: () => number;
}

/** What makes a server speak TLS: its options, and a hand on it for when certificates are renewed. */
export interface ServerTls {
  readonly options: TlsOptions;
  attach(server: TlsServer): void;
}

/** How servers talk to each other on the RPC and the member port. */
export interface PeerConnections {
  readonly server: ServerTls;
  /** Plain connections are let in as well. */
  readonly acceptPlain: boolean;
  /** Begins a TLS connection to a server of the region; of any region where that is not known. */
  dial(host: string, port: number, region?: string): TLSSocket;
  /** Why whoever is at the other end is no server (of the region); undefined where it is one. */
  refuse(socket: Socket, region?: string): Error | undefined;
}

/**
 * The agent's certificates and everything that is done with them. `reload` puts new files into force for connections that are made from
 * then on; those that exist go on as they are.
 */
export class AgentTls implements OutboundTls {
  readonly #options: AgentTlsOptions;
  readonly #servers = new Set<TlsServer>();
  #settings: TlsSettings;
  #material: KeyMaterial;

  /** @throws what `readKeyMaterial` does, `wrongServer` */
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

  /** Whether the agent's own certificate ends soon. */
  get renewalDue(): boolean {
    return this.#options.nowMs() >= this.#material.renewFromMs;
  }

  /**
   * Reads the files again. Whether TLS is on, and which way, stays as it was at the start.
   * @throws what the constructor does; then nothing has changed
   */
  reload(settings: TlsSettings): void {
    this.#material = this.#read(settings);
    const { http, rpc, verifyHttpsClient, rpcUpgradeMode } = this.#settings;
    this.#settings = { ...settings, http, rpc, verifyHttpsClient, rpcUpgradeMode };
    for (const server of this.#servers) server.setSecureContext(this.#material.options);
  }

  /** For listeners of the HTTP API; undefined where that is plain. */
  httpsServer(): ServerTls | undefined {
    const { http, verifyHttpsClient } = this.#settings;
    return http ? this.#server(verifyHttpsClient, this.#options.timeouts.httpsMs) : undefined;
  }

  /** For the RPC and the member port; undefined where these are plain. */
  peerConnections(): PeerConnections | undefined {
    const { rpc, rpcUpgradeMode } = this.#settings;
    if (!rpc) return undefined;
    return {
      server: this.#server(true, this.#options.timeouts.rpcMs),
      acceptPlain: rpcUpgradeMode,
      dial: (host, port, region) => this.#dial(host, port, region),
      refuse: (socket, region) => this.#refuse(socket, region),
    };
  }

  optionsFor(address: string, peer: PeerName): PeerTls | undefined {
    const { port } = splitAddress(address);
    const { http, rpc } = this.#settings;
    if (!(port === this.#options.rpcPort ? rpc : http)) return undefined;
    return this.#peerTls(peer);
  }

  /** Reads the files. Others ask a server for its name: without it, it is better not begun. */
  #read(settings: TlsSettings): KeyMaterial {
    const { nowMs, serverOf: region } = this.#options;
    const material = readKeyMaterial(settings, nowMs());
    if (region === undefined || !settings.verifyServerHostname) return material;
    const name = serverName("server", region);
    if (!material.isFor(name)) throw tlsErrors.wrongServer({ certFile: settings.certFile, name, region });
    return material;
  }

  /** Callers are always asked for a certificate: node agents are known by theirs. `rejectUnauthorized`: nobody gets in without. */
  #server(rejectUnauthorized: boolean, handshakeTimeout: number): ServerTls {
    const options: TlsOptions = { ...this.#material.options, requestCert: true, rejectUnauthorized };
    // Node takes zero for "at once"; in the configuration it means "no limit".
    if (handshakeTimeout > 0) options.handshakeTimeout = handshakeTimeout;
    return {
      options,
      attach: (server) => {
        this.#servers.add(server);
        // Certificates may have been renewed between the options and now.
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

  #refuse(socket: Socket, region: string | undefined): Error | undefined {
    if (!(socket instanceof TLSSocket)) return undefined;
    return this.#wrongServer(socket.remoteAddress ?? "?", socket.getPeerCertificate(), region);
  }

  /** A server's certificate is for `server.REGION.nomad`: a node agent's, which the same CA has signed, is none. */
  #wrongServer(address: string, certificate: PeerCertificate, region: string | undefined): Error | undefined {
    if (!this.#settings.verifyServerHostname) return undefined;
    if (region !== undefined) return checkServerIdentity(serverName("server", region), certificate);
    const names = dnsNames(certificate);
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

/** The name that is asked for where the region of a server is not known yet. */
const ANY_SERVER = "server.nomad";

function serverName(role: "server" | "client", region: string): string {
  return `${role}.${region}.nomad`;
}

/** The DNS names of the certificate that the other end has shown; none where the agent's authority has not signed it. */
export function certifiedNames(socket: Socket): readonly string[] {
  return socket instanceof TLSSocket && socket.authorized ? dnsNames(socket.getPeerCertificate()) : [];
}

function dnsNames(certificate: PeerCertificate): string[] {
  const entries = (certificate.subjectaltname ?? "").split(", ");
  return entries.filter((entry) => entry.startsWith("DNS:")).map((entry) => entry.slice(4));
}
