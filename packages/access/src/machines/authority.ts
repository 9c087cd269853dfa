// The certificate authority for the agents' TLS. Each root is also signed by the root before it, and certificates carry
// that chain. So a rotation needs no coordination: a machine or a user that has only an earlier root accepts them too.
import { createHash, createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";

import type { Signer } from "@steppe/peers/signing";
import { must } from "@steppe/shared";
import type { ReadView } from "@steppe/state";
import { MACHINE_AUTHORITY_KEY, type MachineAuthority, type MachineRoot } from "@steppe/structs";

import type { Keyring } from "../keyring/keyring.js";
import { generateMachineKey, publicKeyText } from "./machine-key.js";

const ROOT_LIFETIME_MS = 3650 * 86_400_000;
/** Each earlier root adds a certificate to every handshake. */
const ROOTS_MAX = 9;
/** A root that was made under a fast clock must stay valid when the clock is corrected. */
const ROOTS_VALID_FROM_MS = 0;

/** The library takes long to load, and node agents never need it. */
export const loadSigning = () => import("@steppe/peers/signing");

export const machineAuthorityOf = (view: Pick<ReadView, "get">): MachineAuthority | undefined =>
  view.get("machineAuthority", MACHINE_AUTHORITY_KEY);

export const activeRootOf = ({ Roots }: MachineAuthority): MachineRoot => must(Roots[0], "an authority has a root");

/** The first 128 bits of the SHA-256 of a certificate. A join token names its cluster by this. */
export const rootIdOf = (certificate: X509Certificate): string =>
  createHash("sha256").update(certificate.raw).digest("hex").slice(0, 32);

/** The servers store only this hash of a join token's secret. */
export const joinTokenID = (secret: string): string => createHash("sha256").update(secret).digest("hex");

/** The roots whose certificates can still be valid, in PEM. */
export const trustedRoots = ({ Roots }: MachineAuthority, nowMs: number): string =>
  Roots.filter((root, index) => index === 0 || root.TrustedUntilMs > nowMs)
    .map((root) => root.Certificate)
    .join("");

/** A root is replaced halfway through its life, which leaves its holders five years to get the next one. */
export const isRotationDue = (authority: MachineAuthority, nowMs: number): boolean =>
  Date.parse(new X509Certificate(activeRootOf(authority).Certificate).validTo) - nowMs < ROOT_LIFETIME_MS / 2;

/** @throws `keyUnavailable` */
export const activeKeyOf = (keyring: Keyring, { KeyID, Data }: MachineAuthority): KeyObject =>
  createPrivateKey(keyring.decrypt(KeyID, Data, MACHINE_AUTHORITY_KEY));

/** @throws `keyUnavailable` */
export async function signerOf(keyring: Keyring, authority: MachineAuthority): Promise<Signer> {
  const { makeSigner, subjectOf } = await loadSigning();
  return makeSigner(subjectOf(activeRootOf(authority).Certificate), activeKeyOf(keyring, authority));
}

interface Times {
  readonly nowMs: number;
  /** A replaced root stays trusted for this long. */
  readonly certificateTtlMs: number;
}

/** The authority with a new active root. @throws `noActiveKey`, `keyUnavailable` */
export async function withNewRoot(
  keyring: Keyring,
  before: MachineAuthority | undefined,
  times: Times,
): Promise<MachineAuthority> {
  const { makeSigner } = await loadSigning();
  const key = generateMachineKey();
  const Certificate = await signRoot(await makeSigner(`CN=${rootName(key)}`, key), key, times.nowMs);
  const root = { ID: rootIdOf(new X509Certificate(Certificate)), Certificate, CrossCertificate: "", TrustedUntilMs: 0 };
  const { KeyID } = keyring.active();
  const Data = keyring.encrypt(KeyID, key.export({ type: "pkcs8", format: "pem" }).toString(), MACHINE_AUTHORITY_KEY);
  const Roots = before === undefined ? [root] : await chainedRoots([root], keyring, before, times);
  return { CreateIndex: 0, ModifyIndex: 0, ...before, Roots, KeyID, Data };
}

/** The `newer` roots, followed by those of an `older` authority, which signs the link. @throws `keyUnavailable` */
export async function chainedRoots(
  newer: readonly MachineRoot[],
  keyring: Keyring,
  older: MachineAuthority,
  { nowMs, certificateTtlMs }: Times,
): Promise<MachineRoot[]> {
  const link = must(newer.at(-1), "the caller has a root");
  const { publicKey } = new X509Certificate(link.Certificate);
  const CrossCertificate = await signRoot(await signerOf(keyring, older), publicKey, nowMs);
  const replaced = { ...activeRootOf(older), TrustedUntilMs: nowMs + certificateTtlMs };
  return [...newer.slice(0, -1), { ...link, CrossCertificate }, replaced, ...older.Roots.slice(1)].slice(0, ROOTS_MAX);
}

const rootName = (key: KeyObject): string =>
  `Steppe cluster CA ${createHash("sha256").update(publicKeyText(key)).digest("hex").slice(0, 16)}`;

async function signRoot(signer: Signer, key: KeyObject, nowMs: number): Promise<string> {
  const { sign } = await loadSigning();
  const validity = { notBeforeMs: ROOTS_VALID_FROM_MS, notAfterMs: nowMs + ROOT_LIFETIME_MS };
  return (await sign(signer, { commonName: rootName(key), names: [], key, isAuthority: true, ...validity })).pem;
}
