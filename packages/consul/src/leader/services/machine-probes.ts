import type { ServerContext } from "@steppe/server-context";
import { inBackground, Semaphore } from "@steppe/shared";
import type { Node } from "@steppe/structs";

const REPEAT_MS = 2000;
const PROBES_MAX = 32;
const PORTS_MAX = 4;

type ProbeContext = Pick<ServerContext, "clock" | "duties" | "state">;

interface Probe {
  responds: boolean;
  /** Monotonic. Infinity while a probe waits or runs. */
  nextMs: number;
}

/** Probes the machines of nodes in the background, so that a dead one does not hold up the catalog's other changes. */
export class MachineProbes {
  readonly #context: ProbeContext;
  readonly #permits = new Semaphore(PROBES_MAX);
  #probes = new Map<string, Probe>();

  constructor(context: ProbeContext) {
    this.#context = context;
  }

  /** Begins the probes that are due, and forgets all other nodes. `lastVerdict` is that of an earlier leader. */
  follow(nodes: readonly Node[], lastVerdict: (node: Node) => boolean): void {
    const earlier = this.#probes;
    this.#probes = new Map();
    for (const node of nodes) {
      const probe = earlier.get(node.ID) ?? { responds: lastVerdict(node), nextMs: 0 };
      this.#probes.set(node.ID, probe);
      if (probe.nextMs > this.#context.clock.monotonicMs()) continue;
      probe.nextMs = Infinity;
      inBackground(this.#permits.run(() => this.#run(node, probe)));
    }
  }

  stop(): void {
    this.#probes.clear();
  }

  /** False for a node that is not followed. */
  responds(nodeID: string): boolean {
    return this.#probes.get(nodeID)?.responds === true;
  }

  async #run(node: Node, probe: Probe): Promise<void> {
    const { clock, duties } = this.#context;
    if (this.#probes.get(node.ID) !== probe) return;
    const isReachable = await duties.machineResponds(node, "private");
    probe.responds = isReachable && (probe.responds || (await this.#hasListener(node)));
    probe.nextMs = clock.monotonicMs() + REPEAT_MS;
  }

  /**
   * A machine that was away may have rebooted, so one of its services has to accept a connection. Only that one is
   * made: MySQL blocks a host after many connections without a login.
   */
  async #hasListener(node: Node): Promise<boolean> {
    const { state, duties } = this.#context;
    const ports = new Set(state.byIndex("serviceRegistrations", "byNode", node.ID).map(({ Port }) => Port));
    for (const port of [...ports].filter(Boolean).slice(0, PORTS_MAX))
      if (await duties.machineResponds(node, { port })) return true;
    return false;
  }
}
