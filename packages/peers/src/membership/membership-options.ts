import type { Clock, Random } from "@steppe/shared";

import type { ServerAddress } from "../raft/members.js";
import type { PeerConnections } from "../tls/agent-tls.js";
import type { Exclusion } from "./exclusion.js";
import type { GossipKeys } from "./gossip-keys.js";
import type { MemberRecord } from "./member.js";
import type { Region } from "./regions.js";
import type { RememberedPeers } from "./remembered-peers.js";

export interface MembershipOptions {
  readonly self: Omit<MemberRecord, "incarnation" | "left">;
  readonly bindHost: string;
  readonly bindPort: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: { info(text: string): void; warn(text: string): void };
  /** `host:port` of the servers to join; each is retried until it responds. */
  readonly retryJoin: readonly string[];
  readonly retryIntervalMs: number;
  /** The servers known before the last restart, which are joined like those in `retryJoin`. */
  readonly remembered?: RememberedPeers;
  readonly probeIntervalMs?: number;
  readonly failAfterMs?: number;
  /** TLS settings; plaintext if omitted. */
  readonly peers?: PeerConnections | undefined;
  /** The newest version of the Raft log that this server can apply. */
  readonly logVersion?: number;
  /** The cluster ID of this server's state; "" while it is unknown. */
  readonly cluster?: () => string;
  /** The alias of this server's region in Consul's API, or "". */
  readonly consulDatacenter?: () => string;
  /** The table of regions. */
  readonly regions?: () => readonly Region[];
  /** The servers in this server's Raft configuration. */
  readonly raftPeers?: () => readonly ServerAddress[];
  /** Whether a quorum has confirmed this server as the leader. Only the leader excludes a clone. */
  readonly leads?: () => boolean;
  /** The IDs that this server's cluster had before it was recovered with a peers file. */
  readonly formerClusters?: () => readonly string[];
  /** The exclusion of an earlier run. */
  readonly exclusion?: Exclusion | undefined;
  /** Called when this server learns that it is excluded. The caller stops Raft. */
  readonly onExcluded?: (exclusion: Exclusion) => void;
  /** The keyring that encrypts gossip; unencrypted if omitted. */
  readonly keys?: GossipKeys | undefined;
}
