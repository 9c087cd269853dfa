import { existsSync } from "node:fs";
import * as os from "node:os";
import * as path from "node:path";

import { routedVeths, writeTaskFile } from "@steppe/linux";
import { INGRESS_CONFIGURATION_FILE, type IngressInstance, type IngressRoutes } from "@steppe/structs";

import { DeadInstances } from "../https/dead-instances.js";
import { IngressQueries } from "../https/ingress-queries.js";
import { FILES, routeFiles } from "../https/proxy-files.js";
import type { Follower, FollowerContext } from "./follower.js";
import type { Handover, ProxyOrders } from "./messages.js";

/** Writes the instances of the routes that a proxy's configuration has. Anything else would need a reload. */
export class ProxyFollower implements Follower {
  readonly #orders: ProxyOrders;
  readonly #queries: IngressQueries;
  readonly #dead = new DeadInstances();
  readonly #written = new Map<string, string>();
  readonly #ownAddresses = new Set([
    ...Object.values(os.networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address)),
    ...routedVeths().map(({ address }) => address),
  ]);
  /** By namespace and route: those of the last listed instances that are on this node. */
  #ownInstances = new Map<string, IngressInstance[]>();

  constructor(orders: ProxyOrders, context: FollowerContext) {
    this.#orders = orders;
    this.#queries = new IngressQueries(context);
  }

  isNeeded(): boolean {
    return existsSync(path.join(this.#orders.directory, INGRESS_CONFIGURATION_FILE));
  }

  async step(): Promise<void> {
    const { configured, routeSets } = this.#orders;
    const listed = this.#queries.routes();
    // A load balancer must not choose a proxy that no release reaches.
    if (this.#queries.isRefused()) return await this.#write(new Map([[FILES.health, "503"]]));
    if (!listed) return;
    const routes = this.#withOwnInstances(listed);
    const write = (): Promise<void> => this.#write(routeFiles(routes, configured, this.#dead.addresses, routeSets));
    await write();
    await this.#dead.probe(routes, write);
  }

  stop(): Promise<Handover> {
    this.#queries.stop();
    return Promise.resolve({});
  }

  /**
   * The servers give up the instances of a node without an agent. Those still run, and are better than none until
   * others have served in their place. After that they may be of a version that must not serve again.
   */
  #withOwnInstances(routes: IngressRoutes): IngressRoutes {
    const before = this.#ownInstances;
    this.#ownInstances = new Map();
    const orOwn = (key: string, listed: IngressInstance[]): IngressInstance[] => {
      const own = listed.filter(({ Address }) => this.#ownAddresses.has(Address));
      const kept = listed.length > 0 ? own : (before.get(key) ?? []);
      this.#ownInstances.set(key, kept);
      return listed.length > 0 ? listed : kept;
    };
    const Routes = routes.Routes.map((route) => {
      const key = `${route.Namespace} ${route.Domain}`;
      const Paths = route.Paths?.map((one) => ({ ...one, Instances: orOwn(key + one.Path, one.Instances) }));
      return { ...route, Instances: orOwn(key, route.Instances), ...(Paths && { Paths }) };
    });
    return { ...routes, Routes };
  }

  async #write(files: ReadonlyMap<string, string>): Promise<void> {
    const { root, directory, mode, owner } = this.#orders;
    for (const [file, content] of files) {
      if (this.#written.get(file) === content) continue;
      await writeTaskFile({ root, path: path.join(directory, file), content, mode, owner });
      this.#written.set(file, content);
    }
  }
}
