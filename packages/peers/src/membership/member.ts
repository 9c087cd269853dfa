import type { ClusterConflict } from "./cluster-conflicts.js";

/**
 * What one server says of itself to all others. Only the owner raises its incarnation, so of two records the one with
 * the higher incarnation is true, whoever it came from.
 */
export interface MemberRecord {
  /** `NAME.REGION`, as Nomad's members are called; unique in the federation. */
  readonly name: string;
  /** The server's UUID; Raft's id is derived from it. */
  readonly id: string;
  readonly region: string;
  readonly datacenter: string;
  /** `host:port` of the member exchange. */
  readonly serfAddress: string;
  /** `host:port` of the servers' RPC. */
  readonly rpcAddress: string;
  /** `host:port` of the HTTP API. */
  readonly httpAddress: string;
  readonly build: string;
  /** How many servers its region waits for before the first election; 0 where it only joins. */
  readonly expect: number;
  /** It holds Raft state: its region has been bootstrapped, and must not be a second time. */
  readonly bootstrapped: boolean;
  /** Which cluster its Raft state is of; absent where it has none, or is of a version that knows none. See `CLUSTER_KEY`. */
  readonly cluster?: string;
  /** The public key that root keys are sealed with for this server; "" where it has none. */
  readonly sealingKey?: string;
  /** Raised by the owner at every change of its record, and at every start. */
  readonly incarnation: number;
  /** The owner has left on purpose, or an operator has said so in its place. */
  readonly left: boolean;
}

export type MemberStatus = "alive" | "failed" | "left";

/** A record with this server's own opinion of its owner: probes are not passed on, so opinions never conflict. */
export interface Member extends MemberRecord {
  readonly status: MemberStatus;
  /** Monotonic time of the last answer. */
  readonly lastSeenMs: number;
}

/** The servers that this one knows, of all regions. */
export interface Members {
  members(): readonly Member[];
  self(): Member;
  /** Set while servers that this one is configured to join belong to another cluster. */
  conflict(): ClusterConflict | undefined;
}

/** The regions that there are servers of, by name: those whose servers have all left are none any more. */
export function regionsOf(members: Pick<Members, "members">): string[] {
  const present = members.members().filter((member) => member.status !== "left");
  return [...new Set(present.map((member) => member.region))].sort();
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

/** Checks a record that came from the network; undefined where it is none. */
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
  const [sealingKey, cluster] = [record["sealingKey"], record["cluster"]].map((text) =>
    typeof text === "string" && text.length <= TEXT_MAX ? text : "",
  );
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
    incarnation,
    left,
  };
}
