/** The agent's `tls` block, with defaults filled in. */
export interface TlsSettings {
  /** HTTPS on the HTTP API. */
  readonly http: boolean;
  /** TLS between servers: Raft, forwarded requests and gossip. Both sides always present certificates. */
  readonly rpc: boolean;
  /** The cluster issues the certificates, and there are no files. */
  readonly managed?: boolean;
  readonly caFile: string;
  readonly certFile: string;
  readonly keyFile: string;
  /**
   * Servers must present a certificate for `server.REGION.nomad`. If off, any certificate of the CA passes as a
   * server's.
   */
  readonly verifyServerHostname: boolean;
  /** Clients of the HTTP API must present a certificate of the CA. */
  readonly verifyHttpsClient: boolean;
  /** The RPC port also accepts plaintext connections, while a cluster migrates to TLS. */
  readonly rpcUpgradeMode: boolean;
  readonly minVersion: "TLSv1.2" | "TLSv1.3";
  /** OpenSSL's names; empty for Node's choice. */
  readonly ciphers: string;
}
