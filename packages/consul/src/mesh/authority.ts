import { createPrivateKey, generateKeyPair, type KeyObject, X509Certificate } from "node:crypto";
import { promisify } from "node:util";

import { awaitActiveKey } from "@steppe/access";
import type { ServerContext } from "@steppe/server-context";
import { errorMessage, must } from "@steppe/shared";
import type { ReadView } from "@steppe/state";
import { MESH_AUTHORITY_KEY, type MeshAuthority, type MeshRoot } from "@steppe/structs";
import type { Signer } from "@steppe/peers/signing";

import { errors } from "../errors.js";
import { type AuthoritySettings, DEFAULT_CONFIG, durationMs } from "./authority-settings.js";

// The changes of the certificate authority. They run on the leader.

/** Allows for clock skew: on another machine, a certificate that starts now might not be valid yet. */
export const BACKDATED_MS = 60_000;
/** Every sidecar holds all roots, so a burst of rotations drops the oldest early. */
const ROOTS_MAX = 16;
/** Across how many rotations a peer that has missed them still accepts new leaves. */
const CROSS_SIGNED_MAX = 3;

/** The library takes long to load, and most clusters never need it. */
export const loadCertificates = () => import("@steppe/peers/signing");

export const authorityOf = (view: Pick<ReadView, "get">): MeshAuthority | undefined =>
  view.get("meshAuthority", MESH_AUTHORITY_KEY);

export const activeRootOf = ({ Roots }: MeshAuthority): MeshRoot => must(Roots[0], "an authority has a root").Root;

export const generateKey = async (): Promise<KeyObject> =>
  (await promisify(generateKeyPair)("ec", { namedCurve: "P-256" })).privateKey;

/** Certificates have whole seconds. */
export const certificateTime = (ms: number): string => `${new Date(ms).toISOString().slice(0, 19)}Z`;

export const withColons = (hex: string): string => hex.replace(/..(?!$)/g, "$&:");

/** @throws `authorityLocked` */
export async function activeSigner({ keyring }: ServerContext, authority: MeshAuthority): Promise<Signer> {
  const { makeSigner, subjectOf } = await loadCertificates();
  let pem: string;
  try {
    pem = keyring.decrypt(authority.KeyID, authority.Data, MESH_AUTHORITY_KEY);
  } catch (error) {
    throw errors.authorityLocked({ reason: errorMessage(error) }, error);
  }
  return makeSigner(subjectOf(activeRootOf(authority).RootCert), createPrivateKey(pem));
}

/** Creates the authority unless it exists. */
export async function createAuthority(context: ServerContext): Promise<void> {
  if (authorityOf(context.state) !== undefined) return;
  await context.propose("meshAuthoritySet", { authority: await withNewRoot(context, blank(context), {}) });
}

/** Replaces the settings. A private key other than the active root's also rotates the root. */
export async function configureAuthority(context: ServerContext, settings: AuthoritySettings): Promise<void> {
  const { config, privateKey, crossSign } = settings;
  const before = authorityOf(context.state) ?? blank(context);
  const LongestLeafTtlMs = Math.max(before.LongestLeafTtlMs, durationMs(config, "LeafCertTTL"));
  const changed = { ...before, Config: config, LongestLeafTtlMs };
  const active = before.Roots[0] && new X509Certificate(activeRootOf(before).RootCert);
  const keepsRoot = active !== undefined && (privateKey === undefined || active.checkPrivateKey(privateKey));
  await store(context, keepsRoot ? changed : await withNewRoot(context, changed, { privateKey, crossSign }));
}

/** Makes a new root the active one. With `revoke`, the earlier roots are no longer trusted. */
export async function rotateRoot(context: ServerContext, revoke: boolean): Promise<void> {
  const before = authorityOf(context.state) ?? blank(context);
  await store(context, await withNewRoot(context, revoke ? { ...before, Roots: [] } : before, {}));
}

