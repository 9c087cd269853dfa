import "reflect-metadata";

import { KeyObject, randomUUID, webcrypto } from "node:crypto";

import { BasicConstraintsExtension, SubjectAlternativeNameExtension, X509CertificateGenerator } from "@peculiar/x509";

import type { Identity } from "../src/messages.js";

const signingAlgorithm = { name: "ECDSA", hash: "SHA-256" };
const DAY_MS = 86_400_000;
const makeKeys = () => webcrypto.subtle.generateKey({ name: "ECDSA", namedCurve: "P-256" }, true, ["sign", "verify"]);
const inDays = (days: number) => new Date(Date.now() + days * DAY_MS);

/** An authority that also signs what a real one would not: expired leaves, and those of another trust domain. */
export async function makeAuthority(trustDomain: string) {
  const keys = await makeKeys();
  const name = `CN=${randomUUID()}`;
  const common = { signingAlgorithm, notBefore: inDays(-9), notAfter: inDays(9) };
  const extensions = [new BasicConstraintsExtension(true, undefined, true)];
  const root = (
    await X509CertificateGenerator.createSelfSigned({ ...common, name, keys, extensions }, webcrypto)
  ).toString();
  const issue = async (service: string, { domain = trustDomain, days = 3 } = {}): Promise<Identity> => {
    const { publicKey, privateKey } = await makeKeys();
    const value = `spiffe://${domain}/ns/default/dc/dc1/svc/${service}`;
    const leaf = await X509CertificateGenerator.create(
      {
        ...common,
        notAfter: inDays(days),
        subject: `CN=${service}`,
        issuer: name,
        publicKey,
        signingKey: keys.privateKey,
        extensions: [new SubjectAlternativeNameExtension([{ type: "url", value }])],
      },
      webcrypto,
    );
    const key = KeyObject.from(privateKey).export({ type: "pkcs8", format: "pem" }).toString();
    return { trustDomain, roots: [root], certificate: leaf.toString(), key };
  };
  return { root, issue };
}
