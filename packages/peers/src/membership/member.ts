import type { ClusterConflict } from "./cluster-conflicts.js";

/**
 * The record that a server gossips about itself. Only that server raises the incarnation, so of two records the one
 * with the higher incarnation wins, regardless of which server relayed it.
 */
export interface MemberRecord {
  /** `NAME.REGION`, as Nomad's members are called; unique in the federation. */
  readonly name: string;
  /** The server's UUID; Raft's id is derived from it. */
  readonly id: string;
  readonly region: string;
  readonly datacenter: string;
  /** `host:port` for gossip. */
  readonly serfAddress: string;
  /** `host:port` of the servers' RPC. */
  readonly rpcAddress: string;
  /** `host:port` of the HTTP API. */
  readonly httpAddress: string;
  /** Version and revision, as of `buildName`. Older servers would drop a separate field when they relay the record. */
  readonly build: string;
  /** Its `bootstrap_expect`: how many servers must be known before the first election; 0 if it only joins. */
  readonly expect: number;
  /** The server has Raft state, so its region must not be bootstrapped again. */
  readonly bootstrapped: boolean;
  /** The cluster ID of its Raft state (see `CLUSTER_KEY`); absent without state, and on older versions. */
  readonly cluster?: string;
  /** The public key with which root keys are wrapped for this server; "" if it has none. */
  readonly sealingKey?: string;
  /** The fingerprints of other servers' keys that an operator has put into its keystore, separated by commas. */
  readonly importedKeys?: string;
  /** How much of its heap the state may fill; absent from older versions. */
  readonly heapBudgetBytes?: number;
  /** The alias of its region in Consul's API; absent if there is none. */
  readonly consulDatacenter?: string;
  /** Raised by the server at every start and every change of its record. */
  readonly incarnation: number;
  /** The server has left gracefully, or an operator has forced it to leave. */
  readonly left: boolean;
  /** With `left`: lists omit the member. Its record stays, or another server would gossip the older one again. */
  readonly pruned?: true;
}

export type MemberStatus = "alive" | "failed" | "left";

/** A record with this server's own view of its status. Statuses are never gossiped, so they cannot conflict. */
export interface Member extends MemberRecord {
  readonly status: MemberStatus;
  /** Monotonic time of the last contact. */
  readonly lastSeenMs: number;
  /**
   * Set if another server answers at the address that the member advertises, as at that of a container bridge. It is
   * the host that the member's requests come from, and replaces the advertised one in `rpcAddress` and `httpAddress`.
   */
  readonly detourHost?: string;
}

export const describeDetour = ({ name, serfAddress, detourHost }: Member): string =>
  `Server ${name} advertises ${serfAddress}, where another server answers, so it is contacted at ${detourHost}. Upgrade it, or correct its advertise setting.`;

/** The servers that the local server knows, of all regions. */
export interface Members {
  members(): readonly Member[];
  self(): Member;
  /** Set while this server or another is refused or misconfigured: what the operator can do. */
  conflict(): ClusterConflict | undefined;
}

const TEXT_FIELDS = [
  "name",
  "id",
  "region",
  "datacenter",
  "serfAddress",
  "rpcAddress",
  "httpAddress",
  "build",
] as const;
const TEXT_MAX = 256;

/** Validates a record from the network; undefined if it is invalid. */
export function parseRecord(value: unknown): MemberRecord | undefined {
  if (typeof value !== "object" || value === null) return undefined;
  const record = value as Record<string, unknown>;
  for (const field of TEXT_FIELDS) {
    const text = record[field];
    if (typeof text !== "string" || text.length > TEXT_MAX) return undefined;
  }
  if (!Number.isSafeInteger(record["expect"]) || !Number.isSafeInteger(record["incarnation"])) return undefined;
  if (typeof record["bootstrapped"] !== "boolean" || typeof record["left"] !== "boolean") return undefined;
  const { name, id, region, datacenter, serfAddress, rpcAddress, httpAddress, build } =
    record as unknown as MemberRecord;
  const { expect, bootstrapped, incarnation, left } = record as unknown as MemberRecord;
  const [sealingKey, cluster, importedKeys, consulDatacenter] = [
    "sealingKey",
    "cluster",
    "importedKeys",
    "consulDatacenter",
  ]
    .map((field) => record[field])
    .map((text) => (typeof text === "string" && text.length <= TEXT_MAX ? text : ""));
  const { heapBudgetBytes } = record;
  return {
    name,
    id,
    region,
    datacenter,
    serfAddress,
    rpcAddress,
    httpAddress,
    build,
    expect,
    bootstrapped,
    ...(sealingKey && { sealingKey }),
    ...(cluster && { cluster }),
    ...(importedKeys && { importedKeys }),
    ...(consulDatacenter && { consulDatacenter }),
    ...(Number.isSafeInteger(heapBudgetBytes) && { heapBudgetBytes: heapBudgetBytes as number }),
    incarnation,
    left,
    ...(left && record["pruned"] === true && { pruned: true }),
  };
}

/** The region part of a full server name, `NAME.REGION`. */
export const regionOf = (name: unknown): string =>
  typeof name === "string" ? name.slice(name.lastIndexOf(".") + 1) : "";
