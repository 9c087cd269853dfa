import type { Static } from "@sinclair/typebox";
import { JoinTokenSchema, MachineSchema } from "../objects/machines.js";
import { always, bool, duration, int, list, omit, ptr, secret, str, struct, uint } from "../schema/builders.js";

const texts = () => always(list(str()), []);

/** What a client needs to find and to verify the servers. */
export const ClusterAuthoritySchema = struct("ClusterAuthority", {
  Region: str(),
  /** The `host:port` of each server's HTTP API. */
  Servers: texts(),
  /** The `host:port` with `tls.dns_name`, which outlasts those servers. */
  NamedAddress: omit(str()),
  ActiveRootID: str(),
  /** The roots that are trusted, in PEM. */
  RootCertificates: str(),
});
export type ClusterAuthority = Static<typeof ClusterAuthoritySchema>;

export const ClusterRootSchema = struct("ClusterRoot", { Region: str(), Certificate: str() });

/** A machine's request for a certificate, signed with its key. */
export const CertificateRequestSchema = struct("CertificateRequest", {
  MachineID: str(),
  /** The host names and IP addresses under which the machine is called. */
  Names: texts(),
  Signature: str(),
});
export type CertificateRequest = Static<typeof CertificateRequestSchema>;

export const MachineCertificateSchema = struct("MachineCertificate", {
  /** The certificate, followed by the cross-signed ones that lead to earlier roots, in PEM. */
  Chain: str(),
  RootCertificates: str(),
  /** The authority's ModifyIndex, which shows whether the issuing server has missed a rotation. */
  AuthorityIndex: uint(),
  LifetimeMs: int(),
  ExpiryTimeMs: int(),
  /** The cluster in which the state began. It stays the same across restores. */
  ClusterID: str(),
  Servers: texts(),
});
export type MachineCertificate = Static<typeof MachineCertificateSchema>;

const APPLICANT = {
  Secret: secret(str()),
  Role: str(),
  Name: str(),
  Address: str(),
  /** A machine that has already joined proves that with this, and needs no valid token. */
  Request: ptr(CertificateRequestSchema),
  /** The identity that the machine gives up. It signs the name `ID.successor`, with the ID of `Request`. */
  Predecessor: ptr(CertificateRequestSchema),
};

/** The server connects to each of the `Ports` at `Address`, and expects to read `Nonce`. */
export const JoinCheckRequestSchema = struct("JoinCheckRequest", {
  ...APPLICANT,
  Ports: always(list(uint()), []),
  Nonce: str(),
  /** The machine listens on the cluster network's UDP port, and keeps sending the nonce to that of the server. */
  ChecksUDP: omit(bool()),
});

export const JoinCheckSchema = struct("JoinCheck", {
  HasJoined: bool(),
  /** Another machine with the same name and address that is not removed: usually this one before a reset. */
  PredecessorID: str(),
  /** The HTTP address at which the agent of the machine that a reset replaces runs now, if it does. */
  ReplacedAgent: str(),
  ClusterID: str(),
  Datacenter: str(),
  NodePool: str(),
  Version: str(),
  /** The lowest log version that a new server must have. */
  LogVersion: uint(),
  /** The servers that are alive. */
  Servers: always(list(struct("ServerAddresses", { HTTP: str(), RPC: str(), Serf: str() })), []),
  UnreachablePorts: always(list(uint()), []),
  /** With `ChecksUDP`: the server has sent the nonce to the machine. */
  SentDatagram: omit(bool()),
  /** With `ChecksUDP`: the server has waited for the machine's nonce in vain. */
  MissedDatagram: omit(bool()),
  /** Once the cluster network is in use: some nodes, with their own addresses in it. */
  NetworkPeers: omit(list(struct("NetworkPeer", { Name: str(), Gateway: str() }))),
  DNSName: omit(str()),
});
export type JoinCheck = Static<typeof JoinCheckSchema>;

export const JoinRequestSchema = struct("JoinRequest", { ...APPLICANT, PublicKey: str() });
export type JoinRequest = Static<typeof JoinRequestSchema>;

/** Only a server gets the `GossipKey`. */
export const JoinResultSchema = struct("JoinResult", {
  Certificate: MachineCertificateSchema,
  GossipKey: secret(str()),
});

export const JoinTokenRequestSchema = struct("JoinTokenRequest", {
  Role: str(),
  NodePool: str(),
  Ephemeral: bool(),
  UsesMax: uint(1),
  TTL: duration(),
});

export const NewJoinTokenSchema = struct("NewJoinToken", { ...JoinTokenSchema.properties, Secret: secret(str()) });

/** `Status` is a server's status as a member, a node's status, `removed`, or `absent` if the machine has none. */
export const MachineStubSchema = struct("MachineStub", { ...MachineSchema.properties, Status: str() });
