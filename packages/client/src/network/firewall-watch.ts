import { BACKGROUND, type Clock, errorMessage, inBackground, type Logger, type Timer } from "@steppe/shared";

import {
  addressesOf,
  type Attachment,
  type AttachmentResult,
  type NetworkList,
  type RecordedNetwork,
} from "./attachment.js";
import type { NetworkPlugins } from "./cni.js";
import { addressesWithRules, neededRules, type RuleKind } from "./firewall-rules.js";
import { changeRules, FAMILIES, type Family, familyOf, saveRules } from "./iptables.js";
import { deletionsOfStalePorts } from "./stale-port-rules.js";

export const FIREWALL_CHECK_INTERVAL_MS = 10_000;
const CHECK_GAP_MS = 1000;
/** One in so many checks reads a family in which no allocation has an address. */
const CHECKS_PER_FULL_CHECK = 6;

interface FirewallWatchOptions {
  readonly plugins: NetworkPlugins;
  readonly lists: readonly NetworkList[];
  /** The networks of this node, by allocation. */
  readonly networks: () => Iterable<readonly [string, RecordedNetwork]>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The output of `iptables-save`, for the families that one check has read. */
type SavedRules = Partial<Record<Family, Promise<string> | undefined>>;
type AddressLookup = (family: Family, kind: RuleKind) => Promise<ReadonlySet<string>>;

/**
 * Compares the node's firewall with what its allocations need, and adds the rules that are missing. A reload of the
 * firewall removes them, and allocations that an earlier release started lack the rule for published ports.
 */
export class FirewallWatch {
  readonly #options: FirewallWatchOptions;
  #timer: Timer | undefined;
  #running: Promise<void> | undefined;
  #isStopped = false;
  #lastFailure = "";
  #checkCount = 0;
  #checkedAtMs = 0;

  constructor(options: FirewallWatchOptions) {
    this.#options = options;
  }

  start(): void {
    this.#timer = this.#options.clock.every(FIREWALL_CHECK_INTERVAL_MS, () => this.check(), BACKGROUND);
    this.check();
  }

  check(): void {
    inBackground((this.#running ??= this.#check().finally(() => (this.#running = undefined))));
  }

  /** For hints from callers, who must not be able to keep the agent busy. */
  checkUnlessRecent(): void {
    if (this.#timer && !this.#isStopped && this.#options.clock.monotonicMs() >= this.#checkedAtMs + CHECK_GAP_MS)
      this.check();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer?.clear();
    await this.#running;
  }

  async #check(): Promise<void> {
    const { plugins, networks, logger } = this.#options;
    const records = new Map(networks());
    const saved: SavedRules = {};
    let failure = await this.#deleteStaleRules(records, saved).then(() => "", errorMessage);
    const lookUp = readFirewallOnce(saved);
    for (const [allocation, { attachment, result, status }] of records) {
      if (this.#isStopped) return;
      if (!attachment || !result || !status) continue;
      try {
        const missing = await missingRules(attachment, result, lookUp);
        if (missing.length > 0 && (await plugins.restoreRules(attachment, result, missing)))
          logger.info("added an allocation's missing firewall rules", { allocation, rules: missing.join(",") });
      } catch (error) {
        failure ||= errorMessage(error);
      }
    }
    // A lasting failure is logged once.
    if (failure !== "" && failure !== this.#lastFailure)
      logger.warn("cannot restore the firewall rules of allocations, and keeps trying", { reason: failure });
    this.#lastFailure = failure;
    this.#checkedAtMs = this.#options.clock.monotonicMs();
  }

  async #deleteStaleRules(records: ReadonlyMap<string, RecordedNetwork>, saved: SavedRules): Promise<void> {
    const { networks, lists, logger } = this.#options;
    const isFull = this.#checkCount++ % CHECKS_PER_FULL_CHECK === 0 && lists.length > 0;
    const used = [...records.values()].flatMap(({ result }) => addressesOf(result ?? {}).map(familyOf));
    for (const family of FAMILIES.filter((one) => isFull || used.includes(one))) {
      // `missingRules` reports this failure if an allocation needs the family.
      const rules = await (saved[family] = saveRules(family)).catch(() => "");
      const deletions = await deletionsOfStalePorts(rules, { records: new Map(networks()), lists });
      if (deletions.length === 0) continue;
      await changeRules(family, { nat: deletions });
      saved[family] = undefined;
      logger.info("deleted outdated firewall rules of published ports", { family });
    }
  }
}

/** Reads the rules of a family when they are first needed. */
function readFirewallOnce(saved: SavedRules): AddressLookup {
  const addresses: Record<string, Promise<Set<string>>> = {};
  return (family, kind) => {
    const rules = (saved[family] ??= saveRules(family));
    return (addresses[`${family} ${kind}`] ??= rules.then((text) => addressesWithRules(text, kind)));
  };
}

async function missingRules(
  attachment: Attachment,
  result: AttachmentResult,
  lookUp: AddressLookup,
): Promise<RuleKind[]> {
  const missing = new Set<RuleKind>();
  for (const [kind, addresses] of Object.entries(neededRules(attachment, result)) as [RuleKind, string[]][])
    for (const address of addresses) if (!(await lookUp(familyOf(address), kind)).has(address)) missing.add(kind);
  return [...missing];
}
