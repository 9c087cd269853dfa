import { join } from "node:path";

import type { AuditSettings, HttpLimits } from "@steppe/pipeline";
import type { TlsSettings } from "@steppe/peers";
import { defineErrors } from "@steppe/shared";
import { isHostOrAddress } from "@steppe/access";

import type { ConfigurationFile, Settings } from "./settings.js";

const errors = defineErrors({
  withManaged: { message: "tls.{key} cannot be combined with tls.managed: remove it" },
  onlyManaged: { message: "tls.{key} applies only to a server with tls.managed: remove it" },
  certificateTtl: { message: "tls.certificate_ttl must be between 10s and 8760h" },
  dnsName: { message: 'tls.dns_name is "{name}": give a host name without a port, such as steppe.example.com' },
  additionalName: { message: 'tls.additional_names has "{name}", which is neither a host name nor an IP address' },
  needsAcl: { message: "tls.managed needs acl.enabled = true" },
  denyAnonymous: { message: "acl.deny_anonymous needs acl.enabled, and tls.http or tls.managed" },
  cipher: {
    message: 'tls.tls_cipher_suites names "{name}", which Steppe does not know: leave it out, or use one of {names}',
  },
});

/** The agent's per-client limits. */
export interface LimitsConfiguration extends HttpLimits {
  readonly rpcConnectionsPerClientMax: number;
  readonly rpcHandshakeTimeoutMs: number;
  readonly httpsHandshakeTimeoutMs: number;
}

/** Resolves the `tls` block. Undefined if TLS is off for both HTTP and RPC. */
export function resolveTls(settings: Settings, file: ConfigurationFile): TlsSettings | undefined {
  checkManaged(settings, file);
  const { tls } = settings;
  const { managed } = tls;
  if (!tls.http && !tls.rpc && !managed) return undefined;
  return {
    ...(managed && { managed }),
    http: tls.http || managed,
    rpc: tls.rpc || managed,
    caFile: tls.ca_file,
    certFile: tls.cert_file,
    keyFile: tls.key_file,
    verifyServerHostname: tls.verify_server_hostname || managed,
    verifyHttpsClient: tls.verify_https_client,
    rpcUpgradeMode: tls.rpc_upgrade_mode,
    minVersion: tls.tls_min_version === "tls13" ? "TLSv1.3" : "TLSv1.2",
    ciphers: cipherNames(tls.tls_cipher_suites),
  };
}

function checkManaged({ tls, acl, server }: Settings, { tls: written = {} }: ConfigurationFile): void {
  // Node agents have no token, so they must present certificates.
  if (acl.deny_anonymous && !(acl.enabled && (tls.http || tls.managed))) throw errors.denyAnonymous();
  for (const key of ["certificate_ttl", "dns_name", "additional_names"] as const)
    if (written[key] !== undefined && !(tls.managed && server.enabled === true)) throw errors.onlyManaged({ key });
  if (!tls.managed) return;
  // Without ACLs, any caller could create a join token.
  if (!acl.enabled) throw errors.needsAcl();
  for (const key of ["ca_file", "cert_file", "key_file", "verify_https_client", "rpc_upgrade_mode"] as const)
    if (tls[key]) throw errors.withManaged({ key });
  for (const key of ["http", "rpc", "verify_server_hostname"] as const)
    if (written[key] === false) throw errors.withManaged({ key: `${key} = false` });
  if (tls.certificate_ttl < 10_000 || tls.certificate_ttl > 8760 * 3_600_000) throw errors.certificateTtl();
  if (tls.dns_name && !isHostOrAddress(tls.dns_name)) throw errors.dnsName({ name: tls.dns_name });
  for (const name of tls.additional_names) if (!isHostOrAddress(name)) throw errors.additionalName({ name });
}

/** Maps Nomad's cipher names to OpenSSL's. As in Nomad, TLS 1.3 ciphers are not configurable. */
const CIPHERS: Readonly<Record<string, string>> = {
  TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256: "ECDHE-RSA-CHACHA20-POLY1305",
  TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256: "ECDHE-ECDSA-CHACHA20-POLY1305",
  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256: "ECDHE-RSA-AES128-GCM-SHA256",
  TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256: "ECDHE-ECDSA-AES128-GCM-SHA256",
  TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384: "ECDHE-RSA-AES256-GCM-SHA384",
  TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384: "ECDHE-ECDSA-AES256-GCM-SHA384",
};

function cipherNames(text: string): string {
  const names = text.split(",").map((name) => name.trim());
  return names
    .filter((name) => name !== "")
    .map((name) => {
      const known = CIPHERS[name];
      if (known === undefined) throw errors.cipher({ name, names: Object.keys(CIPHERS).join(", ") });
      return known;
    })
    .join(":");
}

/** Resolves the `limits` block. 0 always means unlimited. */
export function resolveLimits({ limits }: Settings): LimitsConfiguration {
  return {
    connectionsPerClientMax: limits.http_max_conns_per_client,
    requestsPerClient: limits.http_max_requests_per_client,
    requestsPerToken: limits.http_max_requests_per_token,
    bodyBytesMax: limits.http_max_body_bytes,
    rpcConnectionsPerClientMax: limits.rpc_max_conns_per_client,
    rpcHandshakeTimeoutMs: limits.rpc_handshake_timeout,
    httpsHandshakeTimeoutMs: limits.https_handshake_timeout,
  };
}

/** Resolves the `audit` block. Undefined if it is off. As in Nomad, the default sink is in the data directory. */
export function resolveAudit({ audit }: Settings, dataDir: string): AuditSettings | undefined {
  if (!audit.enabled) return undefined;
  const sinks = Object.entries(audit.sink).map(([name, sink]) => ({
    name,
    deliveryGuarantee: sink.delivery_guarantee,
    path: sink.path ?? join(dataDir, "audit", "audit.log"),
    rotateBytes: sink.rotate_bytes,
    rotateMs: sink.rotate_duration,
    rotateFilesMax: sink.rotate_max_files,
    mode: parseInt(sink.mode, 8),
  }));
  const filters = Object.values(audit.filter).map(({ endpoints, stages, operations }) => ({
    endpoints,
    stages,
    operations,
  }));
  return { sinks, filters };
}
