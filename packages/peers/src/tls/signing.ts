import { createHash, createPublicKey, type KeyObject, randomBytes, type webcrypto } from "node:crypto";

import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  type Extension,
  importSigningKey,
  KeyUsageFlags,
  KeyUsagesExtension,
  pemOf,
  signCertificate,
  SubjectAlternativeNameExtension,
  SubjectKeyIdentifierExtension,
  X509Certificate,
} from "./x509.js";

/** A root in the form in which it signs. */
export interface Signer {
  readonly name: string;
  readonly keyID: string;
  readonly key: webcrypto.CryptoKey;
}

export interface CertificateRequest {
  readonly commonName: string;
  /** The subject alternative names. */
  readonly names: readonly { readonly type: "url" | "dns" | "ip"; readonly value: string }[];
  /** The key that the certificate is for. Only its public half is used. */
  readonly key: KeyObject;
  readonly isAuthority: boolean;
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
}

/** A certificate. Its identifiers are hexadecimal. */
export interface Certificate {
  readonly pem: string;
  readonly serialNumber: string;
  readonly fingerprint: string;
  readonly keyID: string;
}

const publicBytes = (key: KeyObject): Buffer =>
  (key.type === "public" ? key : createPublicKey(key)).export({ type: "spki", format: "der" });
const keyIDOf = (key: KeyObject): string => createHash("sha256").update(publicBytes(key)).digest("hex");

export const subjectOf = (pem: string): string => new X509Certificate(pem).subject;

/** `name` is the subject of the root's certificate. */
export async function makeSigner(name: string, privateKey: KeyObject): Promise<Signer> {
  const bytes = privateKey.export({ type: "pkcs8", format: "der" });
  const key = await importSigningKey(bytes);
  return { name, keyID: keyIDOf(privateKey), key };
}

export async function sign(signer: Signer, request: CertificateRequest): Promise<Certificate> {
  const { commonName, names, key, isAuthority, notBeforeMs, notAfterMs } = request;
  // The API shows a root's serial number as a JSON number, so it must stay below 2^53. The 01 keeps it positive.
  const serialNumber = `01${randomBytes(isAuthority ? 6 : 16).toString("hex")}`;
  const keyID = keyIDOf(key);
  const certificate = await signCertificate({
    serialNumber,
    subject: `CN=${commonName}`,
    issuer: signer.name,
    notBefore: new Date(notBeforeMs),
    notAfter: new Date(notAfterMs),
    publicKey: new Uint8Array(publicBytes(key)),
    signingKey: signer.key,
    extensions: [
      new BasicConstraintsExtension(isAuthority, undefined, true),
      ...usages(isAuthority),
      new SubjectKeyIdentifierExtension(keyID),
      new AuthorityKeyIdentifierExtension(signer.keyID),
      ...(names.length > 0 ? [new SubjectAlternativeNameExtension([...names])] : []),
    ],
  });
  const fingerprint = createHash("sha1").update(Buffer.from(certificate.rawData)).digest("hex");
  return { pem: pemOf(certificate), serialNumber, fingerprint, keyID };
}

function usages(isAuthority: boolean): Extension[] {
  const { digitalSignature, keyCertSign, cRLSign, keyAgreement } = KeyUsageFlags;
  if (isAuthority) return [new KeyUsagesExtension(digitalSignature | keyCertSign | cRLSign, true)];
  return [
    new KeyUsagesExtension(digitalSignature | keyAgreement, true),
    new ExtendedKeyUsageExtension([ExtendedKeyUsage.clientAuth, ExtendedKeyUsage.serverAuth]),
  ];
}
