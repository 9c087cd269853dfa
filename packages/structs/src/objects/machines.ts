import type { Static } from "@sinclair/typebox";
import { bool, int, omit, str, struct, uint, word } from "../schema/builders.js";
import { REGION_ROLE } from "./regions.js";

/** The log version from which servers know machines, join tokens and their certificate authority. */
export const MACHINES_LOG_VERSION = 7;
export const MACHINE_SUCCESSOR_LOG_VERSION = 8;

export const MachineRole = { server: "server", node: "node" } as const;

/** The attribute in which the servers record the machine that has registered a node. */
export const MACHINE_ATTRIBUTE = "unique.steppe.machine";

/** A machine that has joined with a token. Its key is its identity, and outlasts its certificates. */
export const MachineSchema = struct("Machine", {
  /** The ID of its data directory, which is also a server's ID in Raft. */
  ID: str(),
  Name: str(),
  Role: word(Object.values(MachineRole)),
  /** The address with which it joined. The list of machines shows the present one. */
  Address: str(),
  /** ECDSA on P-256: SPKI in DER, as base64. */
  PublicKey: str(),
  /** The pool of its node, at first the one that its token named. Any new node of the machine starts from it. */
  NodePool: str(),
  /** The leader forgets the machine once its node has been garbage collected. */
  Ephemeral: bool(),
  JoinTimeMs: int(),
  /** The row of a removed machine stays, so that its key is refused for good. */
  Removed: bool(),
  /** Of a removed machine that has joined again with `-reset`: its next identity, which has its node. */
  SuccessorID: omit(str()),
  CreateIndex: uint(),
  ModifyIndex: uint(),
});
export type Machine = Static<typeof MachineSchema>;

export const JoinTokenSchema = struct("JoinToken", {
  /** The SHA-256 of the token's secret, which is not stored. */
  ID: str(),
  Role: word([...Object.values(MachineRole), REGION_ROLE]),
  NodePool: str(),
  Ephemeral: bool(),
  /** How many machines may join with it. 0 is any number. */
  UsesMax: uint(),
  Uses: uint(),
  ExpiryTimeMs: int(),
  Revoked: bool(),
  CreateIndex: uint(),
  ModifyIndex: uint(),
});
export type JoinToken = Static<typeof JoinTokenSchema>;

export interface MachineRoot {
  /** See `rootIdOf`. */
  ID: string;
  Certificate: string;
  /** This root's key, signed by the next older root. Empty for the first root. */
  CrossCertificate: string;
  /** Until when agents accept the certificates that a replaced root has signed. 0 for the active root. */
  TrustedUntilMs: number;
}

/** The key of the only row of the table `machineAuthority`. It is also the associated data of the row's ciphertext. */
export const MACHINE_AUTHORITY_KEY = "machine-authority";

/** The certificate authority for the agents' TLS. */
export interface MachineAuthority {
  /** The newest first, which is the active one. */
  Roots: MachineRoot[];
  /** The root key of the keyring that encrypts `Data`. */
  KeyID: string;
  /** The active root's private key, encrypted. The keys of earlier roots are not kept. */
  Data: string;
  CreateIndex: number;
  ModifyIndex: number;
}
