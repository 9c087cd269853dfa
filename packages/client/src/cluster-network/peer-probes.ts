import { probeMachine } from "@steppe/probes";
import { addressNumber, addressText, type NodeEntry, VXLAN_PORT } from "@steppe/structs";

import type { Layout } from "./layout.js";

/** In a larger cluster each node probes only this many, and is probed by as many others. */
const PEERS_MAX = 8;
/** One probe may be lost, or come before the peer has heard of this node. */
const FAILURES_MIN = 2;
const PROBE_TIMEOUT_MS = 3000;

/** Whether the node with this address in its own subnet responds. */
type ProbeGateway = (address: string) => Promise<boolean>;

/** Finds the nodes that get no packets through the cluster network. Their heartbeats take another way. */
export class PeerProbes {
  readonly #probe: ProbeGateway;
  /** The failures in a row, by node. */
  #failures = new Map<string, number>();

  constructor(probe: ProbeGateway = (address) => probeMachine(address, VXLAN_PORT, PROBE_TIMEOUT_MS)) {
    this.#probe = probe;
  }

  /** The IDs of the nodes, in order. */
  get unreachable(): string[] {
    return [...this.#failures].flatMap(([id, count]) => (count >= FAILURES_MIN ? [id] : [])).sort();
  }

  /** Probes the nodes whose subnets follow this node's. */
  async run({ peers, gateway }: Layout): Promise<void> {
    // The unsigned difference puts the lower addresses after the higher ones.
    const distance = ({ Assigned }: NodeEntry): number => (addressNumber(Assigned) - addressNumber(gateway)) >>> 0;
    const next = peers.toSorted((a, b) => distance(a) - distance(b)).slice(0, PEERS_MAX);
    const probes = next.map(async ({ NodeID, Assigned }): Promise<[string, number]> => {
      const responds = await this.#probe(addressText(addressNumber(Assigned) + 1));
      return [NodeID, responds ? 0 : (this.#failures.get(NodeID) ?? 0) + 1];
    });
    this.#failures = new Map(await Promise.all(probes));
  }
}
