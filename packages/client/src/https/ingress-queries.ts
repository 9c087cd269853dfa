import type { IngressCertificates, IngressRoutes } from "@steppe/structs";

import type { NodeCallOptions } from "../servers/server-pool.js";
import { type Dependency, WatchedQueries } from "../servers/watched-queries.js";

/** Follows what a node's proxy needs. The first read of a part starts its watch, also after `stop`. */
export class IngressQueries {
  readonly #queries: WatchedQueries;
  readonly #routes: Dependency;
  readonly #certificates: Dependency;

  constructor({ pool, nodeId, ...options }: NodeCallOptions & { readonly onChange: () => void }) {
    // Without a token the pool proves the node's identity.
    const asNode: typeof pool.request = ({ token: _, ...query }) => pool.request(query);
    this.#queries = new WatchedQueries({ ...options, pool: { request: asNode }, token: () => "" });
    const dependency = (part: string, query = ""): Dependency => ({
      label: `the ${part} of the ingress`,
      path: `/v1/node/${nodeId}/ingress/${part}${query}`,
    });
    // A follower holds a consistent query itself, so the routes do not wait on a connection to a dead leader.
    this.#routes = dependency("routes", "?consistent");
    this.#certificates = dependency("certificates");
  }

  routes(): IngressRoutes | null {
    return this.#queries.read(this.#routes).value as IngressRoutes | null;
  }

  certificates(): IngressCertificates | null {
    return this.#queries.read(this.#certificates).value as IngressCertificates | null;
  }

  /** Whether the servers refuse the routes, because they have removed the node or given up its proxy. */
  isRefused(): boolean {
    return [403, 404].some((status) => this.#queries.hasFailedWith(this.#routes, status));
  }

  /** Why a part is missing, unless it is only still being read. */
  obstacle(): string | undefined {
    const both = [this.#routes, this.#certificates];
    const isMissing = both.map((one) => this.#queries.read(one)).some(({ known, value }) => known && !value);
    return isMissing ? "run `steppe setup ingress`" : both.map((one) => this.#queries.failureOf(one)).find(Boolean);
  }

  stop(): void {
    this.#queries.stop();
  }
}
