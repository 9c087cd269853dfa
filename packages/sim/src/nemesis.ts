import type { Random } from "@steppe/shared";

import { exponential } from "./faults.js";
import type { Operator } from "./operator.js";
import type { OptionName } from "./options.js";
import type { SimulatedServer, Environment } from "./server.js";

const DAY_MS = 24 * 3600 * 1000;
const PARTITION_MS = 5000;
const DOWN_MS = 3000;
/** One isolation in this many can outlast the request timeouts. */
const LONG_ONE_IN = 4;
const LONG_MS = 15_000;
const ALL_CONNECTED_MS = 200;
const ONE_FOLLOWER_MS = 300;
const SUCCESSOR_MS = 2000;
const JOIN_MS = 30;

type Action = (nemesis: Nemesis, random: Random) => void;

/** The faults that happen at random times, each with the option that sets its rate. */
const ACTIONS: readonly { readonly rate: OptionName; readonly act: Action }[] = [
  { rate: "partitionRate", act: (nemesis, random) => nemesis.partition(random) },
  { rate: "oneWayRate", act: (nemesis, random) => nemesis.oneWay(random) },
  { rate: "isolationRate", act: (nemesis, random) => nemesis.isolate(random) },
  { rate: "falseRefusalRate", act: (nemesis, random) => nemesis.falseRefusal(random) },
  { rate: "killRate", act: (nemesis, random) => nemesis.crash(random, "killed") },
  { rate: "powerLossRate", act: (nemesis, random) => nemesis.crash(random, "powerLoss") },
  { rate: "blackoutRate", act: (nemesis, random) => nemesis.blackout(random) },
  { rate: "damageRate", act: (nemesis, random) => nemesis.damage(random) },
  { rate: "restartRate", act: (nemesis, random) => nemesis.restart(random) },
  { rate: "pauseRate", act: (nemesis, random) => nemesis.pause(random) },
  { rate: "diskStallRate", act: (nemesis, random) => nemesis.stall(random) },
  { rate: "wallJumpRate", act: (nemesis, random) => nemesis.wallJump(random) },
  { rate: "membershipRate", act: (nemesis) => nemesis.operator.change() },
  { rate: "transferRate", act: (nemesis) => nemesis.operator.transfer() },
];

/** Injects faults at random times. Each kind of fault has its own random generator, independent of the others. */
export class Nemesis {
  readonly operator: Operator;
  readonly #environment: Environment;
  #actions = 0;

  constructor(environment: Environment, operator: Operator) {
    this.#environment = environment;
    this.operator = operator;
  }

  start(): void {
    for (const { rate, act } of ACTIONS) {
      const perMinute = this.#environment.faults.options[rate];
      if (perMinute > 0) this.#repeat(this.#environment.world.randomFor(rate), 60_000 / perMinute, act);
    }
  }

