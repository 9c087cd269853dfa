import type { ReportResponse } from "@steppe/structs";

import type { PoolRequest, ServerPool } from "./server-pool.js";

const ATTEMPTS = 3;

/** Numbers the reports of one kind, so that the leader can drop one that a newer one has overtaken. */
export class OrderedReports {
  readonly #pool: ServerPool;
  #number = 0;
  /** The leader's term, as its last refusal has named it. */
  #term = 0;

  constructor(pool: ServerPool) {
    this.#pool = pool;
  }

  /** Send one at a time. Throws what the pool throws. */
  async send<T extends object | null>(request: Omit<PoolRequest, "method" | "body">, report: object): Promise<T> {
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      const body = { ...report, Order: { Term: this.#term, Number: ++this.#number } };
      const { data } = await this.#pool.request<T & (ReportResponse | null)>({ ...request, method: "PUT", body });
      if (data?.RepeatInTerm === undefined) return data;
      this.#term = data.RepeatInTerm;
    }
    throw new Error("the leader keeps changing");
  }
}
