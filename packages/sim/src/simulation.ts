import { Checker } from "./checker.js";
import { Clients } from "./clients.js";
import { Faults } from "./faults.js";
import { Nemesis } from "./nemesis.js";
import { Network } from "./network.js";
import { Operator } from "./operator.js";
import type { SimulationOptions } from "./options.js";
import { SimulatedServer, type Environment } from "./server.js";
import { Violation } from "./violation.js";
import { Workload } from "./workload.js";
import { World } from "./world.js";

/** The cluster must recover within this time after the faults end. */
const RECOVERY_MS = 60_000;
/** After recovery, the term must stay the same for this long. */
const STABLE_MS = 5_000;
const START_MS = 200;
const POLL_MS = 250;

export interface SimulationResult {
  /** Undefined if no rule was broken. */
  readonly violation: Violation | undefined;
  /** When the violation happened or the run ended, in seconds of virtual time. */
  readonly seconds: number;
  readonly steps: number;
  readonly counts: Readonly<Record<string, number>>;
  /** The last lines of the trace. */
  readonly trace: readonly string[];
}

/**
 * Runs one seed: a period with faults, then one without, in which the cluster must recover. A violation is returned in
 * the result, not thrown.
 */
export async function simulate(
  seed: number,
  options: SimulationOptions,
  onTrace?: (line: string) => void,
): Promise<SimulationResult> {
  const world = new World(seed, onTrace);
  const run = new Run(world, options);
  let violation: Violation | undefined;
  try {
    await run.execute();
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    violation = error;
  }
  const { counts } = run.environment.checker;
  return { violation, seconds: world.nowMs / 1000, steps: world.steps, counts, trace: world.lastLines };
}

class Run {
  readonly environment: Environment;
  readonly #options: SimulationOptions;
  readonly #servers: SimulatedServer[] = [];
  readonly #operator: Operator;

  constructor(world: World, options: SimulationOptions) {
    this.#options = options;
    const faults = new Faults(options);
    const network = new Network(world, faults);
    this.environment = { world, network, checker: new Checker(options.servers), faults, servers: () => this.#servers };
    for (let n = 1; n <= options.servers; n++) this.#servers.push(new SimulatedServer(n, this.environment));
    this.#operator = new Operator(this.environment, (server) => this.#servers.push(server));
  }

  async execute(): Promise<void> {
    const { world, faults } = this.environment;
    const random = world.randomFor("start");
    for (const server of [...this.#servers]) world.after(random.next() * START_MS, () => server.start());
    new Clients(this.environment).start();
    if (this.#options.nodes > 0) new Workload(this.environment).start();
    new Nemesis(this.environment, this.#operator).start();
    const check = (): void => this.#servers.forEach((server) => server.observe());
    await world.run(this.#options.seconds * 1000, check);
    world.trace("the faults end");
    faults.quiet = true;
    this.environment.network.heal();
    for (const server of this.#servers) server.process?.resume();
    this.#restartAll();
    let recovered = false;
    const since = this.environment.checker.counts.acknowledged;
    const poll = (): void => {
      this.#restartAll();
      if (this.#operator.pending) this.#operator.change();
      recovered = this.#isRecovered(since);
      world.after(POLL_MS, poll);
    };
    world.after(POLL_MS, poll);
    await world.run(world.nowMs + RECOVERY_MS, check, () => recovered);
    if (!recovered) throw new Violation("liveness", `the cluster does not recover\n${this.#describe()}`);
    await this.#stable(check);
  }

  /** A recovered cluster must keep its leader, even if removed servers try to disrupt it. */
  async #stable(check: () => void): Promise<void> {
    const { world } = this.environment;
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

  /** Whether there is a leader, all its members follow it and have caught up, and clients' writes succeed. */
  #isRecovered(acknowledgedBefore: number): boolean {
    const { checker } = this.environment;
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
        const { name, alive, diskCorrupt, retired, driver, state } = server;
        const status = driver?.status();
        const members = [...(status?.progress ?? [])].map(([id, progress]) => ({ id, ...progress }));
        return JSON.stringify({ name, alive, diskCorrupt, retired, applied: state?.appliedIndex, ...status, members });
      })
      .join("\n");
  }
}
