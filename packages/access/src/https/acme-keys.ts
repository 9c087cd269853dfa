import { createPrivateKey, createPublicKey, KeyObject, webcrypto, X509Certificate } from "node:crypto";

import type { IngressKeys } from "@steppe/structs";

import { AcmeProblem } from "./acme.js";

const CURVE = { name: "ECDSA", namedCurve: "P-256" } as const;

export async function generateKey(): Promise<string> {
  const { makeKeys } = await import("@steppe/peers/x509");
  return KeyObject.from((await makeKeys()).privateKey)
    .export({ type: "pkcs8", format: "pem" })
    .toString();
}

async function importKeys(pem: string): Promise<webcrypto.CryptoKeyPair> {
  const { importSigningKey } = await import("@steppe/peers/x509");
  const spki = createPublicKey(pem).export({ type: "spki", format: "der" });
  return {
    privateKey: await importSigningKey(createPrivateKey(pem).export({ type: "pkcs8", format: "der" })),
    publicKey: await webcrypto.subtle.importKey("spki", spki, CURVE, true, ["verify"]),
  };
}

export async function generateIngressKeys(): Promise<IngressKeys> {
  const [x509, jose] = await Promise.all([import("@steppe/peers/x509"), import("jose")]);
  const [AccountKey, LoopbackKey] = await Promise.all([generateKey(), generateKey()]);
  const { publicKey, privateKey } = await importKeys(LoopbackKey);
  // Only the proxy that holds this certificate trusts it, so an expiry would protect nobody.
  const loopback = await x509.signCertificate({
    subject: "CN=Steppe ingress",
    issuer: "CN=Steppe ingress",
    notBefore: new Date("2000-01-01"),
    notAfter: new Date("9999-12-31"),
    extensions: [new x509.SubjectAlternativeNameExtension([{ type: "ip", value: "127.0.0.1" }])],
    publicKey,
    signingKey: privateKey,
  });
  const Thumbprint = await jose.calculateJwkThumbprint(createPublicKey(AccountKey));
  return { AccountKey, Thumbprint, LoopbackCertificate: x509.pemOf(loopback), LoopbackKey };
}

/** In base64url. It has no common name, which would be limited to 64 characters. */
export async function certificateRequest(domain: string, key: string): Promise<string> {
  const x509 = await import("@steppe/peers/x509");
  const fields = {
    keys: await importKeys(key),
    signingAlgorithm: { name: "ECDSA", hash: "SHA-256" },
    extensions: [new x509.SubjectAlternativeNameExtension([{ type: "dns", value: domain }], true)],
  };
  const request = await x509.Pkcs10CertificateRequestGenerator.create(fields, webcrypto);
  return Buffer.from(request.rawData).toString("base64url");
}

/** Only a chain that the proxies can serve may replace the present one. @throws `AcmeProblem` */
export function readChain(text: string, domain: string, key: string): { chain: string; expiryTimeMs: number } {
  const unusable = (reason: string): AcmeProblem =>
    new AcmeProblem("badCertificate", `the authority has sent a certificate that ${reason}`);
  const parse = (pem: string): X509Certificate => {
    try {
      return new X509Certificate(pem);
    } catch {
      throw unusable("cannot be parsed");
    }
  };
  const certificates = (text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [""]).map(parse);
  const [leaf] = certificates;
  if (leaf?.checkHost(domain) === undefined) throw unusable(`is not for ${domain}`);
  if (!leaf.checkPrivateKey(createPrivateKey(key))) throw unusable("is for another key");
  return { chain: certificates.join(""), expiryTimeMs: Date.parse(leaf.validTo) };
}

/** The leaf's identifier in RFC 9773: the ID of its issuer's key, and its serial number. Undefined without that ID. */
export async function certificateId(chain: string): Promise<string | undefined> {
  const x509 = await import("@steppe/peers/x509");
  const leaf = new X509Certificate(chain);
  const keyId = new x509.X509Certificate(leaf.toString()).getExtension(x509.AuthorityKeyIdentifierExtension)?.keyId;
  // The serial number is in DER, where a leading zero keeps it positive.
  const serial = leaf.serialNumber.replace(/^(?=[89a-f])/i, "00");
  return keyId && [keyId, serial].map((hex) => Buffer.from(hex, "hex").toString("base64url")).join(".");
}
