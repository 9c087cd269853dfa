import { existsSync } from "node:fs";
import * as path from "node:path";

import { INGRESS_CONFIGURATION_FILE } from "@steppe/structs";

import { DeadInstances } from "../https/dead-instances.js";
import { IngressQueries } from "../https/ingress-queries.js";
import { ProxyDirectory } from "../https/proxy-directory.js";
import { FILES, routeFiles } from "../https/proxy-files.js";
import type { Follower, FollowerContext } from "./follower.js";
import type { Handover, ProxyOrders } from "./messages.js";

/** Writes the instances of the routes that a proxy's configuration has. Anything else would need a reload. */
export class ProxyFollower implements Follower {
  readonly #orders: ProxyOrders;
  readonly #queries: IngressQueries;
  readonly #dead = new DeadInstances();
  readonly #files = new ProxyDirectory(() => Promise.resolve(this.#orders));

  constructor(orders: ProxyOrders, context: FollowerContext) {
    this.#orders = orders;
    this.#queries = new IngressQueries(context);
  }

  isNeeded(): boolean {
    return existsSync(path.join(this.#orders.directory, INGRESS_CONFIGURATION_FILE));
  }

  async step(): Promise<void> {
    const { configured, routeSets } = this.#orders;
    const routes = this.#queries.routes();
    // A load balancer must not choose a proxy that no release reaches.
    if (this.#queries.isRefused()) return await this.#files.write(new Map([[FILES.health, "503"]]));
    if (!routes) return;
    const write = (): Promise<void> =>
      this.#files.write(routeFiles(routes, configured, this.#dead.addresses, routeSets));
    await write();
    await this.#dead.probe(routes, write);
  }

  stop(): Promise<Handover> {
    this.#queries.stop();
    return Promise.resolve({});
  }
}
