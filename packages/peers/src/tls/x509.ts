// @peculiar/x509 uses dependency injection, and needs this polyfill to be loaded first. Import it through this module.
import "reflect-metadata";

import { webcrypto } from "node:crypto";

import { type X509Certificate, type X509CertificateCreateParams, X509CertificateGenerator } from "@peculiar/x509";

export * from "@peculiar/x509";

const CURVE = { name: "ECDSA", namedCurve: "P-256" } as const;
const SIGNATURE = { name: "ECDSA", hash: "SHA-256" } as const;

export const makeKeys = (): Promise<webcrypto.CryptoKeyPair> =>
  webcrypto.subtle.generateKey(CURVE, true, ["sign", "verify"]);

export const importSigningKey = (pkcs8: NodeJS.BufferSource): Promise<webcrypto.CryptoKey> =>
  webcrypto.subtle.importKey("pkcs8", pkcs8, CURVE, false, ["sign"]);

export const signCertificate = (fields: X509CertificateCreateParams): Promise<X509Certificate> =>
  X509CertificateGenerator.create({ ...fields, signingAlgorithm: SIGNATURE }, webcrypto);

export const pemOf = (certificate: X509Certificate): string => `${certificate.toString("pem")}\n`;
