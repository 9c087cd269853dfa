import { Checker } from "./checker.js";
import { Clients } from "./clients.js";
import { Faults } from "./faults.js";
import { Nemesis } from "./nemesis.js";
import { Network } from "./network.js";
import { Operator } from "./operator.js";
import type { SimulationOptions } from "./options.js";
import { SimulatedServer, type Surroundings } from "./server.js";
import { Violation } from "./violation.js";
import { Workload } from "./workload.js";
import { World } from "./world.js";

/** Within this time of quiet a cluster has to be whole again. */
const RECOVERY_MS = 60_000;
/** And for this long nothing may change any more in who leads. */
const STABLE_MS = 5_000;
const START_MS = 200;
const LOOK_MS = 250;

export interface SimulationResult {
  /** Undefined if every promise was kept. */
  readonly violation: Violation | undefined;
  /** When it was broken, or the run ended: in seconds of the world's time. */
  readonly seconds: number;
  readonly steps: number;
  readonly counts: Readonly<Record<string, number>>;
  /** The last that happened. */
  readonly trace: readonly string[];
}

/** Runs one seed: faults for so many seconds, then quiet, in which the cluster has to recover. Never rejects for what it is to find. */
export async function simulate(
  seed: number,
  options: SimulationOptions,
  onTrace?: (line: string) => void,
): Promise<SimulationResult> {
  const world = new World(seed, onTrace);
  const run = new Run(world, options);
  let violation: Violation | undefined;
  try {
    await run.toTheEnd();
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    violation = error;
  }
  const { counts } = run.around.checker;
  return { violation, seconds: world.nowMs / 1000, steps: world.steps, counts, trace: world.lastLines };
}

class Run {
  readonly around: Surroundings;
  readonly #options: SimulationOptions;
  readonly #servers: SimulatedServer[] = [];
  readonly #operator: Operator;

  constructor(world: World, options: SimulationOptions) {
    this.#options = options;
    const faults = new Faults(options);
    const network = new Network(world, faults);
    this.around = { world, network, checker: new Checker(options.servers), faults, servers: () => this.#servers };
    for (let n = 1; n <= options.servers; n++) this.#servers.push(new SimulatedServer(n, this.around));
    this.#operator = new Operator(this.around, (server) => this.#servers.push(server));
  }

  async toTheEnd(): Promise<void> {
    const { world, faults } = this.around;
    const random = world.randomFor("start");
    for (const server of [...this.#servers]) world.after(random.next() * START_MS, () => server.start());
    new Clients(this.around).start();
    if (this.#options.nodes > 0) new Workload(this.around).start();
    new Nemesis(this.around, this.#operator).start();
    const check = (): void => this.#servers.forEach((server) => server.observe());
    await world.run(this.#options.seconds * 1000, check);
    world.trace("the faults end");
    faults.quiet = true;
    this.around.network.heal();
    for (const server of this.#servers) server.process?.resume();
    this.#restartAll();
    let whole = false;
    const since = this.around.checker.counts.acknowledged;
    const look = (): void => {
      this.#restartAll();
      if (this.#operator.pending) this.#operator.change();
      whole = this.#whole(since);
      world.after(LOOK_MS, look);
    };
    world.after(LOOK_MS, look);
    await world.run(world.nowMs + RECOVERY_MS, check, () => whole);
    if (!whole) throw new Violation("liveness", `the cluster does not recover\n${this.#describe()}`);
    await this.#stable(check);
  }

  /** A cluster that is whole keeps its leader, whatever servers that were removed may try. */
  async #stable(check: () => void): Promise<void> {
    const { world } = this.around;
    const term = this.#term();
    await world.run(world.nowMs + STABLE_MS, check);
    if (this.#term() !== term)
      throw new Violation(
        "stability",
        `the term went from ${term} to ${this.#term()} with nothing amiss\n${this.#describe()}`,
      );
  }

  #restartAll(): void {
    for (const server of this.#servers) server.start();
  }

  /** There is a leader, all its members follow and are where it is, and clients' writes succeed. */
  #whole(acknowledgedBefore: number): boolean {
    const { checker } = this.around;
    const leader = this.#leader();
    if (leader === undefined || this.#operator.busy || this.#operator.pending) return false;
    if (checker.counts.acknowledged < acknowledgedBefore + 5) return false;
    return leader.driver!.configuration().every(({ id }) => {
      const server = this.#servers.find(({ address }) => address.id === id);
      if (server?.driver?.leaderId() !== leader.raftId) return false;
      return server.state!.appliedIndex >= checker.lastCommitted - 20;
    });
  }

  #leader(): SimulatedServer | undefined {
    return this.#servers.find(({ driver }) => driver?.isLeader() === true && driver.term() === this.#term());
  }

  #term(): number {
    return Math.max(0, ...this.#servers.filter(({ retired }) => !retired).map(({ driver }) => driver?.term() ?? 0));
  }

  #describe(): string {
    return this.#servers
      .map((server) => {
        const { name, alive, ruined, retired, driver, state } = server;
        const status = driver?.status();
        const members = [...(status?.progress ?? [])].map(([id, progress]) => ({ id, ...progress }));
        return JSON.stringify({ name, alive, ruined, retired, applied: state?.appliedIndex, ...status, members });
      })
      .join("\n");
  }
}
