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
//
// On an overloaded machine, each step of Caddy or of the agent can take many seconds. So a rule is a lease, which the
// agent, or else its standby, renews until it has seen the last old listener close. A Caddy that hangs serves no call
// meanwhile, so no limit in time ends a rule that its next step needs.
import { type Clock, errorMessage, inBackground, type Logger, Mutex, pause } from "@steppe/shared";

import { FAMILIES, type Family, familyOf } from "../network/iptables.js";
import { syncChains } from "../network/owned-chains.js";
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
import { countWildcardListeners, haveEnded, listensOn, type OwnAddresses, proxyResponds } from "./proxy-listeners.js";

const POLL_MS = 100;
/** The time for a new connection's handshake and first request. */
const HANDSHAKE_MS = 1000;
/** How long a rule outlasts its last renewal, and so an agent that dies. */
const LEASE_MS = { hold: 8000, diversion: 23_000 };
const RENEWALS_PER_LEASE = 4;
/** Unless Caddy hangs, a longer hold would make callers time out, which is worse than what a reload loses. */
const HOLD_MAX_MS = 15_000;
/** The limits of the two waits in a hold. `totalMs` matters only while Caddy is slow or stalls. */
const HOLD_LIMITS = {
  handshakes: { respondingMs: HANDSHAKE_MS, totalMs: 4000 },
  // A Caddy that has responded for this long without a reload has refused the configuration, or has missed it.
  reload: { respondingMs: 8000, totalMs: HOLD_MAX_MS },
};
/** The next switch can begin after this. It is longer than it takes to write a missed configuration again. */
const BUSY_MAX_MS = 20_000;
/** The limit of the wait for a reload, in which no connection is held. */
const RELOAD_MAX_MS = 300_000;
/** How long a wait can go on beyond its limit while Caddy hangs, and then after Caddy has run again. */
const HANG_MS = { max: 3_600_000, after: 8000 };

interface Switch {
  /** The addresses of the configurations that are to end. An unfinished switch passes its own on to the next. */
  readonly from: OwnAddresses;
  /** False if one of them has no addresses of its own, and so ends without a delay. */
  readonly drains: boolean;
  readonly to: OwnAddresses;
  /** False for an exit, and if Caddy already has a configuration that it has yet to load. */
  readonly canWait: boolean;
  readonly signal: AbortSignal;
}

