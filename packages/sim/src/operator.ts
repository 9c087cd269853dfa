import { errorMessage, type Random } from "@steppe/shared";

import { SimulatedServer, type Environment } from "./server.js";

const SERVERS_MIN = 3;
const SERVERS_MAX = 5;
/** How long the operator waits for a request to complete. */
const TIMEOUT_MS = 5000;
const POLL_MS = 100;

/**
 * Adds and removes servers through the current leader, one at a time, as autopilot and administrators do. A new server
 * is a learner first. A server with a corrupt disk is removed and replaced. A removed server keeps running for a while,
 * unaware of its removal.
 */
export class Operator {
  readonly #environment: Environment;
  readonly #add: (server: SimulatedServer) => void;
  readonly #random: Random;
  #count: number;
  #busy = false;

  constructor(environment: Environment, add: (server: SimulatedServer) => void) {
    this.#environment = environment;
    this.#add = add;
    this.#random = environment.world.randomFor("operator");
    this.#count = environment.servers().length;
  }

  get busy(): boolean {
    return this.#busy;
  }

  /** Adds or removes a server, unless a change is in progress. A server with a corrupt disk is removed first. */
  change(): void {
    const choice = this.#random.next();
    this.#once(async (leader) => {
      const members = leader.driver!.configuration();
      const corrupt = this.#member(members.find(({ id }) => this.#server(id)?.diskCorrupt === true)?.id);
      if (corrupt !== undefined) await this.#remove(leader, corrupt);
      else if (members.length <= SERVERS_MIN || (members.length < SERVERS_MAX && choice < 0.5))
        await this.#grow(leader);
      else await this.#remove(leader, this.#member(members[Math.floor(choice * members.length)]!.id)!);
    });
  }

  /** Transfers leadership to a random server, even an unsuitable one. */
  transfer(): void {
    const leader = this.#leader();
    const members = leader?.driver?.configuration() ?? [];
    const target = members[Math.floor(this.#random.next() * members.length)];
    if (leader === undefined || target === undefined) return;
    this.#environment.world.trace(`operator hands leadership to ${target.name}`);
    this.#request(leader, () => leader.driver!.transferLeadership(target.id)).catch(() => {
      // It may be refused, or take too long.
    });
  }

  /** Whether the leader's configuration still has a learner, or a server that will never start again. */
  get pending(): boolean {
    const members = this.#leader()?.driver?.configuration() ?? [];
    return members.some(({ id, voter }) => this.#server(id)?.diskCorrupt === true || !voter);
  }

  #once(work: (leader: SimulatedServer) => Promise<void>): void {
    const leader = this.#leader();
    if (leader === undefined || this.#busy) return;
    this.#busy = true;
    work(leader)
      .catch((error: unknown) => this.#environment.world.trace(`operator: ${errorMessage(error)}`))
      .finally(() => (this.#busy = false));
  }

  async #grow(leader: SimulatedServer): Promise<void> {
    const { world, servers } = this.#environment;
    const members = leader.driver!.configuration();
    // Finish an earlier addition first, if its server is still a learner.
    const waiting = members.find(({ voter }) => !voter)?.id;
    let server = this.#member(waiting);
    if (server === undefined) {
      server = new SimulatedServer(++this.#count, this.#environment);
      this.#add(server);
      server.start();
    }
    const { address } = server;
    for (const other of servers()) other.driver?.updatePeerAddress(address.id, address.name, address.address);
    world.trace(`operator adds ${server.name}`);
    if (waiting === undefined) await this.#request(leader, () => leader.driver!.addLearner(address));
    await this.#request(leader, () => leader.driver!.addVoter(address));
  }

  async #remove(leader: SimulatedServer, server: SimulatedServer): Promise<void> {
    const { world } = this.#environment;
    world.trace(`operator removes ${server.name}`);
    await this.#request(leader, () => leader.driver!.removePeer(server.address.id));
    // The removal was applied, so it is final. The process may keep running for a while.
    if (server.diskCorrupt) server.retired = true;
    else world.after(this.#random.next() * 10_000, () => server.retire());
  }

  /** Runs a request in the leader's process. Rejects if the leader dies, rejects the request, or times out. */
  #request(leader: SimulatedServer, request: () => Promise<void>): Promise<void> {
    const { world } = this.#environment;
    const process = leader.process;
    if (process === undefined || leader.driver === undefined) return Promise.reject(new Error("there is no leader"));
    return new Promise((resolve, reject) => {
      const deadlineMs = world.nowMs + TIMEOUT_MS;
      let done = false;
      const settle = (fn: () => void): void => {
        done = true;
        fn();
      };
      process.after(0, () => {
        if (leader.driver === undefined) return settle(() => reject(new Error("the leader is gone")));
        request().then(
          () => settle(resolve),
          (error: Error) => settle(() => reject(error)),
        );
      });
      const poll = (): void => {
        if (done) return;
        if (!process.alive || world.nowMs > deadlineMs) settle(() => reject(new Error("no answer")));
        else world.after(POLL_MS, poll);
      };
      world.after(POLL_MS, poll);
    });
  }

  #leader(): SimulatedServer | undefined {
    return this.#environment
      .servers()
      .filter(({ driver }) => driver?.isLeader() === true)
      .sort((a, b) => b.driver!.term() - a.driver!.term())[0];
  }

  #server(id: string): SimulatedServer | undefined {
    return this.#environment.servers().find(({ address }) => address.id === id);
  }

  #member(id: string | undefined): SimulatedServer | undefined {
    return id === undefined ? undefined : this.#server(id);
  }
}
