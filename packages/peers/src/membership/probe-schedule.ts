import { inBackground } from "@steppe/shared";

/** A server still sends one in so many of its probes, because only its own show where the other's address leads. */
const ROUNDS_PER_OWN_PROBE = 10;

interface Contact {
  /** The digest that both servers had after this one's last probe. */
  readonly digest: string;
  /** Whether the other server has sent a probe with that digest since the last round. */
  hasProbed: boolean;
  skippedRounds: number;
}

/**
 * Decides which probes a server sends. A probe and its reply show each of two servers that the other is alive, and what
 * its digest is. So the one with the later name skips its probe while the other's arrive and nothing changes.
 */
export class ProbeSchedule {
  readonly #self: string;
  readonly #running = new Set<string>();
  /** By name, for the servers with an earlier name that have responded to the last probe. */
  readonly #contacts = new Map<string, Contact>();

  constructor(self: string) {
    this.#self = self;
  }

  /** Call this once for each server in a round. Starts `probe`, unless the other server's has made it needless. */
  startIfDue(name: string, digest: string, probe: () => Promise<unknown>): void {
    const contact = this.#contacts.get(name);
    if (contact?.hasProbed && contact.digest === digest && ++contact.skippedRounds < ROUNDS_PER_OWN_PROBE) {
      contact.hasProbed = false;
      return;
    }
    this.#contacts.delete(name);
    this.start(name, probe);
  }

  /** Starts `probe`, unless the last one for this name or address still runs. */
  start(target: string, probe: () => Promise<unknown>): void {
    if (this.#running.has(target)) return;
    this.#running.add(target);
    inBackground(probe().finally(() => this.#running.delete(target)));
  }

  recordReply(name: string, digest: string): void {
    if (name < this.#self) this.#contacts.set(name, { digest, hasProbed: false, skippedRounds: 0 });
  }

  recordProbeFrom(name: string, digest: unknown): void {
    const contact = this.#contacts.get(name);
    if (contact !== undefined) contact.hasProbed = digest === contact.digest;
  }
}
