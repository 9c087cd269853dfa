import type { Processes } from "../processes/processes.js";
import { askConsul, ClientLoops, pause, pick } from "./client-loops.js";

/** A time during which a client was sure to hold the lock, by one clock. */
export interface Held {
  readonly client: number;
  /** When the answer came that the lock is the client's. */
  readonly fromMs: number;
  /** When it stopped being sure: it released the lock, or the guaranteed part of its session's time was over. */
  untilMs: number;
  /** The sequencer: LockIndex grows with each who takes the lock. */
  readonly lockIndex: number;
}

/** A session ends at the earliest so long after its last renewal was sent; the least that the API allows. */
const TTL_MS = 10_000;
const RENEW_MS = 1_500;
const HOLD_MS = 900;
const PAUSE_MS = 60;
/** Nobody gets the lock of a session that ended within this time: its client may not have heard of that yet. */
const LOCK_DELAY_MS = 1_000;

export interface LockClientsOptions {
  readonly cluster: Processes;
  readonly servers: readonly string[];
  readonly key: string;
  readonly count: number;
  readonly random: () => number;
}

/**
 * Clients that take one lock in turn, as the documentation tells it: a session with a TTL, renewed while it is used; acquire, hold, release.
 * Some never release: they drop their session and start over, as a client that has crashed. What each was sure of is written down.
 */
export class LockClients {
  readonly held: Held[] = [];
  /** How many sessions were left to end by themselves. */
  abandoned = 0;
  readonly #options: LockClientsOptions;
  readonly #loops: ClientLoops;

  constructor(options: LockClientsOptions) {
    this.#options = options;
    this.#loops = new ClientLoops(options.count, (client) => this.#turn(client));
  }

  stop(): Promise<void> {
    return this.#loops.stop();
  }

  async #turn(client: number): Promise<void> {
    const session = await this.#createSession();
    if (session === undefined) return this.#pause(PAUSE_MS * 5);
    await this.#useSession(client, session);
    if (!this.#loops.stopped) this.abandoned++;
  }

  async #useSession(client: number, session: { readonly id: string; renewedAtMs: number }): Promise<void> {
    const { key, random } = this.#options;
    while (!this.#loops.stopped) {
      if (!(await this.#keep(session))) return;
      const acquired = await this.#put(`/v1/kv/${key}?acquire=${session.id}`, String(client));
      if (acquired === "invalid") return;
      if (acquired === "true") {
        const held = await this.#hold(client, session);
        if (held === undefined || random() < 0.05) return;
        if ((await this.#put(`/v1/kv/${key}?release=${session.id}`, "")) !== "true") return;
      }
      await this.#pause(PAUSE_MS);
    }
  }

  /** Holds the lock for a while; undefined where the client could not go on being sure of it. */
  async #hold(client: number, session: { readonly id: string; renewedAtMs: number }): Promise<Held | undefined> {
    const fromMs = performance.now();
    const lockIndex = await this.#lockIndex(session.id);
    const sureUntilMs = (): number => session.renewedAtMs + TTL_MS;
    if (lockIndex === undefined) return undefined;
    const held: Held = { client, fromMs, untilMs: Math.min(performance.now(), sureUntilMs()), lockIndex };
    this.held.push(held);
    const endMs = fromMs + HOLD_MS * (0.5 + this.#options.random());
    while (performance.now() < endMs) {
      await this.#pause(PAUSE_MS);
      held.untilMs = Math.min(performance.now(), sureUntilMs());
      if (performance.now() > sureUntilMs()) return undefined;
    }
    return held;
  }

  /** The sequencer of the lock, as its holder reads it. */
  async #lockIndex(session: string): Promise<number | undefined> {
    const text = await this.#ask("GET", `/v1/kv/${this.#options.key}?consistent`);
    if (text === undefined || !text.startsWith("[")) return undefined;
    const [row] = JSON.parse(text) as { LockIndex: number; Session?: string }[];
    return row?.Session === session ? row.LockIndex : undefined;
  }

  async #createSession(): Promise<{ readonly id: string; renewedAtMs: number } | undefined> {
    const calledAtMs = performance.now();
    // No check of a node ends it: the faults strike those too, and only the TTL is to count here.
    const body = { TTL: `${TTL_MS}ms`, LockDelay: `${LOCK_DELAY_MS}ms`, NodeChecks: [] };
    const text = await this.#ask("PUT", "/v1/session/create", JSON.stringify(body));
    if (text === undefined || !text.startsWith("{")) return undefined;
    return { id: (JSON.parse(text) as { ID: string }).ID, renewedAtMs: calledAtMs };
  }

  /** Renews the session in time; false where it is over, or may be. */
  async #keep(session: { readonly id: string; renewedAtMs: number }): Promise<boolean> {
    if (performance.now() - session.renewedAtMs < RENEW_MS) return true;
    const calledAtMs = performance.now();
    const text = await this.#ask("PUT", `/v1/session/renew/${session.id}`);
    if (text?.startsWith("[") === true) session.renewedAtMs = calledAtMs;
    else if (text?.includes("not found") === true) return false;
    return performance.now() - session.renewedAtMs < TTL_MS;
  }

  async #put(path: string, body: string): Promise<"true" | "false" | "invalid" | "unknown"> {
    const text = await this.#ask("PUT", path, body);
    if (text === "true" || text === "false") return text;
    return text?.startsWith("invalid session") === true ? "invalid" : "unknown";
  }

  /** The text of an answer of any server; undefined where none came. */
  async #ask(method: string, path: string, body?: string): Promise<string | undefined> {
    const { cluster, servers, random } = this.#options;
    return (await askConsul(cluster, pick(servers, random), method, path, body))?.text;
  }

  #pause(ms: number): Promise<void> {
    return pause(ms, this.#options.random);
  }
}

/** Throws unless no two clients were sure of the lock at one time, and each who took it has a greater sequencer. Returns how many did. */
export function checkLocks(held: readonly Held[]): number {
  const inOrder = [...held].sort((a, b) => a.fromMs - b.fromMs);
  for (const [position, one] of inOrder.entries()) {
    for (const other of inOrder.slice(position + 1)) {
      if (other.fromMs >= one.untilMs) break;
      throw new Error(`two hold the lock at once: ${JSON.stringify(one)} and ${JSON.stringify(other)}`);
    }
    const next = inOrder[position + 1];
    if (next !== undefined && next.lockIndex <= one.lockIndex)
      throw new Error(`the sequencer did not grow: ${JSON.stringify(one)} before ${JSON.stringify(next)}`);
  }
  return inOrder.length;
}
