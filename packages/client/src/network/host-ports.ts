import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer, isIPv6 } from "node:net";
import { networkInterfaces } from "node:os";

import { type Listener, readListeners } from "@steppe/linux";
import { Mutex } from "@steppe/shared";

import { errors } from "../errors/index.js";
import type { PortMapping } from "./attachment.js";
import { avoidPrivateLoopbacks, findConflicts, listenerText, type PortConflict } from "./port-conflicts.js";

/** Sockets per allocation, which is 100 ports in IPv4. A few large ranges would use up the agent's descriptors. */
const HELD_SOCKETS_MAX = 200;

interface HeldSocket {
  readonly listener: Listener;
  readonly close: () => Promise<void>;
}

/**
 * The node's ports that allocations publish. A port in use is refused, and a published one is held with a socket, as
 * Docker does: a program that starts later then fails with "address already in use", instead of receiving nothing.
 * Giving the port to that program was rejected, because any user or task could then take another's traffic.
 */
export class HostPorts {
  /** Called when a connection arrives at a held socket, which shows that the firewall lacks the port's rules. */
  onMissingRules: (() => void) | undefined;
  readonly #agentListeners: readonly Listener[];
  readonly #held = new Map<string, HeldSocket[]>();
  readonly #mutex = new Mutex();
  #listing: Promise<Listener[]> | undefined;

  /** `agentListeners` count even while the agent does not listen yet. */
  constructor(agentListeners: readonly Listener[]) {
    this.#agentListeners = agentListeners;
  }

  /** Returns the mappings to set up for these ports, and holds those of IPv4. @throws `portInUse` */
  async claim(allocationId: string, wanted: readonly PortMapping[]): Promise<PortMapping[]> {
    if (wanted.length === 0) return [];
    await this.release(allocationId);
    const listeners = await readListeners();
    const mappings = avoidPrivateLoopbacks(wanted, listeners, machineAddresses());
    const [conflict] = [...this.agentConflicts(mappings), ...findConflicts(mappings, listeners)];
    if (conflict) throw this.#refusal(conflict);
    await this.hold(allocationId, mappings, false);
    return mappings;
  }

  /** For ports that a task binds itself. Their listener may be a task that is stopping. @throws `portInUse` */
  async requireUnused(wanted: readonly PortMapping[]): Promise<void> {
    const [conflict] = wanted.length === 0 ? [] : findConflicts(wanted, await readListeners());
    if (conflict) throw Object.assign(this.#refusal(conflict), { recoverable: true });
  }

  /** Opens the sockets that are missing. One that cannot be opened is left out, because the port works without it. */
  hold(allocationId: string, mappings: readonly PortMapping[], hasIPv6: boolean): Promise<void> {
    const wanted = mappings.flatMap(({ protocol, hostIP, hostPort: port }) =>
      (hostIP === undefined ? ["0.0.0.0", "::"] : [hostIP])
        // Callers fall back to IPv4 only if their connection is refused.
        .filter((address) => hasIPv6 || !isIPv6(address))
        .map((address) => ({ protocol, address, port })),
    );
    return this.#mutex.run(async () => {
      const held = this.#held.get(allocationId) ?? [];
      this.#held.set(allocationId, held);
      const open = new Set(held.map(({ listener }) => listenerText(listener)));
      for (const listener of wanted.sort((a, b) => a.port - b.port).slice(0, HELD_SOCKETS_MAX)) {
        const socket = open.has(listenerText(listener))
          ? undefined
          : await openSocket(listener, () => this.onMissingRules?.());
        if (socket) held.push(socket);
      }
    });
  }

  release(allocationId: string): Promise<void> {
    return this.#mutex.run(async () => {
      await Promise.all((this.#held.get(allocationId) ?? []).map(({ close }) => close()));
      this.#held.delete(allocationId);
    });
  }

  /** The mappings that would take one of the agent's own ports. */
  agentConflicts(mappings: readonly PortMapping[]): PortConflict[] {
    return findConflicts(mappings, this.#agentListeners);
  }

  /** The other programs' listeners that receive nothing because of these mappings. */
  async programConflicts(allocationId: string, mappings: readonly PortMapping[]): Promise<PortConflict[]> {
    if (mappings.length === 0) return [];
    // The allocations that a new agent takes over share one listing.
    const listeners = await (this.#listing ??= readListeners().finally(() => (this.#listing = undefined)));
    const own = new Set(this.#held.get(allocationId)?.map(({ listener }) => listenerText(listener)));
    return findConflicts(mappings, listeners).filter(({ listener }) => !own.has(listenerText(listener)));
  }

  #refusal({ listener }: PortConflict): Error {
    const text = listenerText(listener);
    const isHeld = [...this.#held.values()].flat().some((socket) => listenerText(socket.listener) === text);
    const other = isHeld ? "another allocation" : "a program of the machine";
    const holder = this.#agentListeners.includes(listener) ? "Steppe's agent" : other;
    // An allocation that still holds a port which the scheduler has given out is about to end.
    return Object.assign(errors.portInUse({ port: listener.port, holder, listener: text }), { recoverable: isHeld });
  }
}

/** IPv6's loopback and link-local addresses are left out, because packets to them cannot be forwarded. */
function machineAddresses(): string[] {
  const all = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
  const usable = all.filter((one) => one.family === "IPv4" || !(one.internal || one.scopeid));
  return [...new Set(usable.map(({ address }) => address))];
}

/** The socket gets packets only while the port's rules are missing, and discards them. */
async function openSocket(listener: Listener, onConnection: () => void): Promise<HeldSocket | undefined> {
  const { protocol, address, port } = listener;
  const ipv6Only = isIPv6(address);
  const socket =
    protocol === "tcp"
      ? createServer((connection) => connection.resetAndDestroy())
          .on("connection", onConnection)
          .listen({ host: address, port, ipv6Only })
      : createSocket({ type: ipv6Only ? "udp6" : "udp4", ipv6Only }).bind({ address, port });
  socket.unref().on("error", () => undefined);
  const close = (): Promise<void> => new Promise((resolve) => socket.close(() => resolve()));
  try {
    await once(socket, "listening");
    return { listener, close };
  } catch {
    await close();
    return undefined;
  }
}
