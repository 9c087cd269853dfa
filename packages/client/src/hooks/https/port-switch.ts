// When Caddy reloads or exits, Go's `Server.Shutdown` closes the idle connections, and drops each request that it reads
// from then on, also the first of a new connection. The kernel resets those that wait in the closed listener's queue.
// So a configuration must get no new connections for a while before it ends:
//
// 1. Each configuration listens on all addresses, and also on a pair of its own.
// 2. The firewall diverts new connections to the next configuration's pair. Until that one listens there, the present
//    one still gets them. So the rule needs no timing, and does no harm if the agent dies.
// 3. Caddy keeps a configuration whose address goes away for `DRAIN_MS`, in which its responses end their connections.
//
// Where connections cannot be diverted, they wait until the configuration has ended.
import { readListeners } from "@steppe/linux";
import { type Clock, errorMessage, inBackground, type Logger, Mutex, pause } from "@steppe/shared";

import { FAMILIES, type Family, familyOf } from "../../network/iptables.js";
import { syncChains } from "../../network/owned-chains.js";
import { DRAIN_MS } from "./caddy-configuration.js";
import {
  addAddresses,
  ADDRESS_PAIRS,
  CHAIN_PREFIX,
  type Direction,
  filtersByDestination,
  portRules,
  removeAddresses,
} from "./port-rules.js";

const ALL_ADDRESSES = ["::", "0.0.0.0"];
const POLL_MS = 100;
/** The time for a new connection's handshake and first request. */
const HANDSHAKE_MS = 1000;
const HOLD_MAX_MS = 8000;
/** Longer than it takes to write a configuration again that Caddy has missed. */
const SWITCH_MAX_MS = 20_000;

/** A configuration's own addresses. It has none if 0.2.0 has written it, or if the node cannot change its firewall. */
export type OwnAddresses = readonly string[];

/** Moves a node's new connections from one configuration of Caddy to the next, in one proxy or between two. */
export class PortSwitch {
  /** As of the last `prepare`. Without it, a switch delays or loses calls. */
  canDivert = false;
  readonly #firewall = new Mutex();
  readonly #switches = new Mutex();
  readonly #closed = new AbortController();
  #switchCount = 0;
  #families: readonly Family[] = [];
  #direction: Direction = {};

  constructor(
    private readonly clock: Clock,
    private readonly logger: Pick<Logger, "warn">,
  ) {}

  get isBusy(): boolean {
    return this.#switchCount > 0;
  }

  /** In a reload, one proxy has two listeners on each port. */
  async mayHaveOneProxy(): Promise<boolean> {
    return this.isBusy || (await countListeners(ALL_ADDRESSES)) === 1 || this.isBusy;
  }

  idle(): Promise<void> {
    return this.#switches.idle();
  }

  /** Creates or repairs the addresses and the rules. */
  prepare(): Promise<void> {
    return this.#firewall.run(async () => {
      const families: Family[] = [];
      for (const family of FAMILIES)
        try {
          await addAddresses(family);
          await syncChains(CHAIN_PREFIX, portRules(family, this.#direction), family);
          families.push(family);
        } catch (error) {
          // Many machines have no IPv6.
          if (family === "iptables") this.#warn(error);
        }
      this.#families = families;
      this.canDivert = families.includes("iptables") && !(await filtersByDestination(families).catch(() => true));
    });
  }

