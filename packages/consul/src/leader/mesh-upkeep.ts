import type { ServerContext } from "@steppe/server-context";
import { errorMessage, inBackground, type Timer } from "@steppe/shared";
import { caselessName, type Change } from "@steppe/state";
import { type CatalogService, meshDestinationOf } from "@steppe/structs";

import { maintainAuthority } from "../mesh/authority.js";

const AUTHORITY_INTERVAL_MS = 60_000;
const BATCH_DELAY_MS = 5;
const RETRY_MS = 500;
const BATCH = 256;

/** A leader loop that rotates and retires the mesh's roots on schedule, and gives its services virtual addresses. */
export class MeshUpkeep {
  readonly #context: ServerContext;
  /** The services that may lack an address. */
  readonly #unaddressed = new Set<string>();
  #assignTimer: Timer | undefined;
  #stop: (() => void) | undefined;

  constructor(context: ServerContext) {
    this.#context = context;
  }

  start(): void {
    const { state, clock } = this.#context;
    const noteAll = (): void => {
      for (const service of state.scanIndex("catalogServices", "byDestination")) this.#note(service);
    };
    const subscriptions = [state.subscribe((changes) => this.#observe(changes)), state.onRestore(noteAll)];
    const timer = clock.every(AUTHORITY_INTERVAL_MS, () => inBackground(this.#maintain()), true);
    this.#stop = () => {
      timer.clear();
      for (const unsubscribe of subscriptions) unsubscribe();
    };
    noteAll();
  }

  stop(): void {
    this.#stop?.();
    this.#stop = undefined;
    this.#assignTimer?.clear();
    this.#assignTimer = undefined;
    this.#unaddressed.clear();
  }

  async #maintain(): Promise<void> {
    await maintainAuthority(this.#context).catch((error: unknown) =>
      this.#context.logger.warn(`mesh: the root certificates are not up to date: ${errorMessage(error)}`),
    );
  }

  #observe(changes: readonly Change[]): void {
    for (const change of changes) if (change.table === "catalogServices" && change.after) this.#note(change.after);
  }

  #note(service: CatalogService): void {
    const name = meshDestinationOf(service);
    if (name === undefined || this.#context.state.get("virtualAddresses", caselessName(name))) return;
    this.#unaddressed.add(name);
    this.#schedule(BATCH_DELAY_MS);
  }

  #schedule(delayMs: number): void {
    if (this.#stop === undefined || this.#unaddressed.size === 0) return;
    this.#assignTimer ??= this.#context.clock.after(delayMs, () => inBackground(this.#assign()), true);
  }

  async #assign(): Promise<void> {
    this.#assignTimer = undefined;
    const services = [...this.#unaddressed].slice(0, BATCH);
    if (services.length === 0) return;
    try {
      await this.#context.propose("virtualAddressesAssign", { services });
      for (const name of services) this.#unaddressed.delete(name);
      this.#schedule(BATCH_DELAY_MS);
    } catch (error) {
      this.#context.logger.debug(`mesh: services have no virtual address yet: ${errorMessage(error)}`);
      this.#schedule(RETRY_MS);
    }
  }
}
