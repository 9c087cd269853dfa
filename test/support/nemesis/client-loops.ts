import type { Processes } from "../processes/processes.js";

const PATIENCE_MS = 3_000;

/** A number of clients that go on, whatever strikes the servers, until they are stopped. */
export class ClientLoops {
  readonly #done: Promise<unknown>;
  #stopped = false;

  /** Each client does `turn` again and again, one at a time; `count` is how often it has before. */
  constructor(clients: number, turn: (client: number, count: number) => Promise<void>) {
    this.#done = Promise.all(Array.from({ length: clients }, (_, client) => this.#run(client, turn)));
  }

  get stopped(): boolean {
    return this.#stopped;
  }

  /** Resolves when every client has ended its turn. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#done;
  }

  async #run(client: number, turn: (client: number, count: number) => Promise<void>): Promise<void> {
    // Not at once: whoever makes the loops is to have them before a client asks for them.
    await Promise.resolve();
    for (let count = 0; !this.#stopped; count++) await turn(client, count);
  }
}

/** About so long. */
export function pause(ms: number, random: () => number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms * (0.5 + random())));
}

export function pick<T>(items: readonly T[], random: () => number): T {
  return items[Math.floor(random() * items.length)] as T;
}

/** What a server's Consul-compatible API answers; undefined where no answer came: what was asked for may have been done or not. */
export async function askConsul(
  cluster: Processes,
  server: string,
  method: string,
  path: string,
  body?: string,
): Promise<{ readonly status: number; readonly text: string } | undefined> {
  try {
    const signal = AbortSignal.timeout(PATIENCE_MS);
    const url = `http://${cluster.agent(server).consul}${path}`;
    const answer = await fetch(url, { method, signal, ...(body === undefined ? {} : { body }) });
    return { status: answer.status, text: await answer.text() };
  } catch {
    return undefined;
  }
}
