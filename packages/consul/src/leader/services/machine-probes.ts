import type { ServerContext } from "@steppe/server-context";
import { inBackground, Semaphore } from "@steppe/shared";
import type { Node } from "@steppe/structs";

const REPEAT_MS = 2000;
const PROBES_MAX = 32;

interface Probe {
  responds?: boolean;
  /** Monotonic. Infinity while a probe waits or runs. */
  nextMs: number;
}

/** Probes the machines of nodes in the background, so that a dead one does not hold up the catalog's other changes. */
export class MachineProbes {
  readonly #context: Pick<ServerContext, "clock" | "duties">;
  readonly #permits = new Semaphore(PROBES_MAX);
  #probes = new Map<string, Probe>();

  constructor(context: Pick<ServerContext, "clock" | "duties">) {
    this.#context = context;
  }

  /** Begins the probes that are due, and forgets all other nodes. */
  follow(nodes: readonly Node[]): void {
    const earlier = this.#probes;
    this.#probes = new Map();
    for (const node of nodes) {
      const probe = earlier.get(node.ID) ?? { nextMs: 0 };
      this.#probes.set(node.ID, probe);
      if (probe.nextMs > this.#context.clock.monotonicMs()) continue;
      probe.nextMs = Infinity;
      inBackground(this.#permits.run(() => this.#run(node, probe)));
    }
  }

  /** False for a node that is not followed. Undefined until its first probe has ended. */
  responds(nodeID: string): boolean | undefined {
    const probe = this.#probes.get(nodeID);
    return probe ? probe.responds : false;
  }

  async #run(node: Node, probe: Probe): Promise<void> {
    const { clock, duties } = this.#context;
    if (this.#probes.get(node.ID) !== probe) return;
    probe.responds = await duties.machineResponds(node, "private");
    probe.nextMs = clock.monotonicMs() + REPEAT_MS;
  }
}
