import { existsSync } from "node:fs";
import * as path from "node:path";

import { inBackground } from "@steppe/shared";
import { INGRESS_CONFIGURATION_FILE } from "@steppe/structs";

import { IngressQueries } from "../https/ingress-queries.js";
import { PortSwitch } from "../https/port-switch.js";
import { ProxyDirectory } from "../https/proxy-directory.js";
import { FILES } from "../https/proxy-files.js";
import { listensOn } from "../https/proxy-listeners.js";
import { type Given, withLayout, writeLayout } from "../https/proxy-record.js";
import { ProxyWriter } from "../https/proxy-writer.js";
import type { Follower, FollowerContext } from "./follower.js";
import type { Handover, ProxyOrders } from "./messages.js";

interface Proxy {
  readonly orders: ProxyOrders;
  readonly files: ProxyDirectory;
  readonly writer: ProxyWriter;
  readonly given: { value: Given };
  isResumed?: boolean;
}

/** Does the work of the agent's hook for the node's proxies. There are two while a new version replaces the old one. */
export class ProxyFollower implements Follower {
  readonly #context: FollowerContext;
  readonly #stopping: AbortSignal;
  readonly #queries: IngressQueries;
  readonly #ports: PortSwitch;
  readonly #proxies: readonly Proxy[];

  /** `stopping` ends a step that waits for a reload. The next agent continues that. */
  constructor(orders: readonly ProxyOrders[], context: FollowerContext, stopping: AbortSignal) {
    this.#context = context;
    this.#stopping = stopping;
    this.#queries = new IngressQueries(context);
    this.#ports = new PortSwitch(context.clock, context.logger);
    this.#proxies = orders.map((one) => this.#proxyOf(one));
    stopping.addEventListener("abort", () => inBackground(this.#ports.close()));
  }

  isNeeded(): boolean {
    return this.#proxies.some(hasFiles);
  }

  async step(): Promise<void> {
    const results = await Promise.allSettled(this.#proxies.filter(hasFiles).map((proxy) => this.#update(proxy)));
    for (const result of results) if (result.status === "rejected") throw result.reason;
  }

  async stop(): Promise<Handover> {
    this.#queries.stop();
    await this.#ports.close();
    return {};
  }

  async #update(proxy: Proxy): Promise<void> {
    // The rules of a reload expire, so this does not wait for the servers.
    if (!proxy.isResumed) await proxy.writer.resume();
    proxy.isResumed = true;
    const [routes, certificates] = [this.#queries.routes(), this.#queries.certificates()];
    // A load balancer must not choose a proxy that no release reaches.
    if (this.#queries.isRefused()) await proxy.files.write(new Map([[FILES.health, "503"]]));
    else if (routes) await proxy.writer.update(routes, certificates);
  }

  #proxyOf(orders: ProxyOrders): Proxy {
    const files = new ProxyDirectory(() => Promise.resolve(orders));
    const given = {
      value: withLayout(orders.given, orders.layoutFile),
      set: (value: Given): void => void (given.value = value),
    };
    const writer = new ProxyWriter({
      clock: this.#context.clock,
      ports: this.#ports,
      files,
      given,
      allGiven: () => this.#proxies.map((proxy) => proxy.given.value),
      save: () => writeLayout(orders.layoutFile, given.value),
      isRunning: () => true,
      isExiting: () => false,
      prepareReload: () => this.#prepareReload(given.value),
      // A configuration that was removed during the step must not return, or the standby would never exit.
      isInCharge: () => Promise.resolve(!this.#stopping.aborted && hasFiles({ orders })),
      // A step follows each second anyway.
      updateAgain: () => undefined,
    });
    return { orders, files, writer, given };
  }

  async #prepareReload({ addresses = [], former }: Given): Promise<boolean> {
    // The agent could not change the firewall, and so the standby cannot either.
    if (addresses.length === 0) return true;
    // Only an agent can start a proxy that has exited, and the wait for its reload would hold up the other proxy's.
    if (!(await listensOn([...addresses, ...(former?.addresses ?? [])]))) return false;
    await this.#ports.prepare();
    return true;
  }
}

const hasFiles = ({ orders }: Pick<Proxy, "orders">): boolean =>
  existsSync(path.join(orders.directory, INGRESS_CONFIGURATION_FILE));
