import { X509Certificate } from "node:crypto";
import type { DetailedPeerCertificate, TLSSocket } from "node:tls";

/** More than an authority keeps roots. */
const CHAIN_LENGTH_MAX = 12;

/** @throws if one of them is malformed */
export const parseCertificates = (pem: string): X509Certificate[] =>
  (pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [])
    .slice(0, CHAIN_LENGTH_MAX)
    .map((text) => new X509Certificate(text));

/** The peer's certificate, followed by its issuers. */
export function peerChain(socket: TLSSocket): X509Certificate[] {
  const chain = new Set<Partial<DetailedPeerCertificate>>();
  let next: Partial<DetailedPeerCertificate> | undefined = socket.getPeerCertificate(true);
  for (; next?.raw && !chain.has(next) && chain.size < CHAIN_LENGTH_MAX; next = next.issuerCertificate) chain.add(next);
  return [...chain].map(({ raw }) => new X509Certificate(raw as Buffer));
}

/** Whether each certificate is signed by the next one, up to one that a root has signed. Dates are not checked. */
export function leadsToRoot(chain: readonly X509Certificate[], roots: readonly X509Certificate[]): boolean {
  for (const [at, certificate] of chain.entries()) {
    const isIssuer = (issuer: X509Certificate | undefined): boolean =>
      issuer?.ca === true && certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);
    if (roots.some(isIssuer)) return true;
    if (!isIssuer(chain[at + 1])) return false;
  }
  return false;
}
