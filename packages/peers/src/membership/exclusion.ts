import { rm } from "node:fs/promises";

import type { Clock } from "@steppe/shared";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";

import type { ExclusionReason, GossipMessage } from "./gossip-message.js";
import { type MemberRecord, parseRecord } from "./member.js";

/**
 * Why a server takes no part in its cluster any more. Its log may lack entries that its ID has acknowledged, or hold
 * others, so the exclusion outlasts a restart: only an operator ends it.
 */
export interface Exclusion {
  readonly reason: ExclusionReason;
  /** The server that holds the ID, or the one that was recovered. */
  readonly other: Pick<MemberRecord, "name" | "serfAddress" | "httpAddress">;
}

interface OwnKnowledge {
  readonly self: MemberRecord;
  readonly selfLeads: boolean;
  /** Where this server's cluster has known a server. */
  readonly rpcAddressesOf: (id: string) => readonly (string | undefined)[];
}

/** The exclusion of this server that another's message shows, if any. */
export function exclusionShownBy(
  { sender, holder, leads, formerClusters }: Partial<GossipMessage>,
  { self, selfLeads, rpcAddressesOf }: OwnKnowledge,
): Exclusion | undefined {
  const other = parseRecord(sender);
  if (other?.region !== self.region) return undefined;
  if (self.cluster !== undefined && Array.isArray(formerClusters) && formerClusters.includes(self.cluster))
    // A copy of a server that was recovered elsewhere, as for a drill, has another address, and excludes nobody.
    return rpcAddressesOf(other.id).includes(other.rpcAddress) ? exclusionBy("leftOut", other) : undefined;
  // Followers can disagree about who holds an ID, and would then exclude both servers.
  if (leads !== true || (other.cluster ?? self.cluster) !== (self.cluster ?? other.cluster)) return undefined;
  if (other.id === self.id)
    // Both lead if this is a cluster of one server. The one that has started first keeps the ID.
    return other.serfAddress !== self.serfAddress && (!selfLeads || other.incarnation < self.incarnation)
      ? exclusionBy("clone", other)
      : undefined;
  const holding = parseRecord(holder);
  return holding?.id === self.id ? exclusionBy("clone", holding) : undefined;
}

function exclusionBy(reason: ExclusionReason, { name, serfAddress, httpAddress }: MemberRecord): Exclusion {
  return { reason, other: { name, serfAddress, httpAddress } };
}

const RESET = "stop the agent, move its data_dir away, and start it again";
/** Unlike a copy, this machine's data_dir can have the only copy of a volume. */
const REJOIN =
  "run `steppe cluster join -reset TOKEN` with a new token for a server, which keeps its volumes (without `cluster init`, see docs/operating/cluster.md)";

/** What the excluded server says. */
export function describeExclusion({ reason, other }: Exclusion): string {
  const server = `${other.name} (${other.serfAddress})`;
  return reason === "clone"
    ? `This server has the same ID as ${server}, because one data_dir is a copy of the other, and so it has stopped serving. To add this machine as a new server, give it a name of its own, ${RESET}. See "Two servers have the same ID" in docs/operating/on-call.md`
    : `This server was left out when the cluster was recovered with peers.json on ${server}, and so it has stopped serving. If that file lists this server, stop it and give it the same file. Otherwise, to add it again, ${REJOIN}. See "A server was left out" in docs/operating/on-call.md`;
}

/** An excluded server repeats its notice this often. */
export const NOTICE_INTERVAL_MS = 2000;
const NOTICE_TTL_MS = 4 * NOTICE_INTERVAL_MS;
const NOTICES_MAX = 16;

/** The servers that have recently been refused, each with a text for operators. */
export class ExclusionNotices {
  readonly #notices = new Map<string, { readonly text: string; readonly atMs: number }>();
  readonly #clock: Clock;
  readonly #warn: (text: string) => void;

  constructor(clock: Clock, warn: (text: string) => void) {
    this.#clock = clock;
    this.#warn = warn;
  }

  /** Records an excluded server's notice. `holder` is the member that has the sender's ID, if there is one. */
  record(sender: MemberRecord, reason: ExclusionReason, holder: MemberRecord | undefined): void {
    const server = `Server ${sender.name} (${sender.serfAddress})`;
    const text =
      reason === "clone"
        ? `${server} is refused, because it has the same ID as ${holder?.name ?? "another server"}. On that machine, set a name of its own, ${RESET}.`
        : `${server} is refused, because peers.json left it out. On that machine, ${REJOIN}. If the file does list it, keep its data, and give it the same file instead.`;
    this.#keep(sender, text);
  }

  /** A server whose name is taken is refused without an exclusion, because a new name is all that it needs. */
  recordSameName(refused: MemberRecord, holder: MemberRecord): string {
    const text = `Server ${refused.name} (${refused.serfAddress}) is refused, because the server at ${holder.serfAddress} has that name. Give the first a name of its own, and restart its agent.`;
    this.#keep(refused, text);
    return text;
  }

  #keep({ serfAddress }: MemberRecord, text: string): void {
    if (this.texts().length < NOTICES_MAX) this.#notices.set(serfAddress, { text, atMs: this.#clock.monotonicMs() });
    this.#warn(text);
  }

  texts(): string[] {
    const nowMs = this.#clock.monotonicMs();
    for (const [address, { atMs }] of this.#notices) if (nowMs - atMs > NOTICE_TTL_MS) this.#notices.delete(address);
    return [...this.#notices.values()].map(({ text }) => text).sort();
  }
}

/** The file in which a server remembers its exclusion. */
export class ExclusionFile {
  constructor(readonly path: string) {}

  /** A file that cannot be parsed still excludes the server. */
  async read(): Promise<Exclusion | undefined> {
    const text = await readIfExists(this.path);
    if (text === undefined) return undefined;
    try {
      const { reason, other } = JSON.parse(text) as Exclusion;
      return { reason, other: { name: other.name, serfAddress: other.serfAddress, httpAddress: other.httpAddress } };
    } catch {
      return { reason: "clone", other: { name: "another server", serfAddress: "address unknown", httpAddress: "" } };
    }
  }

  write(exclusion: Exclusion): Promise<void> {
    return writeDurably(this.path, `${JSON.stringify(exclusion)}\n`);
  }

  remove(): Promise<void> {
    return rm(this.path, { force: true });
  }
}