  hasAddresses(addresses: OwnAddresses): boolean {
    return addresses.every((address) => this.#families.includes(familyOf(address)));
  }

  freeAddresses(used: readonly string[]): OwnAddresses {
    const pair = ADDRESS_PAIRS.find((each) => !each.some((address) => used.includes(address))) ?? [];
    return pair.filter((address) => this.#families.includes(familyOf(address)));
  }

  /** Resolves when Caddy may be told to reload or to exit, and continues until `from` has ended. */
  begin(from: OwnAddresses, to: OwnAddresses): Promise<void> {
    this.#switchCount++;
    return new Promise((onReady) => {
      const run = async (): Promise<void> => {
        await (from.length > 0 ? this.#drain(from, to, onReady) : this.#switchAtOnce(to, onReady));
        await this.#direct({});
        this.#switchCount--;
      };
      inBackground(this.#switches.run(run));
    });
  }

  /** For a node without a proxy. */
  remove(): Promise<void> {
    return this.#firewall.run(async () => {
      this.#families = [];
      // Each of these fails on a node that could not create it.
      await Promise.allSettled(FAMILIES.map((family) => syncChains(CHAIN_PREFIX, {}, family)));
      await removeAddresses().catch(() => undefined);
    });
  }

  /** Leaves the rules as they are, for a switch that is under way. */
  close(): Promise<void> {
    this.#closed.abort();
    return this.idle();
  }

  async #drain(from: OwnAddresses, to: OwnAddresses, onReady: () => void): Promise<void> {
    const hasEnded = async (): Promise<boolean> => !(await listensOn(from));
    // The operator may have added a rule while this switch was waiting for the one before it.
    this.canDivert &&= !(await filtersByDestination(this.#families).catch(() => true));
    const diverts = this.canDivert && to.length > 0;
    if (diverts) await this.#direct({ to, untilMs: this.clock.nowMs() + SWITCH_MAX_MS + DRAIN_MS });
    onReady();
    if (to.length > 0) await this.#until(() => listensOn(to));
    // The next proxy's start adds to the wait, so that begins as late as possible.
    else await this.#until(hasEnded, DRAIN_MS - HANDSHAKE_MS);
    if (!diverts) await this.#hold();
    await this.#until(hasEnded);
  }

  /** A configuration without addresses of its own ends without a delay. */
  async #switchAtOnce(to: OwnAddresses, onReady: () => void): Promise<void> {
    if (to.length === 0) return onReady();
    await this.#hold();
    await pause(this.clock, HANDSHAKE_MS, this.#closed.signal);
    onReady();
    await this.#until(() => listensOn(to));
    // On a busy machine, the old listeners can close much later than the new ones open.
    await this.#until(async () => (await countListeners(ALL_ADDRESSES)) <= 1, HOLD_MAX_MS);
    await pause(this.clock, POLL_MS, this.#closed.signal);
  }

  #hold(): Promise<void> {
    return this.#direct({ untilMs: this.clock.nowMs() + HOLD_MAX_MS });
  }

  #direct(direction: Direction): Promise<void> {
    return this.#firewall.run(async () => {
      if (this.#closed.signal.aborted) return;
      this.#direction = direction;
      const write = (family: Family): Promise<unknown> =>
        syncChains(CHAIN_PREFIX, portRules(family, direction), family).catch((error: unknown) => this.#warn(error));
      await Promise.all(this.#families.map(write));
    });
  }

  async #until(condition: () => Promise<boolean>, limitMs = SWITCH_MAX_MS): Promise<boolean> {
    const endMs = this.clock.monotonicMs() + limitMs;
    while (this.clock.monotonicMs() < endMs && !this.#closed.signal.aborted) {
      if (await condition()) return true;
      await pause(this.clock, POLL_MS, this.#closed.signal);
    }
    return false;
  }

  #warn(error: unknown): void {
    const message = "https: a reload of the proxy can lose calls. The agent needs root, iproute2 and iptables";
    this.logger.warn(message, { error: errorMessage(error) });
  }
}

/** The lower number of listeners of the two ports, on any of these addresses. */
async function countListeners(addresses: readonly string[]): Promise<number> {
  const all = await readListeners().catch(() => []);
  const found = all.filter(({ protocol, address }) => protocol === "tcp" && addresses.includes(address));
  return Math.min(...[80, 443].map((port) => found.filter((each) => each.port === port).length));
}

export const listensOn = async (addresses: OwnAddresses): Promise<boolean> => (await countListeners(addresses)) > 0;