/** Rotates the root when that is due, and drops the roots whose leaves have all expired. */
export async function maintainAuthority(context: ServerContext): Promise<void> {
  const authority = authorityOf(context.state);
  if (authority === undefined) return;
  const nowMs = context.clock.nowMs();
  if (nowMs >= rotationTimeMs(authority)) return rotateRoot(context, false);
  const Roots = authority.Roots.filter(({ TrustedUntilMs = Infinity }) => TrustedUntilMs > nowMs);
  if (Roots.length === authority.Roots.length) return;
  // Each cross-signed certificate leads to one earlier root.
  const chain = activeRootOf(authority).IntermediateCerts?.slice(0, Roots.length - 1) ?? [];
  Roots[0] = { Root: { ...activeRootOf(authority), IntermediateCerts: chain.length > 0 ? chain : null } };
  await store(context, { ...authority, Roots });
}

/** A root is replaced after `RotationPeriod`, and at the latest when a quarter of its life is left. */
function rotationTimeMs(authority: MeshAuthority): number {
  const { NotBefore, NotAfter } = activeRootOf(authority);
  const lifeMs = Date.parse(NotAfter) - Date.parse(NotBefore);
  return Date.parse(NotBefore) + Math.min(durationMs(authority.Config, "RotationPeriod") || Infinity, lifeMs * 0.75);
}

function blank({ random }: ServerContext): MeshAuthority {
  const empty = { Roots: [], LongestLeafTtlMs: 0, KeyID: "", Data: "", CreateIndex: 0, ModifyIndex: 0 };
  return { TrustDomain: `${random.uuid()}.consul`, Config: DEFAULT_CONFIG, ...empty };
}

async function store(context: ServerContext, authority: MeshAuthority): Promise<void> {
  const { result } = await context.propose("meshAuthoritySet", { authority });
  if (!result) throw errors.authorityChanged();
}

async function withNewRoot(
  context: ServerContext,
  before: MeshAuthority,
  { privateKey, crossSign = true }: { readonly privateKey?: KeyObject | undefined; readonly crossSign?: boolean },
): Promise<MeshAuthority> {
  const { keyring, clock, random } = context;
  await awaitActiveKey(context);
  const { makeSigner, sign } = await loadCertificates();
  const key = privateKey ?? (await generateKey());
  const { TrustDomain, Config } = before;
  const nowMs = clock.nowMs();
  const request = {
    commonName: `root-${random.uuid().slice(0, 8)}.ca.${TrustDomain.slice(0, 8)}.consul`,
    names: [{ type: "url", value: `spiffe://${TrustDomain}` }] as const,
    key,
    isAuthority: true,
    notBeforeMs: nowMs - BACKDATED_MS,
    notAfterMs: nowMs + durationMs(Config, "RootCertTTL"),
  };
  const certificate = await sign(await makeSigner(`CN=${request.commonName}`, key), request);
  const TrustedUntilMs = nowMs + before.LongestLeafTtlMs + BACKDATED_MS;
  const [retired, ...older] = before.Roots;
  let IntermediateCerts: string[] | null = null;
  if (retired !== undefined && crossSign) {
    const { pem } = await sign(await activeSigner(context, before), { ...request, notAfterMs: TrustedUntilMs });
    IntermediateCerts = [pem, ...(retired.Root.IntermediateCerts ?? [])].slice(0, CROSS_SIGNED_MAX);
  }
  const Root: MeshRoot = {
    ID: withColons(certificate.fingerprint),
    Name: "Steppe CA Root Cert",
    SerialNumber: Number.parseInt(certificate.serialNumber, 16),
    SigningKeyID: withColons(certificate.keyID),
    ExternalTrustDomain: TrustDomain.replace(/\.consul$/, ""),
    NotBefore: certificateTime(request.notBeforeMs),
    NotAfter: certificateTime(request.notAfterMs),
    RootCert: certificate.pem,
    IntermediateCerts,
    Active: true,
    PrivateKeyType: "ec",
    PrivateKeyBits: 256,
  };
  const previous = retired && { Root: { ...retired.Root, Active: false, IntermediateCerts: null }, TrustedUntilMs };
  const { KeyID } = keyring.active();
  return {
    ...before,
    Roots: [{ Root }, ...(previous ? [previous] : []), ...older].slice(0, ROOTS_MAX),
    LongestLeafTtlMs: durationMs(Config, "LeafCertTTL"),
    KeyID,
    Data: keyring.encrypt(KeyID, key.export({ type: "pkcs8", format: "pem" }).toString(), MESH_AUTHORITY_KEY),
  };
}
