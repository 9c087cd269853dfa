import { createHash } from "node:crypto";

import { must } from "@steppe/shared";
import { assignmentKey, type ReadView } from "@steppe/state";
import {
  addressText,
  NAMESPACE_MARKS,
  type NetworkEntry,
  NETWORK_KEYS,
  networkKey,
  parseRange,
  type RangeEntry,
  rangeContains,
  SUBNET_SIZE,
  SUBNETS_PER_VIRTUAL,
} from "@steppe/structs";

export type AssignedEntry = Exclude<NetworkEntry, RangeEntry>;

/** The values that entries of one kind can get. */
interface Pool {
  readonly size: number;
  readonly at: (position: number) => string;
}

/** Some programs refuse addresses that end in 0 or 255. */
const VIRTUAL_PER_SUBNET = SUBNET_SIZE - 2;

function poolOf(kind: AssignedEntry["Kind"], range: string): Pool {
  if (kind === "namespace") return { size: NAMESPACE_MARKS.size, at: (at) => String(NAMESPACE_MARKS.first + at) };
  const { first, size } = must(parseRange(range), "the range is checked when the settings are read");
  const blockSize = SUBNETS_PER_VIRTUAL * SUBNET_SIZE;
  const forNodes = SUBNETS_PER_VIRTUAL - 1;
  const perBlock = kind === "node" ? forNodes : VIRTUAL_PER_SUBNET;
  const offset = (at: number): number => (kind === "node" ? at * SUBNET_SIZE : forNodes * SUBNET_SIZE + 1 + at);
  return {
    size: (size / blockSize) * perBlock,
    at: (at) => addressText(first + Math.floor(at / perBlock) * blockSize + offset(at % perBlock)),
  };
}

/**
 * Chooses subnets, marks and virtual addresses for the entries of one proposal.
 *
 * The search starts at a hash of the entry's key, and not at the lowest free value. So a node that was collected, or an
 * entry that a restored snapshot lacks, almost always gets its former value again, and a value that has just been freed
 * almost never goes to another holder while some node still has the old entry.
 */
export class Assignments {
  readonly #view: ReadView;
  readonly #range: string;
  readonly #chosen = { node: new Set<string>(), namespace: new Set<string>(), group: new Set<string>() };

  constructor(view: ReadView, range: string) {
    this.#view = view;
    this.#range = range;
  }

  /** The entry with the value that it has, or else with a free one, or else with "". */
  assign<Entry extends AssignedEntry>(entry: Entry): Entry {
    const key = networkKey(entry);
    const held = (this.#view.get("clusterNetwork", key) as AssignedEntry | undefined)?.Assigned ?? "";
    const isValid = entry.Kind === "namespace" ? held !== "" : rangeContains(this.#range, held);
    return { ...entry, Assigned: isValid ? held : this.#free(entry.Kind, key) };
  }

  #free(Kind: AssignedEntry["Kind"], key: string): string {
    const [pool, chosen] = [poolOf(Kind, this.#range), this.#chosen[Kind]];
    // Entries with values of a former range count too. They give those up when they find nothing free, and try again.
    if (this.#view.countOf("clusterNetwork", "byAssigned", Kind) + chosen.size >= pool.size) return "";
    const start = createHash("sha256").update(key).digest().readUInt32BE(0);
    for (let step = 0; step < pool.size; step++) {
      const Assigned = pool.at((start + step) % pool.size);
      const holders = this.#view.byIndex("clusterNetwork", "byAssigned", assignmentKey({ Kind, Assigned }) ?? "");
      if (holders.length > 0 || chosen.has(Assigned)) continue;
      chosen.add(Assigned);
      return Assigned;
    }
    return "";
  }
}

export const rangeInForce = (view: ReadView): string | undefined =>
  (view.get("clusterNetwork", NETWORK_KEYS.range) as RangeEntry | undefined)?.Range;
