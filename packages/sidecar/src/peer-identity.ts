import { constants } from "node:crypto";
import type { SecureContextOptions } from "node:tls";

import type { Identity } from "./messages.js";

const SERVICE_URI = /^URI:spiffe:\/\/([^/]+)\/(?:ap\/default\/)?ns\/default\/dc\/[^/]+\/svc\/([^/?#]+)$/;

/**
 * The service that a verified certificate names, or undefined if it names none of this trust domain. `names` are its
 * alternative names as Node prints them, which escapes commas inside a name.
 */
export function serviceOf(names: string | undefined, trustDomain: string): string | undefined {
  const uris = (names ?? "").split(", ").filter((name) => name.startsWith("URI:"));
  const [, domain, service] = (uris.length === 1 && SERVICE_URI.exec(uris[0] ?? "")) || [];
  if (service === undefined || domain?.toLowerCase() !== trustDomain.toLowerCase()) return undefined;
  try {
    return decodeURIComponent(service);
  } catch {
    return undefined;
  }
}

/** The TLS settings of both directions. */
export function contextOptions({ roots, certificate, key }: Identity): SecureContextOptions {
  return {
    ca: [...roots],
    cert: certificate,
    key,
    minVersion: "TLSv1.2",
    // A resumed session skips the checks of expiry and roots.
    secureOptions: constants.SSL_OP_NO_TICKET,
    // AES-128 comes first because it is the fastest. The last three are for peers with TLS 1.2.
    ciphers: [
      "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256",
      "ECDHE+AES128+AESGCM:ECDHE+AESGCM:ECDHE+CHACHA20",
    ].join(":"),
  };
}
