import { type Random, SteppeError } from "@steppe/shared";
import type { ConsistencyMode } from "@steppe/pipeline";

import type { Outcome } from "./checker.js";
import { exponential } from "./faults.js";
import type { ClientResponse, ClientRequest, SimulatedServer, Environment } from "./server.js";

/** A client gives up after one of these, though its request may still take effect, and then picks a new server. */
const TIMEOUTS_MS = [400, 1000, 8000];
const POLL_MS = 50;
const MODES: readonly ConsistencyMode[] = ["default", "default", "consistent", "stale"];

/** Error codes that guarantee that the write was not committed and never will be. */
const REFUSED = new Set(["noLeader", "overloaded", "stopped", "notSent"]);

/** Simulated clients. Each reads and writes rows, one request at a time, and reports the results to the checker. */
export class Clients {
  readonly #environment: Environment;
  #writes = 0;

  constructor(environment: Environment) {
    this.#environment = environment;
  }

  start(): void {
    for (let i = 1; i <= this.#environment.faults.options.clients; i++) {
      const random = this.#environment.world.randomFor(`client ${i}`);
      this.#next(random, new Map());
    }
  }

  /** `known` has each row's index as this client last saw it, for its next compare-and-set. */
  #next(random: Random, known: Map<string, number>): void {
    const { world, faults } = this.#environment;
    world.after(exponential(random, faults.options.thinkMs), () => {
      this.#request(random, known)
        .catch((error: unknown) => world.fail(error))
        .finally(() => this.#next(random, known));
    });
  }

  async #request(random: Random, known: Map<string, number>): Promise<void> {
    const { servers, checker, faults } = this.#environment;
    const choice = random.next();
    const key = `key-${Math.floor(random.next() * faults.options.keys)}`;
    const kind = random.next();
    const mode = MODES[Math.floor(random.next() * MODES.length)]!;
    const timeoutMs = TIMEOUTS_MS[Math.floor(random.next() * TIMEOUTS_MS.length)]!;
    const running = servers().filter(({ driver }) => driver !== undefined);
    const server = running[Math.floor(choice * running.length)];
    if (server === undefined) return;
    const bound = checker.begin();
    if (kind < 0.5) {
      const response = await this.#send(server, { mode, key }, timeoutMs);
      if (response === undefined || response instanceof Error) return;
      checker.read(mode, key, response, bound);
      known.set(key, response.rowIndex);
      return;
    }
    const token = `w${++this.#writes}`;
    checker.writing(token);
    const checkIndex = kind < 0.8 ? null : (known.get(key) ?? 0);
    const response = await this.#send(server, { mode, key, write: { token, checkIndex } }, timeoutMs, (late) =>
      checker.wrote(token, "acknowledged", late.index, bound),
    );
    const outcome = outcomeOf(response);
    const index = outcome === "acknowledged" ? (response as ClientResponse).index : 0;
    checker.wrote(token, outcome, index, bound);
  }

  /**
   * Resolves with the server's response or error, or with undefined after a timeout or a crash. `onLate` gets a
   * response that follows the timeout, because a more patient client would have believed it.
   */
  #send(
    server: SimulatedServer,
    request: ClientRequest,
    timeoutMs: number,
    onLate?: (response: ClientResponse) => void,
  ): Promise<ClientResponse | Error | undefined> {
    const { world } = this.#environment;
    const process = server.process!;
    return new Promise((resolve) => {
      const deadlineMs = world.nowMs + timeoutMs;
      const respond = (response: ClientResponse): void => (done ? onLate?.(response) : resolve(response));
      process.after(
        0.1,
        () =>
          void server
            .request(request)
            .then(respond, resolve)
            .catch((error: unknown) => world.fail(error)),
      );
      const poll = (): void => {
        if (!process.alive || world.nowMs > deadlineMs) resolve(undefined);
        else if (!done) world.after(POLL_MS, poll);
      };
      let done = false;
      const settle = resolve;
      resolve = (value) => {
        done = true;
        settle(value);
      };
      world.after(POLL_MS, poll);
    });
  }
}

function outcomeOf(response: ClientResponse | Error | undefined): Outcome {
  if (response === undefined) return "unknown";
  if (!(response instanceof Error)) return "acknowledged";
  return response instanceof SteppeError && REFUSED.has(response.code) ? "refused" : "unknown";
}
