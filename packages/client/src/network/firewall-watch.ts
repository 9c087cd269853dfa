import { existsSync } from "node:fs";
import { rm, writeFile } from "node:fs/promises";

import { BACKGROUND, type Clock, errorMessage, inBackground, type Logger, sleep, type Timer } from "@steppe/shared";

import {
  addressesOf,
  type Attachment,
  type AttachmentResult,
  type NetworkList,
  type RecordedNetwork,
} from "./attachment.js";
import type { NetworkPlugins } from "./cni.js";
import { FirewallReloads } from "./firewall-reloads.js";
import { addressesWithRules, neededRules, type RuleKind } from "./firewall-rules.js";
import { changeRules, FAMILIES, type Family, familyOf, saveRules } from "./iptables.js";
import { deleteMisdirectedFlows } from "./misdirected-flows.js";
import { OperatorRules, type OperatorRulesStorage } from "./operator-rules.js";
import { readUdpFlowsOnce, type UdpFlowLookup } from "./port-rules.js";
import type { RuleCopy } from "./rule-copies.js";
import { deletionsOfStalePorts } from "./stale-port-rules.js";
import { adjustTcpTracking } from "./tcp-tracking.js";

export const FIREWALL_CHECK_INTERVAL_MS = 10_000;
const CHECK_GAP_MS = 1000;
const RELOAD_POLL_MS = 100;
/** One in so many checks reads a family in which no allocation has an address. */
const CHECKS_PER_FULL_CHECK = 6;

interface FirewallWatchOptions {
  readonly plugins: NetworkPlugins;
  readonly lists: readonly NetworkList[];
  /** The networks of this node, by allocation. */
  readonly networks: () => Iterable<readonly [string, RecordedNetwork]>;
  /** An empty file that exists from the start of a repair until the stale UDP flows are deleted. */
  readonly repairMarker: string;
  readonly operatorRules: OperatorRulesStorage;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Damage {
  readonly allocation: string;
  readonly record: RecordedNetwork;
  readonly attachment: Attachment;
  readonly result: AttachmentResult;
  readonly missing: readonly RuleKind[];
}

/** The output of `iptables-save`, for the families that one check has read. */
type SavedRules = Partial<Record<Family, Promise<string> | undefined>>;
type StaleFlowCause = "start" | "repair";
type AddressLookup = (family: Family, kind: RuleKind) => Promise<ReadonlySet<string>>;

/**
 * Compares the node's firewall with what its allocations need, and adds the rules that are missing. A reload of the
 * firewall removes them, and allocations that an earlier release started lack the rule for published ports.
 */
export class FirewallWatch {
  readonly #options: FirewallWatchOptions;
  readonly #reloads: FirewallReloads;
  readonly #operatorRules: OperatorRules;
  /** A record that changes is replaced, and so loses its copy. */
  readonly #copies = new WeakMap<RecordedNetwork, RuleCopy>();
  /** The allocations that may have UDP flows from a time without rules. An earlier agent can have left any. */
  #withStaleFlows: Map<string, StaleFlowCause> | undefined;
  #timer: Timer | undefined;
  #running: Promise<void> | undefined;
  #isStopped = false;
  /** The firewall was reloaded after the running check had read it. Another check follows. */
  #isOutdated = false;
  #lastFailure = "";
  #checkCount = 0;
  #checkedAtMs = 0;

  constructor(options: FirewallWatchOptions) {
    this.#options = options;
    this.#operatorRules = new OperatorRules(options.operatorRules, options.clock, options.logger);
    const onChange = (): void => {
      this.#isOutdated = true;
      inBackground(this.idle().then(() => this.check()));
    };
    this.#reloads = new FirewallReloads(options.clock, onChange, () => this.#operatorRules.forget());
    // A new allocation's rules would disturb the operator's script as a repair does, and open the others' ports too.
    options.plugins.awaitFirewall = () => this.prepareChange();
  }

