import { X509Certificate } from "node:crypto";
import { EventEmitter } from "node:events";
import { createSecureContext, type SecureContext } from "node:tls";

import { systemClock } from "@steppe/shared";

import type { Identity, IntentionRule, SidecarUpdate, Split } from "./messages.js";
import { contextOptions } from "./peer-identity.js";

export interface Credentials {
  readonly identity: Identity;
  readonly context: SecureContext;
  readonly expiryMs: number;
}

/** The last that the agent has said about the mesh. Emits `update` after each message. */
export class MeshView extends EventEmitter {
  credentials: Credentials | undefined;
  intentions: readonly IntentionRule[] | undefined;
  /** By upstream. One without a splitter has a single split. */
  readonly splits = new Map<string, readonly Split[]>();
  /** By the service's name in lower case, as DNS needs it. */
  virtualAddresses: ReadonlyMap<string, string> | undefined;
  servicesByAddress: ReadonlyMap<string, string> = new Map();
  /** When each upstream last lost an instance, on the monotonic clock. */
  readonly #lostMs = new Map<string, number>();

  constructor() {
    super();
    // Every connection that waits for the first instances of a service listens.
    this.setMaxListeners(0);
  }

  /** @throws if the identity is unusable. The previous one then stays. */
  apply({ identity, intentions, instances = [], splits, virtualAddresses }: SidecarUpdate): void {
    this.intentions = intentions ?? this.intentions;
    const directed = new Map(splits);
    for (const [service, addresses] of instances) {
      const before = this.instanceCount(service);
      this.splits.set(service, directed.get(service) ?? [{ weight: 1, service, addresses }]);
      // Those that remain may be replacements whose application does not listen yet.
      if (this.instanceCount(service) < before) this.#lostMs.set(service, systemClock.monotonicMs());
    }
    if (virtualAddresses) {
      this.virtualAddresses = new Map(virtualAddresses.map(([service, address]) => [service.toLowerCase(), address]));
      this.servicesByAddress = new Map(virtualAddresses.map(([service, address]) => [address, service]));
    }
    if (identity) {
      const expiryMs = Date.parse(new X509Certificate(identity.certificate).validTo);
      this.credentials = { identity, context: createSecureContext(contextOptions(identity)), expiryMs };
    }
    this.emit("update");
  }

  instanceCount(upstream: string): number {
    return (this.splits.get(upstream) ?? []).reduce((sum, { addresses }) => sum + addresses.length, 0);
  }

  /** Infinite if the upstream has never lost an instance. */
  msSinceLoss(upstream: string): number {
    return systemClock.monotonicMs() - (this.#lostMs.get(upstream) ?? -Infinity);
  }

  allows(caller: string): boolean {
    return this.intentions?.find(({ source }) => source === caller || source === "*")?.allow ?? false;
  }
}