/** A late hold is for a proxy that exits without a successor. */
type Method = "diversion" | "hold" | "late hold" | "none" | "postponed";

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
  #renewAtMs = Infinity;
  #holdEndMs = 0;
  /** The last switch until it is complete, which can be after the end of `isBusy`. */
  #last: { readonly change: Switch; readonly stop: AbortController; readonly done: Promise<void> } | undefined;

  constructor(
    private readonly clock: Clock,
    private readonly logger: Pick<Logger, "warn">,
  ) {}

  get isBusy(): boolean {
    return this.#switchCount > 0;
  }

  /** In a reload, one proxy has two listeners on each port. */
  async mayHaveOneProxy(): Promise<boolean> {
    return this.isBusy || (await countWildcardListeners()) === 1 || this.isBusy;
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

  /**
   * In place of `prepare`, for a proxy whose rules another process has written. They stay as they are, because even a
   * moment without them can lose calls. Continues the switch if `from` still listens, and returns whether it does.
   */
  async resume(from: OwnAddresses, to: OwnAddresses): Promise<boolean> {
    await this.#firewall.run(async () => {
      if (this.#families.length > 0) return;
      this.#families = FAMILIES.filter((family) => to.some((address) => familyOf(address) === family));
      this.canDivert = this.#families.includes("iptables");
      await this.#checkFirewall();
    });
    if (!(await listensOn(from))) return false;
    // After a short stall, this process's own switch is still under way.
    if (!this.isBusy || this.#last?.change.to.join() !== to.join()) await this.begin(from, to);
    return true;
  }

  hasAddresses(addresses: OwnAddresses): boolean {
    return addresses.every((address) => this.#families.includes(familyOf(address)));
  }

  freeAddresses(used: readonly string[]): OwnAddresses {
    const pair = ADDRESS_PAIRS.find((each) => !each.some((address) => used.includes(address))) ?? [];
    return pair.filter((address) => this.#families.includes(familyOf(address)));
  }

  /**
   * Resolves with true when Caddy may be told to reload, and continues until `from` has ended. With false, the reload
   * would lose calls, and the caller must try again later. No connection waits for the caller's `preparation`, whose
   * failure is the caller's to handle.
   */
  begin(from: OwnAddresses, to: OwnAddresses, preparation?: Promise<void>): Promise<boolean> {
    return this.#begin({ from, to, canWait: true }, preparation);
  }

  /** Resolves when Caddy may be told to exit. */
  async beginExit(from: OwnAddresses, to: OwnAddresses): Promise<void> {
    await this.#begin({ from, to, canWait: false });
  }

  #begin(
    { from, to, canWait }: Pick<Switch, "from" | "to" | "canWait">,
    preparation?: Promise<void>,
  ): Promise<boolean> {
    this.#switchCount++;
    const prepared = preparation?.catch(() => undefined);
    return new Promise((onReady) => {
      const run = async (): Promise<void> => {
        await prepared;
        const last = await this.#stopLast();
        const unfinished = last && !(await haveEnded(last.from)) ? last : undefined;
        const stop = new AbortController();
        if (this.#closed.signal.aborted) stop.abort();
        const change = {
          from: [...new Set([...from, ...(unfinished?.from ?? [])])].filter((address) => !to.includes(address)),
          drains: from.length > 0 && unfinished?.drains !== false,
          to,
          canWait: canWait && !unfinished,
          signal: stop.signal,
        };
        const started = this.#start(change);
        const done = started.then((method) => this.#finish(change, method));
        this.#last = { change, stop, done };
        onReady((await started) !== "postponed");
        inBackground(done);
        await pause(this.clock, BUSY_MAX_MS, stop.signal, done);
        this.#switchCount--;
      };
      inBackground(this.#switches.run(run));
    });
  }

  /** For a node without a proxy. */
  async remove(): Promise<void> {
    await this.#stopLast();
    await this.#firewall.run(async () => {
      this.#families = [];
      this.#direction = {};
      // Each of these fails on a node that could not create it.
      await Promise.allSettled(FAMILIES.map((family) => syncChains(CHAIN_PREFIX, {}, family)));
      await removeAddresses().catch(() => undefined);
    });
  }

  /** Leaves the rules as they are, for a switch that is under way. */
  async close(): Promise<void> {
    this.#closed.abort();
    await Promise.all([this.#stopLast(), this.idle()]);
  }

  /** Returns that switch. Its rule stays until the next one is written. */
  async #stopLast(): Promise<Switch | undefined> {
    const last = this.#last;
    this.#last = undefined;
    last?.stop.abort();
    await last?.done;
    return last?.change;
  }

  /** The steps before Caddy is told. */
  async #start(change: Switch): Promise<Method> {
    const { to, drains } = change;
    if (to.length === 0) {
      await this.#direct(change, undefined);
      return drains ? "late hold" : "none";
    }
    // The operator may have added a rule while this switch was waiting for the one before it.
    if (drains && (await this.#checkFirewall())) {
      await this.#direct(change, "diversion");
      return "diversion";
    }
    // A hold that began only after the new listeners have opened would depend on the agent's speed.
    const leaseEndMs = this.clock.monotonicMs() + LEASE_MS.hold;
    await this.#hold(change);
    if (drains) return "hold";
    // This configuration ends without a delay, so Caddy must first have served the connections from before the hold.
    const responds = proxyResponds(change.signal, HOLD_LIMITS.handshakes.totalMs);
    await this.#whileHolding(change, "handshakes");
    if (!change.canWait || ((await responds) && this.clock.monotonicMs() < leaseEndMs)) return "hold";
    if (!change.signal.aborted)
      this.logger.warn("https: the reload is postponed, because the proxy has not responded on 127.0.0.1:80 in time");
    return "postponed";
  }

  async #finish(change: Switch, method: Method): Promise<void> {
    const hasEnded = (): Promise<boolean> => isComplete(change);
    if (method === "diversion") await this.#divertThroughReload(change);
    if (method === "hold") await this.#holdThroughReload(change);
    if (method === "late hold") {
      // The next proxy's start adds to the wait, so that begins as late as possible.
      await this.#until(change, hasEnded, DRAIN_MS - HANDSHAKE_MS);
      await this.#holdThroughDrain(change);
    }
    await this.#direct(change, undefined);
    // Another proxy can get the same addresses, and the next switch must not wait for that one.
    if ((method === "postponed" || (await hasEnded())) && this.#last?.change === change) this.#last = undefined;
  }

  /** The operator may add a rule that forbids the diversion before Caddy has reloaded. */
  async #divertThroughReload(change: Switch): Promise<void> {
    await this.#awaitReload(change, async () => !this.#direction.to || (await isComplete(change)));
    if (!this.#direction.to && !(await isComplete(change))) await this.#holdThroughLateReload(change);
  }

  async #holdThroughReload(change: Switch): Promise<void> {
    await this.#whileReloading(change);
    if (change.signal.aborted || (await listensOn(change.to))) return;
    // Caddy may still reload, for example when the configuration is written again.
    await this.#direct(change, undefined);
    await this.#holdThroughLateReload(change);
  }

  async #holdThroughLateReload(change: Switch): Promise<void> {
    if (await this.#awaitReload(change, () => listensOn(change.to))) await this.#holdThroughDrain(change);
  }

  async #holdThroughDrain(change: Switch): Promise<void> {
    await this.#hold(change);
    await this.#whileReloading(change);
  }

  /**
   * If Caddy's next step can be to close the old listeners, the hold outlasts a hang. Connections would otherwise wait
   * in the queues of those listeners, and be reset.
   */
  async #whileReloading(change: Switch): Promise<void> {
    const noteDrain = async (): Promise<void> => {
      if (!change.drains || (await listensOn(change.to))) this.#holdEndMs = Infinity;
    };
    const isOver = await this.#whileHolding(change, "reload", noteDrain);
    if (!isOver && this.#holdEndMs === Infinity) await this.#throughHang(change, () => isComplete(change));
  }

  /** Returns false if `totalMs` has ended the wait. Caddy can stall, so its responses measure its progress. */
  #whileHolding(change: Switch, wait: keyof typeof HOLD_LIMITS, onPoll?: () => Promise<void>): Promise<boolean> {
    const { respondingMs, totalMs } = HOLD_LIMITS[wait];
    let respondedMs = 0;
    const isOver = async (): Promise<boolean> => {
      if (respondedMs >= respondingMs || (await isComplete(change))) return true;
      await onPoll?.();
      if (await proxyResponds(change.signal)) respondedMs += POLL_MS;
      return false;
    };
    return this.#until(change, isOver, Math.min(totalMs, this.#holdEndMs - this.clock.monotonicMs()));
  }

  async #awaitReload(change: Switch, condition: () => Promise<boolean>): Promise<boolean> {
    return (await this.#until(change, condition, RELOAD_MAX_MS)) || (await this.#throughHang(change, condition));
  }

  /** Any end of one request shows that Caddy runs again or has exited, also if it is too slow for the usual probe. */
  async #throughHang(change: Switch, condition: () => Promise<boolean>): Promise<boolean> {
    if (change.signal.aborted) return false;
    const ended = new AbortController();
    let hangs = true;
    const probe = proxyResponds(ended.signal, HANG_MS.max).then(() => (hangs = false));
    await this.#until(change, async () => !hangs || (await condition()), HANG_MS.max);
    ended.abort();
    await probe;
    return await this.#until(change, condition, HANG_MS.after);
  }

  #hold(change: Switch): Promise<void> {
    this.#holdEndMs = this.clock.monotonicMs() + HOLD_MAX_MS;
    return this.#direct(change, "hold");
  }

  /** Renews the lease meanwhile. */
  async #until(change: Switch, condition: () => Promise<boolean>, limitMs: number): Promise<boolean> {
    const endMs = this.clock.monotonicMs() + limitMs;
    while (this.clock.monotonicMs() < endMs && !change.signal.aborted) {
      if (this.clock.monotonicMs() >= this.#renewAtMs) await this.#renew(change);
      if (await condition()) return true;
      await pause(this.clock, POLL_MS, change.signal);
    }
    return false;
  }

  async #renew(change: Switch): Promise<void> {
    if (!this.#direction.to) return this.#direct(change, "hold");
    await this.#direct(change, (await this.#checkFirewall()) ? "diversion" : undefined);
  }

  /** Returns whether a diversion is still allowed. */
  async #checkFirewall(): Promise<boolean> {
    this.canDivert &&= !(await filtersByDestination(this.#families).catch(() => true));
    return this.canDivert;
  }

  #direct({ to, signal }: Switch, rule: keyof typeof LEASE_MS | undefined): Promise<void> {
    return this.#firewall.run(async () => {
      if (signal.aborted) return;
      const holdMs = Math.min(LEASE_MS.hold, this.#holdEndMs - this.clock.monotonicMs());
      const directions = {
        hold: { untilMs: this.clock.nowMs() + holdMs },
        diversion: { to, untilMs: this.clock.nowMs() + LEASE_MS.diversion },
      };
      const direction = rule ? directions[rule] : {};
      this.#direction = direction;
      this.#renewAtMs = rule ? this.clock.monotonicMs() + LEASE_MS[rule] / RENEWALS_PER_LEASE : Infinity;
      const write = (family: Family): Promise<unknown> =>
        syncChains(CHAIN_PREFIX, portRules(family, direction), family).catch((error: unknown) => this.#warn(error));
      await Promise.all(this.#families.map(write));
    });
  }

  #warn(error: unknown): void {
    const message = "https: a reload of the proxy can lose calls. The agent needs root, iproute2 and iptables";
    this.logger.warn(message, { error: errorMessage(error) });
  }
}

const isComplete = async ({ from, to }: Switch): Promise<boolean> =>
  (to.length === 0 || (await listensOn(to))) && (await haveEnded(from));
