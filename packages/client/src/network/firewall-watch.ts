import { BACKGROUND, type Clock, errorMessage, inBackground, type Logger, type Timer } from "@steppe/shared";

import type { Attachment, AttachmentResult } from "./attachment.js";
import type { NetworkPlugins } from "./cni.js";
import { addressesWithRules, neededRules, type RuleKind } from "./firewall-rules.js";
import { type Family, familyOf, saveRules } from "./iptables.js";

export const FIREWALL_CHECK_INTERVAL_MS = 10_000;

/** The record of an allocation's network. It has a status once the setup is complete. */
interface RecordedNetwork {
  readonly attachment: Attachment | null;
  readonly result: AttachmentResult | null;
  readonly status: object | null;
}

interface FirewallWatchOptions {
  readonly plugins: NetworkPlugins;
  /** The networks of this node, by allocation. */
  readonly networks: () => Iterable<readonly [string, RecordedNetwork]>;
  readonly clock: Clock;
  readonly logger: Logger;
}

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

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer?.clear();
    await this.#running;
  }

  async #check(): Promise<void> {
    const { plugins, networks, logger } = this.#options;
    const lookUp = readFirewallOnce();
    let failure = "";
    for (const [allocation, { attachment, result, status }] of [...networks()]) {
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
  }
}

/** Reads the rules of a family when they are first needed, so a node without such networks runs no program. */
function readFirewallOnce(): AddressLookup {
  const saved: Partial<Record<Family, Promise<string>>> = {};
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