  /**
   * Resolves when rules that open ports may be added: a reload has ended, and the operator's rules are in force.
   * With `isExempt`, a caller whose own rules are unharmed goes on at once.
   */
  async prepareChange(isExempt = (): Promise<boolean> => Promise.resolve(false)): Promise<void> {
    while (((await this.#operatorRules.exist()) || this.isReloading) && !(await isExempt())) {
      if (!this.isReloading || this.#isStopped) return await this.#operatorRules.protect();
      await sleep(this.#options.clock, RELOAD_POLL_MS);
    }
  }

  /** If so, repairs must wait. */
  get isReloading(): boolean {
    return this.#reloads.isReloading;
  }

  start(): void {
    this.#timer = this.#options.clock.every(FIREWALL_CHECK_INTERVAL_MS, () => this.check(), BACKGROUND);
    this.check();
  }

  check(): void {
    if (this.#isStopped) return;
    inBackground((this.#running ??= this.#check().finally(() => (this.#running = undefined))));
  }

  /** For hints from callers, who must not be able to keep the agent busy. */
  checkUnlessRecent(): void {
    if (this.#timer && this.#options.clock.monotonicMs() >= this.#checkedAtMs + CHECK_GAP_MS) this.check();
  }

  /** Resolves when the running check has ended. */
  async idle(): Promise<void> {
    await this.#running;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer?.clear();
    await this.idle();
    await this.#reloads.stop();
  }

  async #check(): Promise<void> {
    const { networks, repairMarker, logger } = this.#options;
    const records = new Map(networks());
    const isFirst = !this.#withStaleFlows;
    const cause = isFirst && existsSync(repairMarker) ? "repair" : "start";
    this.#withStaleFlows ??= new Map([...records.keys()].map((allocation) => [allocation, cause]));
    adjustTcpTracking([...records.values()]);
    if (records.size > 0) this.#reloads.start();
    else await this.#reloads.stop();
    this.#isOutdated = false;
    const saved: SavedRules = {};
    const failures: unknown[] = [];
    const deleted = await this.#deleteStaleRules(records, saved, failures);
    const damaged = await this.#findDamaged(records, saved, failures);
    await this.#syncOperatorRules(saved);
    // A full disk must not prevent the repair.
    if (damaged.length > 0) await writeFile(repairMarker, "").catch(() => undefined);
    await this.#repair(damaged, failures);
    await deleteMisdirectedFlows(deleted, [...new Map(networks()).values()]).catch((error: unknown) =>
      logger.warn("cannot end the connections of outdated port rules: install conntrack", {
        reason: errorMessage(error),
      }),
    );
    // The next reload needs copies of the repaired rules.
    if (damaged.length > 0 && this.#mayRepair) {
      const repaired: SavedRules = {};
      await this.#findDamaged(records, repaired, failures);
      await this.#syncOperatorRules(repaired);
    }
    await this.#deleteStaleFlows(this.#withStaleFlows).catch((error: unknown) => failures.push(error));
    const [failure = ""] = failures.map(errorMessage);
    // A lasting failure is logged once.
    if (failure !== "" && failure !== this.#lastFailure)
      logger.warn("cannot restore the firewall rules of allocations, and keeps trying", { reason: failure });
    this.#lastFailure = failure;
    this.#checkedAtMs = this.#options.clock.monotonicMs();
  }

  async #syncOperatorRules(saved: SavedRules): Promise<void> {
    for (const family of FAMILIES) {
      const rules = await saved[family]?.catch(() => undefined);
      if (rules !== undefined && this.#mayRepair) await this.#operatorRules.sync(family, rules);
    }
  }

  /** Also keeps a copy of the rules of the others. */
  async #findDamaged(
    records: Iterable<readonly [string, RecordedNetwork]>,
    saved: SavedRules,
    failures: unknown[],
  ): Promise<Damage[]> {
    const lookUp = readFirewallOnce(saved);
    const damaged: Damage[] = [];
    for (const [allocation, record] of records) {
      const { attachment, result, status } = record;
      if (!attachment || !result || !status) continue;
      try {
        const missing = await missingRules(attachment, result, lookUp);
        if (missing.length > 0) damaged.push({ allocation, record, attachment, result, missing });
        else if (failures.length === 0) this.#copies.set(record, await copyOf(attachment, result, saved));
      } catch (error) {
        failures.push(error);
      }
    }
    return damaged;
  }

  async #repair(damaged: readonly Damage[], failures: unknown[]): Promise<void> {
    const { plugins, networks, logger } = this.#options;
    const remaining: Damage[] = [];
    for (const [first, ...others] of Map.groupBy(damaged, sharedChainsKey).values()) {
      remaining.push(...others);
      if (!first || !(await this.#runPlugins(first, failures))) continue;
      const current = new Map(networks());
      const copies = others.flatMap(
        ({ allocation, record }) => (current.get(allocation) === record && this.#copies.get(record)) || [],
      );
      if (copies.length === 0 || !this.#mayRepair) continue;
      for (const { allocation } of others) this.#withStaleFlows?.set(allocation, "repair");
      await plugins.restoreCopies(copies).then(
        () => logger.info("added missing firewall rules from a copy", { allocations: copies.length }),
        (error: unknown) => failures.push(error),
      );
    }
    const uncopied = remaining.filter(({ record }) => !this.#copies.has(record));
    const toVerify = remaining.flatMap(({ allocation, record }) =>
      this.#copies.has(record) ? [[allocation, record] as const] : [],
    );
    for (const damage of [...uncopied, ...(await this.#findDamaged(toVerify, {}, failures))])
      await this.#runPlugins(damage, failures);
  }

  async #deleteStaleFlows(allocations: Map<string, StaleFlowCause>): Promise<void> {
    const { plugins, networks, repairMarker } = this.#options;
    const [records, lookUp] = [new Map(networks()), readUdpFlowsOnce()];
    // Deleting all flows of a port disturbs the healthy ones, so after a start it needs evidence.
    const lookUpKnown: UdpFlowLookup = async (family) => (await lookUp(family)) ?? new Map();
    for (const [allocation, cause] of allocations) {
      if (!this.#mayRepair) return;
      const { attachment, result, status } = records.get(allocation) ?? {};
      if (attachment && result && status)
        await plugins.deleteStaleFlows(attachment, result, "portmap", cause === "start" ? lookUpKnown : lookUp);
      allocations.delete(allocation);
    }
    if (existsSync(repairMarker)) await rm(repairMarker, { force: true });
  }

  get #mayRepair(): boolean {
    return !this.#isStopped && !this.#isOutdated && !this.isReloading;
  }

  /** Returns whether they have restored the rules. */
  async #runPlugins(
    { allocation, record, attachment, result, missing }: Damage,
    failures: unknown[],
  ): Promise<boolean> {
    const { plugins, logger } = this.#options;
    if (!this.#mayRepair) return false;
    // If a reload interrupts the plugins, only they can complete their rules.
    this.#copies.delete(record);
    try {
      if (!(await plugins.restoreRules(attachment, result, missing))) return false;
      logger.info("added an allocation's missing firewall rules", { allocation, rules: missing.join(",") });
      return true;
    } catch (error) {
      failures.push(error);
      return false;
    }
  }

  /** Returns the commands that have deleted them. */
  async #deleteStaleRules(
    records: ReadonlyMap<string, RecordedNetwork>,
    saved: SavedRules,
    failures: unknown[],
  ): Promise<string[]> {
    const deleted: string[][] = [];
    const { networks, lists, logger } = this.#options;
    const isFull = this.#checkCount++ % CHECKS_PER_FULL_CHECK === 0 && lists.length > 0;
    const used = [...records.values()].flatMap(({ result }) => addressesOf(result ?? {}).map(familyOf));
    for (const family of FAMILIES.filter((one) => isFull || used.includes(one))) {
      // `missingRules` reports this failure if an allocation needs the family.
      const rules = await (saved[family] = saveRules(family)).catch(() => "");
      try {
        const deletions = await deletionsOfStalePorts(rules, { records: new Map(networks()), lists });
        if (deletions.length === 0) continue;
        await changeRules(family, { nat: deletions });
        saved[family] = undefined;
        logger.info("deleted outdated firewall rules of published ports", { family });
        deleted.push(deletions);
      } catch (error) {
        failures.push(error);
      }
    }
    return deleted.flat();
  }
}

/** It is equal for allocations that need the same shared chains. */
function sharedChainsKey({ attachment, result }: Damage): string {
  const { firewall, portmap } = neededRules(attachment, result);
  return JSON.stringify([attachment.list.name, firewall.map(familyOf), portmap.map(familyOf)]);
}

async function copyOf(attachment: Attachment, result: AttachmentResult, rules: SavedRules): Promise<RuleCopy> {
  const saved: RuleCopy["saved"] = {};
  for (const family of new Set(Object.values(neededRules(attachment, result)).flat().map(familyOf)))
    saved[family] = (await rules[family]) ?? "";
  return { attachment, result, saved };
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
