import { isIP } from "node:net";

import { importKey, type Member, type Members, originOf } from "@steppe/peers";
import type { Clock } from "@steppe/shared";
import { MACHINE_DOMAIN, type ReadView } from "@steppe/state";
import { type CertificateRequest, type Machine, type MachineCertificate, MachineRole } from "@steppe/structs";
import { type ApiRequest, VIA_HEADER } from "@steppe/pipeline";

import type { Keyring } from "../keyring/keyring.js";
import { loadSigning, machineAuthorityOf, signerOf, trustedRoots } from "./authority.js";
import { machineErrors } from "./errors.js";
import { isSignedBy } from "./machine-key.js";

/** A certificate names its machine as `ID.machine.steppe`, before any name that the machine has chosen. */
/** Allows for clock skew: on another machine, a certificate that starts now might not be valid yet. */
const BACKDATED_MS = 300_000;
const NAMES_MAX = 64;
const HOST_NAME = /^(\*\.)?[\w.-]{1,253}$/;

/** What a server with `tls.managed` knows beside the state. */
export interface ManagedTls {
  readonly certificateTtlMs: number;
  /** The setting `tls.dns_name`. */
  readonly dnsName?: string;
  /** The public half of this machine's key. */
  readonly publicKey: string;
  /** The key with which gossip is encrypted at present, or "". */
  gossipKey(): string;
}

interface IssuerContext {
  readonly state: Pick<ReadView, "get">;
  readonly keyring: Keyring;
  readonly clock: Clock;
  readonly members: Members;
  readonly config: { readonly region: string };
  readonly managedTls?: ManagedTls | undefined;
}

/** @throws `notManaged` */
export function requireManagedTls({ managedTls }: Pick<IssuerContext, "managedTls">): ManagedTls {
  if (managedTls === undefined) throw machineErrors.notManaged();
  return managedTls;
}

export const isHostOrAddress = (name: string): boolean => isIP(name) !== 0 || HOST_NAME.test(name);

/** The machine that has signed the request; undefined if the cluster does not know the key. @throws 400, 410 */
export function requestingMachine(view: Pick<ReadView, "get">, request: CertificateRequest): Machine | undefined {
  if (request.Names.length > NAMES_MAX || !request.Names.every(isHostOrAddress))
    throw machineErrors.invalidNames({ max: NAMES_MAX });
  const machine = view.get("machines", request.MachineID);
  if (machine === undefined || !isSignedBy(machine.PublicKey, request)) return undefined;
  requireNotRemoved(machine);
  return machine;
}

/** @throws 403, 410 */
export function requireNotRemoved({ Name: name, Removed, SuccessorID }: Machine): void {
  if (Removed) throw SuccessorID ? machineErrors.machineReplaced({ name }) : machineErrors.machineRemoved({ name });
}

/** The region's servers, with those that have failed, which may be the first to return. */
export const regionServers = ({
  members,
  config,
  state,
}: Pick<IssuerContext, "members" | "config" | "state">): Member[] =>
  members
    .members()
    .filter(
      ({ id, region, status }) => region === config.region && status !== "left" && !state.get("machines", id)?.Removed,
    );

/**
 * Issues a certificate from this server's own copy of the state. That needs no leader, because servers whose
 * certificates have expired cannot elect one. A server that issues its own certificate has no `source`.
 */
export async function issueCertificate(
  context: IssuerContext,
  request: CertificateRequest,
  source?: Pick<ApiRequest, "header" | "remoteAddress">,
): Promise<MachineCertificate> {
  const { state, keyring, clock, config } = context;
  const { certificateTtlMs } = requireManagedTls(context);
  const authority = machineAuthorityOf(state);
  if (authority === undefined) throw machineErrors.noAuthority();
  const machine = requestingMachine(state, request);
  if (machine === undefined) throw machineErrors.unknownMachine();
  const isServer = machine.Role === MachineRole.server;
  // A node could otherwise claim a server's name or address, and receive the tokens of that server's clients.
  const caller = source?.header(VIA_HEADER) === undefined ? source?.remoteAddress.replace(/^::ffff:/, "") : undefined;
  const own = isServer ? request.Names : request.Names.filter((name) => name === caller);
  const roleName = `${isServer ? "server" : "client"}.${config.region}.nomad`;
  const names = new Set([machine.ID + MACHINE_DOMAIN, roleName, "localhost", "127.0.0.1", ...own]);
  const [{ sign }, signer] = [await loadSigning(), await signerOf(keyring, authority)];
  const nowMs = Math.floor(clock.nowMs());
  const { pem } = await sign(signer, {
    commonName: machine.ID,
    names: [...names].map((value) => ({ type: isIP(value) === 0 ? "dns" : "ip", value })),
    key: importKey(machine.PublicKey),
    isAuthority: false,
    notBeforeMs: nowMs - BACKDATED_MS,
    notAfterMs: nowMs + certificateTtlMs,
  });
  return {
    Chain: [pem, ...authority.Roots.slice(0, -1).map((root) => root.CrossCertificate)].join(""),
    RootCertificates: trustedRoots(authority, nowMs),
    AuthorityIndex: authority.ModifyIndex,
    LifetimeMs: certificateTtlMs,
    ExpiryTimeMs: nowMs + certificateTtlMs,
    ClusterID: originOf(state),
    Servers: regionServers(context).map((member) => member.httpAddress),
  };
}
