import { X509Certificate } from "node:crypto";
import { EventEmitter } from "node:events";
import { createSecureContext, type SecureContext } from "node:tls";

import type { Address, Identity, IntentionRule, SidecarUpdate } from "./messages.js";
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
  readonly instances = new Map<string, readonly Address[]>();
  /** By the service's name in lower case, as DNS needs it. */
  virtualAddresses: ReadonlyMap<string, string> | undefined;
  servicesByAddress: ReadonlyMap<string, string> = new Map();

  constructor() {
    super();
    // Every connection that waits for the first instances of a service listens.
    this.setMaxListeners(0);
  }

  /** @throws if the identity is unusable. The previous one then stays. */
  apply({ identity, intentions, instances = [], virtualAddresses }: SidecarUpdate): void {
    this.intentions = intentions ?? this.intentions;
    for (const [service, addresses] of instances) this.instances.set(service, addresses);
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

  allows(caller: string): boolean {
    return this.intentions?.find(({ source }) => source === caller || source === "*")?.allow ?? false;
  }
}