  #repeat(random: Random, meanMs: number, act: Action): void {
    this.#injectLater(exponential(random, meanMs), () => {
      if (++this.#actions > this.#environment.faults.options.skipActions) act(this, random);
      this.#repeat(random, meanMs, act);
    });
  }

  /** No fault begins after the faults have ended: from then on, the cluster must recover and keep its leader. */
  #injectLater(delayMs: number, inject: () => void): void {
    const { world, faults } = this.#environment;
    world.after(delayMs, () => {
      if (!faults.quiet) inject();
    });
  }

  partition(random: Random): void {
    const durationMs = random.next() * PARTITION_MS;
    const here = new Set(this.#servers.filter(() => random.next() < 0.5).map(({ raftId }) => raftId));
    this.#trace(`partition: ${this.#names(here)} against the others, ${durationMs.toFixed(0)} ms`);
    this.#cut((from, to) => here.has(from) !== here.has(to), durationMs);
  }

  isolate(random: Random): void {
    const server = this.#pick(random);
    const durationMs = random.next() * (random.next() < 1 / LONG_ONE_IN ? LONG_MS : PARTITION_MS);
    if (server === undefined) return;
    this.#trace(`${server.name} is cut off, ${durationMs.toFixed(0)} ms`);
    this.#cut((from, to) => from === server.raftId || to === server.raftId, durationMs);
  }

  oneWay(random: Random): void {
    const from = this.#pick(random);
    const to = this.#pick(random);
    const all = random.next() < 0.5;
    const durationMs = random.next() * PARTITION_MS;
    if (from === undefined || to === undefined) return;
    this.#trace(`${all ? "all" : to.name} cannot hear ${from.name}, ${durationMs.toFixed(0)} ms`);
    this.#cut((a, b) => a === from.raftId && (all || b === to.raftId), durationMs);
  }

  falseRefusal(random: Random): void {
    const peer = this.#pick(random);
    const leaderID = peer?.driver?.leaderId() ?? 0;
    const endpoint = peer && this.#environment.network.endpoint(peer.raftId);
    if (endpoint !== undefined && leaderID !== 0) this.#environment.network.refuse(endpoint, leaderID);
  }

  crash(random: Random, kind: "killed" | "powerLoss"): void {
    this.#crash(this.#pick(random), random.next() * DOWN_MS, kind);
  }

  blackout(random: Random): void {
    this.#trace("all machines lose power");
    for (const server of this.#servers) this.#crash(server, random.next() * DOWN_MS, "powerLoss");
  }

  /** Corrupts one server's log, but only if no other is damaged and the cluster can spare the server. */
  damage(random: Random): void {
    const server = this.#pick(random);
    const voters = this.#leader?.driver?.configuration().filter(({ voter }) => voter) ?? [];
    if (server === undefined || voters.length < 3 || this.#servers.some(({ disk }) => disk.damaged)) return;
    this.#crash(server, random.next() * DOWN_MS, "powerLoss");
    const what = server.disk.damage();
    if (what !== undefined) this.#trace(`${server.name}: ${what}`);
  }

  restart(random: Random): void {
    const server = this.#pick(random);
    const downMs = random.next() * DOWN_MS;
    if (server === undefined) return;
    server.stop();
    this.#environment.world.after(downMs + DOWN_MS, () => server.start());
  }

  pause(random: Random): void {
    const targetLeader = random.next() < 0.5;
    const isolated = random.next() < 0.5;
    const server = this.#pick(random);
    const durationMs = random.next() * this.#environment.faults.options.pauseMs;
    const paused = (targetLeader ? this.#leader : undefined) ?? server;
    if (paused?.process === undefined) return;
    this.#trace(`${paused.name} is paused${isolated ? " and isolated" : ""}, ${durationMs.toFixed(0)} ms`);
    paused.process.pause(durationMs);
    // Like a VM migration: messages sent during the pause are lost, so it wakes up to only its clients and timers.
    if (isolated) this.#cut((from, to) => to === paused.raftId || from === paused.raftId, durationMs);
  }

  /**
   * Stalls a follower's disk, so that entries from an old leader and its successor queue up and are written together.
   */
  stall(random: Random): void {
    const follower = this.#pick(random);
    const overtaken = random.next() < 0.7;
    // The schedule: all servers hear the leader, then only this follower does, then the leader is killed and replaced.
    const cutMs = random.next() * ALL_CONNECTED_MS;
    const killMs = cutMs + random.next() * ONE_FOLLOWER_MS;
    const stallMs = killMs + SUCCESSOR_MS;
    const joinMs = random.next() * JOIN_MS;
    const downMs = random.next() * DOWN_MS;
    const leader = this.#leader;
    if (follower === undefined) return;
    this.#trace(`${follower.name}: the disk stalls, ${stallMs.toFixed(0)} ms`);
    follower.disk.stall(stallMs);
    if (!overtaken || leader === undefined || leader === follower) return;
    const { world } = this.#environment;
    const alone = (from: number, to: number): boolean => from === leader.raftId && to !== follower.raftId;
    this.#injectLater(cutMs, () => this.#cut(alone, killMs - cutMs));
    this.#injectLater(killMs, () => this.#crash(leader, downMs, "killed"));
    // End the stall soon after the successor's first entries have arrived.
    const poll = (): void => {
      const successor = this.#leader;
      if (successor !== undefined && successor !== leader) follower.disk.stall(joinMs);
      else if (follower.disk.stallMs() > 0) world.after(JOIN_MS / 3, poll);
    };
    world.after(killMs, poll);
  }

  wallJump(random: Random): void {
    const server = this.#pick(random);
    const jumpMs = (random.next() * 2 - 1) * DAY_MS;
    if (server === undefined) return;
    this.#trace(`${server.name}: the wall clock jumps by ${(jumpMs / 1000).toFixed(0)} s`);
    server.machine.wallOffsetMs += jumpMs;
  }

  #crash(server: SimulatedServer | undefined, downMs: number, kind: "killed" | "powerLoss"): void {
    if (server === undefined) return;
    server.crash(kind);
    this.#environment.world.after(downMs, () => server.start());
  }

  #cut(isCut: (from: number, to: number) => boolean, durationMs: number): void {
    const ids = this.#servers.map(({ raftId }) => raftId);
    for (const from of ids)
      for (const to of ids) if (from !== to && isCut(from, to)) this.#environment.network.cut(from, to, durationMs);
  }

  #names(ids: ReadonlySet<number>): string {
    return this.#servers
      .filter(({ raftId }) => ids.has(raftId))
      .map(({ name }) => name)
      .join(", ");
  }

  #pick(random: Random): SimulatedServer | undefined {
    return this.#servers[Math.floor(random.next() * this.#servers.length)];
  }

  get #leader(): SimulatedServer | undefined {
    return this.#servers.find(({ driver }) => driver?.isLeader() === true);
  }

  get #servers(): readonly SimulatedServer[] {
    return this.#environment.servers().filter(({ retired }) => !retired);
  }

  #trace(text: string): void {
    this.#environment.world.trace(text);
  }
}
