import type { TaskNetwork } from "@steppe/drivers";
import { Mutex } from "@steppe/shared";
import { type Allocation, type AssignedConfinement, clusterNetworkOf } from "@steppe/structs";

import type { AllocationContext } from "../hook.js";
import type { NamedSetup } from "./cluster-membership.js";
import { openNameSockets, serveNames } from "./name-server.js";
import { forwardersOf } from "./resolver.js";

/** The name server of one allocation in the cluster network. It follows the allocation into a new namespace. */
export class AllocationNames {
  readonly #setup: NamedSetup;
  readonly #context: AllocationContext;
  readonly #mutex = new Mutex();
  /** `container` is the pause container in whose namespace the sockets are. */
  #open: { readonly container: string; readonly close: () => void } | undefined;
  #isStopped = false;

  constructor(setup: NamedSetup, context: AllocationContext) {
    this.#setup = setup;
    this.#context = context;
  }

  /** Does nothing for a group without containers. @throws `networkFailed` */
  ensure(network: TaskNetwork | undefined): Promise<void> {
    return this.#mutex.run(async () => {
      const container = network?.container;
      if (!network || !container || container === this.#open?.container || this.#isStopped) return;
      this.#close();
      const { ConfinedFrom }: Allocation & AssignedConfinement = this.#context.allocation;
      const forwarders = await forwardersOf(this.#context.networkStatus.DNS, ConfinedFrom !== undefined);
      const addressOf = (name: string): string | undefined => this.#addressOf(name);
      this.#open = { container, close: serveNames(await openNameSockets(network.enter), { addressOf, forwarders }) };
    });
  }

  /** An open socket would keep the namespace from ending. */
  stop(): Promise<void> {
    this.#isStopped = true;
    return this.#mutex.run(() => this.#close());
  }

  #close(): void {
    this.#open?.close();
    this.#open = undefined;
  }

  #addressOf(name: string): string | undefined {
    const { allocation, group } = this.#context;
    const searchJob = clusterNetworkOf(group)?.SearchJob ?? "";
    return this.#setup.addressOf(name, { namespace: allocation.Namespace, jobId: allocation.JobID, searchJob });
  }
}
