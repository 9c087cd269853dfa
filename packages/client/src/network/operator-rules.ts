// The operator closes published ports with rules in chains such as DOCKER-USER. A flush deletes those together with the
// agent's, and the agent cannot know when the operator's script or playbook has finished. So before it publishes the
// ports again, it puts a copy of the earlier rules behind those that have returned.
//
// The rejected design is to wait for the operator's rules, which takes the site down if they were deleted on purpose.
import { type Clock, errorMessage, type Logger, Mutex } from "@steppe/shared";

import { changeRules, FAMILIES, type Family, rulesByChain, saveRules, tableOf } from "./iptables.js";
import { type Chains, syncChains } from "./owned-chains.js";

export const COPY_PREFIX = "STEPPE-OLD-";
const COPY_LIFETIME_MS = 5 * 60_000;
const AGENT_CHAINS = ["CNI-FORWARD", "STEPPE-NET-FORWARD"];
const RETURN = "-j RETURN";
/** The groups are `-j` or `-g`, and the target if it has no options, as a chain. */
const TARGET = /(?<=^| )(-[jg]) (\S+)$/;
const SET_MATCH = / ?-m set (! )?--match-set \S+ \S+/g;

type Table = ReadonlyMap<string, readonly string[]>;

interface Snapshot {
  /** The operator's chains to which the agent's rules jump. */
  readonly entries: readonly string[];
  /** Their rules, and those of the chains that they lead to. */
  readonly rules: Table;
  /** Set while the copy is in force. */
  copyUntilMs?: number;
}

type StoredSnapshots = readonly [Family, Snapshot["entries"], [chain: string, rules: readonly string[]][]][];

export interface OperatorRulesStorage {
  readonly read: () => Promise<StoredSnapshots | undefined>;
  readonly write: (rows: StoredSnapshots) => Promise<void>;
}

/** Remembers the operator's rules, and keeps them in force for a while after a flush. */
export class OperatorRules {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #mutex = new Mutex();
  readonly #snapshots = new Map<Family, Snapshot>();
  readonly #storage: OperatorRulesStorage;
  readonly #loaded: Promise<void>;
  readonly #lastFailures = new Map<Family, string>();
  #stored: string | undefined;

  /** The snapshots are stored, because a script or playbook may also restart the agent. */
  constructor(storage: OperatorRulesStorage, clock: Clock, logger: Logger) {
    this.#storage = storage;
    this.#clock = clock;
    this.#logger = logger;
    this.#loaded = this.#load();
  }

  async #load(): Promise<void> {
    try {
      const rows = (await this.#storage.read()) ?? [];
      for (const [family, entries, rules] of rows) this.#snapshots.set(family, { entries, rules: new Map(rules) });
      this.#stored = JSON.stringify(rows);
    } catch (error) {
      // The next check replaces the damaged file.
      this.#logger.warn("cannot read your earlier firewall rules", { reason: errorMessage(error) });
    }
  }

  async exist(): Promise<boolean> {
    await this.#loaded;
    return this.#snapshots.size > 0;
  }

  /** Call this when the operator has loaded a complete set of rules. */
  forget(): void {
    this.#snapshots.clear();
  }

  /** Call this before any rule that opens a port. Never rejects. */
  async protect(): Promise<void> {
    await this.#loaded;
    for (const family of FAMILIES) if (this.#snapshots.has(family)) await this.sync(family);
  }

  /** Takes a snapshot, or writes or removes the copy. `saved` is a recent output of `saveRules`. Never rejects. */
  async sync(family: Family, saved?: string): Promise<void> {
    await this.#loaded;
    const reason = await this.#mutex.run(() => this.#sync(family, saved)).then(() => "", errorMessage);
    // A lasting failure is logged once.
    if (reason !== "" && reason !== this.#lastFailures.get(family))
      this.#logger.warn("cannot keep your earlier firewall rules in force", { family, reason });
    this.#lastFailures.set(family, reason);
  }

  async #sync(family: Family, saved: string | undefined): Promise<void> {
    const nowMs = this.#clock.monotonicMs();
    const isCopied = this.#snapshots.get(family)?.copyUntilMs !== undefined;
    const table = rulesByChain(tableOf((!isCopied && saved) || (await saveRules(family)), "filter"));
    const earlier = this.#snapshots.get(family);
    if (earlier && needsCopy(earlier, table, nowMs)) {
      if (!isCopied)
        this.#logger.warn(
          `a reload has removed rules of yours from the firewall, so a copy stays in force for five minutes. To end that sooner, delete the jump to ${COPY_PREFIX}*`,
          { family, chains: earlier.entries.join(",") },
        );
      earlier.copyUntilMs ??= nowMs + COPY_LIFETIME_MS;
      return await writeCopy(family, earlier, table);
    }
    const snapshot = snapshotOf(table);
    if (snapshot.entries.length > 0) this.#snapshots.set(family, snapshot);
    else this.#snapshots.delete(family);
    const hasCopy = [...table.keys()].some((chain) => chain.startsWith(COPY_PREFIX));
    if (hasCopy) await syncChains(COPY_PREFIX, {}, family);
    await this.#store();
  }

