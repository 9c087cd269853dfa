import { createPrivateKey, X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { createSecureContext, type SecureContext, type SecureContextOptions } from "node:tls";

import { errorMessage } from "@steppe/shared";
import { readPem } from "@steppe/shared/pem";

import { tlsErrors } from "./errors.js";
import type { TlsSettings } from "./settings.js";

const RENEWAL_MS_MAX = 30 * 86_400_000;

/** A validated CA, certificate and key, for use by a TLS server or client. */
export interface KeyMaterial {
  /** For servers, which are given options rather than contexts. */
  readonly options: SecureContextOptions;
  readonly context: SecureContext;
  /** When the agent's own certificate expires, in RFC 3339. */
  readonly validUntil: string;
  /** When renewal becomes due: a tenth of the certificate's lifetime before it expires, but at most 30 days. */
  readonly renewFromMs: number;
  /** Whether the agent's own certificate is for that host. */
  isFor(name: string): boolean;
}

/**
 * Reads the configured files. It is synchronous because it runs only at startup and on SIGHUP, and the three small
 * files should be read together.
 *
 * @throws `fileMissing`, `unreadable`, `invalid`, `expired`
 */
export function readKeyMaterial(settings: TlsSettings, nowMs: number): KeyMaterial {
  const { caFile, certFile, keyFile, minVersion, ciphers } = settings;
  const ca = readFile("ca_file", caFile);
  const cert = readFile("cert_file", certFile);
  const key = readFile("key_file", keyFile, "key");
  let certificate: X509Certificate;
  let context: SecureContext;
  const options: SecureContextOptions = { ca, cert, key, minVersion, ...(ciphers === "" ? {} : { ciphers }) };
  try {
    new X509Certificate(ca);
    certificate = new X509Certificate(cert);
    if (!certificate.checkPrivateKey(createPrivateKey(key))) throw new Error(NO_PAIR);
    context = createSecureContext(options);
  } catch (error) {
    throw tlsErrors.invalid({ caFile, certFile, keyFile, reason: errorMessage(error) }, error);
  }
  const untilMs = Date.parse(certificate.validTo);
  const validUntil = new Date(untilMs).toISOString();
  if (untilMs <= nowMs) throw tlsErrors.expired({ certFile, until: validUntil });
  const lifeMs = untilMs - Date.parse(certificate.validFrom);
  return {
    options,
    context,
    validUntil,
    renewFromMs: untilMs - Math.min(lifeMs / 10, RENEWAL_MS_MAX),
    isFor: (name) => certificate.checkHost(name) !== undefined,
  };
}

/** In PEM. Without `cert`, the agent accepts no connection, but can still verify a server and request a certificate. */
export interface IssuedFiles {
  readonly ca: string;
  readonly key?: string;
  readonly cert?: string;
}

/** The material for a certificate that the cluster has issued, even if it has expired. @throws if it is malformed */
export function issuedKeyMaterial({ minVersion, ciphers }: TlsSettings, files: IssuedFiles): KeyMaterial {
  // For an empty string, Node would trust the public authorities.
  const ca = files.ca === "" ? [] : files.ca;
  const options: SecureContextOptions = { ...files, ca, minVersion, ...(ciphers === "" ? {} : { ciphers }) };
  const certificate = files.cert === undefined ? undefined : new X509Certificate(files.cert);
  return {
    options,
    context: createSecureContext(options),
    validUntil: new Date(certificate?.validTo ?? 0).toISOString(),
    renewFromMs: Infinity,
    isFor: (name) => certificate?.checkHost(name) !== undefined,
  };
}

/** Replaces OpenSSL's unhelpful "key values mismatch". */
const NO_PAIR =
  "the private key does not match the certificate; if the file has several certificates, the agent's own must be first";

function readFile(key: string, path: string, kind: "certificate" | "key" = "certificate"): string {
  if (path === "") throw tlsErrors.fileMissing({ key });
  let bytes: Buffer;
  try {
    bytes = readFileSync(path);
  } catch (error) {
    throw tlsErrors.unreadable({ key, path, reason: errorMessage(error) }, error);
  }
  return readPem(bytes, kind, path);
}
