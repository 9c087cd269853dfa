// How a server proves to a federated region that a request is its region's own. The TLS certificate cannot: the same
// server also forwards the requests of anonymous callers. A shared secret would stay with a region that is removed.
import { sign, verify, X509Certificate } from "node:crypto";

import { leadsToRoot, parseCertificates } from "@steppe/peers";
import type { Clock } from "@steppe/shared";
import { isFederated, type ReadView } from "@steppe/state";
import type { MachineAuthority } from "@steppe/structs";

import type { Keyring } from "../keyring/keyring.js";
import { activeKeyOf, activeRootOf, machineAuthorityOf } from "./authority.js";

export const REGION_CREDENTIAL_PREFIX = "steppe-region.";
const LIFETIME_MS = 3_600_000;

interface Claims {
  readonly Region: string;
  /** The receiving region and its cluster, which therefore cannot use the credential in a third region. */
  readonly For: string;
  readonly ForCluster: string;
  readonly ExpiryTimeMs: number;
  /** The signing root as its predecessors have certified it, for a receiver that has missed rotations. */
  readonly Chain: string;
}

interface SignerContext {
  readonly state: Pick<ReadView, "get">;
  readonly keyring: Keyring;
  readonly clock: Clock;
  readonly config: { readonly region: string };
}

/** The receiver caches what it has verified, so a credential is reused for half of its lifetime. */
const issued = new WeakMap<MachineAuthority, Map<string, { readonly signed: string; readonly credential: string }>>();

/** The token for this region's own calls to another. Undefined unless they are federated. @throws `keyUnavailable` */
export function regionCredential({ state, keyring, clock, config }: SignerContext, to: string): string | undefined {
  const [receiver, authority] = [state.get("regions", to), machineAuthorityOf(state)];
  if (!receiver || !isFederated(receiver) || !authority) return undefined;
  const periodMs = LIFETIME_MS / 2;
  const claims: Claims = {
    Region: config.region,
    For: to,
    ForCluster: receiver.ClusterID,
    ExpiryTimeMs: Math.floor(clock.nowMs() / periodMs) * periodMs + LIFETIME_MS,
    Chain: authority.Roots.map((root) => root.CrossCertificate).join("") || activeRootOf(authority).Certificate,
  };
  const signed = REGION_CREDENTIAL_PREFIX + Buffer.from(JSON.stringify(claims)).toString("base64url");
  const known = issued.get(authority)?.get(to);
  if (known?.signed === signed) return known.credential;
  const signature = sign("sha256", Buffer.from(signed), activeKeyOf(keyring, authority));
  const credential = `${signed}.${signature.toString("base64url")}`;
  issued.set(authority, new Map(issued.get(authority)).set(to, { signed, credential }));
  return credential;
}

/** The claims of a credential that a federated region has signed for the region `own`. The caller checks the expiry. */
export function verifyRegionCredential(
  view: Pick<ReadView, "get">,
  own: string,
  credential: string,
): Claims | undefined {
  try {
    const [, encoded = "", signature = ""] = credential.split(".");
    const claims = JSON.parse(Buffer.from(encoded, "base64url").toString()) as Claims;
    if (claims.For !== own || claims.ForCluster !== view.get("regions", own)?.ClusterID) return undefined;
    const roots = parseCertificates(view.get("regions", claims.Region)?.Roots ?? "");
    const signer = new X509Certificate(claims.Chain);
    const signed = Buffer.from(REGION_CREDENTIAL_PREFIX + encoded);
    // Only servers have the key of an authority. A node's certificate leads to the same roots.
    const isValid =
      signer.ca &&
      verify("sha256", signed, signer.publicKey, Buffer.from(signature, "base64url")) &&
      (roots.some(({ publicKey }) => publicKey.equals(signer.publicKey)) ||
        leadsToRoot(parseCertificates(claims.Chain), roots));
    return isValid ? claims : undefined;
  } catch {
    // The text is no credential.
    return undefined;
  }
}