  async #store(): Promise<void> {
    const rows: StoredSnapshots = [...this.#snapshots].map(([family, one]) => [family, one.entries, [...one.rules]]);
    const text = JSON.stringify(rows);
    if (text === this.#stored) return;
    // With a full disk the snapshots still work in memory, and the next check tries again.
    await this.#storage.write(rows).then(
      () => (this.#stored = text),
      () => undefined,
    );
  }
}

const targetOf = (rule: string): string => TARGET.exec(rule)?.[2] ?? "";
const isJumpToCopy = (rule: string): boolean => targetOf(rule).startsWith(COPY_PREFIX);

/** The chains of others that forwarded packets reach through the agent's. After a flush there are none. */
function entriesOf(table: Table): string[] {
  const targetsIn = (chain: string): string[] => (table.get(chain) ?? []).map(targetOf);
  const reached = targetsIn("FORWARD").filter((chain) => AGENT_CHAINS.includes(chain));
  return [...new Set(reached.flatMap(targetsIn))].filter((chain) => table.has(chain) && !chain.startsWith("STEPPE-"));
}

function snapshotOf(table: Table): Snapshot {
  const ownRules = (chain: string): string[] => (table.get(chain) ?? []).filter((rule) => !isJumpToCopy(rule));
  const entries = entriesOf(table).filter((chain) => ownRules(chain).some((rule) => rule !== RETURN));
  const rules = new Map(entries.map((chain) => [chain, ownRules(chain)]));
  // The loop also visits the chains that it adds.
  for (const own of rules.values())
    for (const chain of own.map(targetOf)) if (table.has(chain) && !rules.has(chain)) rules.set(chain, ownRules(chain));
  return { entries, rules };
}

function needsCopy({ entries, rules, copyUntilMs = Infinity }: Snapshot, table: Table, nowMs: number): boolean {
  const isMissingAny = [...rules].some(([chain, earlier]) => {
    const present = new Set(table.get(chain));
    return earlier.some((rule) => rule !== RETURN && !present.has(rule));
  });
  if (!isMissingAny || nowMs >= copyUntilMs) return false;
  // Without a flush, the operator has deleted a rule, or the jump to the copy, on purpose.
  return entriesOf(table).length === 0 || entries.some((chain) => table.get(chain)?.some(isJumpToCopy));
}

async function writeCopy(family: Family, { entries, rules }: Snapshot, table: Table): Promise<void> {
  const names = new Map([...rules.keys()].map((chain, at) => [chain, `${COPY_PREFIX}${at + 1}`]));
  const renamed = (rule: string): string =>
    rule.replace(TARGET, (_, option: string, target: string) => `${option} ${names.get(target) ?? target}`);
  const write = (convert: (rule: string) => string | string[]): Promise<boolean> => {
    const copies = [...names].map(([chain, name]) => [name, (rules.get(chain) ?? []).map(renamed).flatMap(convert)]);
    const chains = Object.fromEntries(copies) as Chains;
    return syncChains(COPY_PREFIX, { filter: { chains, jumps: {}, shared: entries } }, family);
  };
  // The script may have destroyed a set of addresses too.
  await write((rule) => rule).catch(() => write(withEmptySets));
  const moves = entries.flatMap((chain) => placeJump(chain, `-j ${names.get(chain)}`, table.get(chain) ?? []));
  if (moves.length > 0) await changeRules(family, { filter: moves });
}

/** What the rule does if all its sets are empty. */
export function withEmptySets(rule: string): string[] {
  const needsMember = [...rule.matchAll(SET_MATCH)].some(([, negation]) => !negation);
  return needsMember ? [] : [rule.replace(SET_MATCH, "").trim()];
}

/** The commands that make the jump the last rule that is reached, so that the operator's new rules take precedence. */
function placeJump(chain: string, jump: string, rules: readonly string[]): string[] {
  const others = rules.filter((rule) => rule !== jump);
  const at = others.includes(RETURN) ? others.indexOf(RETURN) : others.length;
  if (rules[at] === jump) return [];
  return [...(rules.includes(jump) ? [`-D ${chain} ${jump}`] : []), `-I ${chain} ${at + 1} ${jump}`];
}
