// The one loop in which commands wait for the cluster.
import type { EndpointsWith, ListResponse, ResponseOf, RowOf } from "@steppe/api";
import { sleep, systemClock, watchedPartMs } from "@steppe/shared";

import type { ApiResponse } from "../connection.js";
import type { Invocation } from "../invocation.js";
import { readThroughOutage } from "../outage.js";
import type { ApiRequest, NamespacedId } from "../request.js";

/** The pause between two looks is a quarter of the time in which nothing has changed, within these limits. */
const PAUSE_MS = { least: 50, most: 500 };
/** A shorter wait is not announced, and announcements are at least this far apart. */
const ANNOUNCE_MS = 5000;

class Pending {
  constructor(
    readonly what: string | undefined,
    readonly cause: NamespacedId | string | undefined,
  ) {}
}

/**
 * The result of a look that has to be repeated. `what` completes "Waiting for"; a command that prints its own progress
 * leaves it out. `cause` is the reason, or a job whose health is the reason.
 */
export const waitingFor = (what?: string, cause?: NamespacedId | string): Pending => new Pending(what, cause);

/** Calls `look` until it returns something other than `waitingFor`. A look is repeated after an outage too. */
export function wait<T>(invocation: Invocation, look: (state: Wait) => Promise<T | Pending>): Promise<T> {
  // The mark makes a command join the table of `test/waits`.
  if (!invocation.command.waits) throw new Error(`the command "${invocation.command.name}" lacks the mark \`waits\``);
  return new Wait(invocation).run(look);
}

export class Wait {
  /** How many announcements have been printed. */
  announcements = 0;
  readonly #invocation: Invocation;
  #waitedMs = 0;
  #changedMs = 0;
  #index = 0;
  #what: string | undefined;
  #whatSinceMs = 0;
  #announced = { text: "", atMs: 0 };

  constructor(invocation: Invocation) {
    this.#invocation = invocation;
  }

  /** Whether the wait has lasted this long. */
  hasLasted(ms: number): boolean {
    return this.#waitedMs >= ms;
  }

  /** Whether the command has been waiting for `what`, and nothing else, this long. */
  hasWaitedFor(what: string, ms: number): boolean {
    return what === this.#what && this.hasLasted(this.#whatSinceMs + ms);
  }

  /** A read that takes the place of the pause, and ends it at a change. A wait can watch one endpoint. */
  async watch<N extends EndpointsWith<{ blocking: true }>>(name: N, request: ApiRequest<N>): Promise<ResponseOf<N>> {
    return this.#dataOf(await this.#invocation.api.block(name, request, this.#index, this.#pauseMs));
  }

  /** Like `watch`, but returns only the rows that have changed, if the server still knows them. */
  async watchChanges<N extends EndpointsWith<{ rowKey: readonly string[] }>>(
    name: N,
    request: ApiRequest<N>,
  ): Promise<ListResponse<RowOf<N>>> {
    return this.#dataOf(await this.#invocation.api.blockForChanges(name, request, this.#index, this.#pauseMs));
  }

  async run<T>(look: (state: Wait) => Promise<T | Pending>): Promise<T> {
    for (;;) {
      const [startMs, index] = [systemClock.monotonicMs(), this.#index];
      const result = await readThroughOutage(this.#invocation, () => look(this));
      if (!(result instanceof Pending)) return result;
      const isChanged = index !== this.#index || result.what !== this.#what;
      if (result.what !== this.#what) [this.#what, this.#whatSinceMs] = [result.what, this.#waitedMs];
      if (isChanged) this.#changedMs = this.#waitedMs;
      await this.#announce(result);
      const leftMs = startMs + this.#pauseMs - systemClock.monotonicMs();
      if (index === this.#index && leftMs > 0) await sleep(systemClock, leftMs);
      this.#waitedMs += watchedPartMs(systemClock.monotonicMs() - startMs);
    }
  }

  get #pauseMs(): number {
    return Math.round(Math.min(Math.max((this.#waitedMs - this.#changedMs) / 4, PAUSE_MS.least), PAUSE_MS.most));
  }

  #dataOf<T>({ data, index }: ApiResponse<T>): T {
    this.#index = index;
    return data;
  }

  async #announce({ what, cause }: Pending): Promise<void> {
    if (what === undefined || !this.hasLasted(this.#announced.atMs + ANNOUNCE_MS)) return;
    // The outcome does not depend on the reason, so a failed request is ignored.
    const reason =
      typeof cause === "object"
        ? (await readHealth(this.#invocation, cause).catch(() => undefined))?.Description
        : cause;
    const text = `Waiting for ${what}${reason ? ` (${reason})` : ""}`;
    if (text !== this.#announced.text) {
      this.#invocation.note(text);
      this.announcements++;
    }
    this.#announced = { text, atMs: this.#waitedMs };
  }
}

/** The job's health as the server computes it. Older servers do not report it. */
export async function readHealth(
  { api }: Invocation,
  { ID, Namespace }: NamespacedId,
): Promise<RowOf<"listJobStatuses">["Health"] | undefined> {
  const query = { namespace: Namespace, filter: `ID == ${JSON.stringify(ID)}`, brief: true, include_children: true };
  return (await api.request("listJobStatuses", { query }))[0]?.Health;
}
