import type { Processes } from "../processes/processes.js";
import { askConsul, ClientLoops, pause, pick } from "./client-loops.js";
import type { Linearized, Reading } from "./register.js";

export interface KeyClientsOptions {
  readonly cluster: Processes;
  readonly servers: readonly string[];
  readonly keys: readonly string[];
  readonly count: number;
  readonly random: () => number;
}

const PAUSE_MS = 25;

/** Clients that read and compare-and-set keys of the Consul-compatible API through any server, and write down what they did. */
export class KeyClients {
  readonly history: Linearized[] = [];
  readonly #options: KeyClientsOptions;
  readonly #loops: ClientLoops;

  constructor(options: KeyClientsOptions) {
    this.#options = options;
    this.#loops = new ClientLoops(options.count, (client, count) => this.#turn(client, count));
  }

  /** How many compare-and-sets have succeeded. */
  get writes(): number {
    return this.history.filter((operation) => operation.kind === "cas" && operation.outcome === "done").length;
  }

  stop(): Promise<void> {
    return this.#loops.stop();
  }

  async #turn(client: number, count: number): Promise<void> {
    const { keys, servers, random } = this.#options;
    const asked = { register: pick(keys, random), client, server: pick(servers, random) };
    const reading = await this.#read(asked, random() < 0.5 ? "default" : "consistent");
    if (reading !== undefined && random() < 0.6) await this.#compareAndSet(asked, reading, `${client}-${count}`);
    await pause(PAUSE_MS, random);
  }

  async #read(
    asked: { readonly register: string; readonly client: number; readonly server: string },
    mode: "default" | "consistent",
  ): Promise<Reading | undefined> {
    const calledAt = performance.now();
    const answer = await this.#ask(
      "GET",
      asked.server,
      `${asked.register}${mode === "consistent" ? "?consistent" : ""}`,
    );
    if (answer === undefined || (answer.status !== 200 && answer.status !== 404)) return undefined;
    const [row] = answer.status === 404 ? [] : (JSON.parse(answer.text) as { Value: string; ModifyIndex: number }[]);
    const reading =
      row === undefined
        ? { value: null, index: 0 }
        : { value: Buffer.from(row.Value, "base64").toString(), index: row.ModifyIndex };
    this.history.push({ ...asked, kind: "read", mode, calledAt, answeredAt: performance.now(), ...reading });
    return reading;
  }

  async #compareAndSet(
    asked: { readonly register: string; readonly client: number; readonly server: string },
    expected: Reading,
    value: string,
  ): Promise<void> {
    const calledAt = performance.now();
    const answer = await this.#ask("PUT", asked.server, `${asked.register}?cas=${expected.index}`, value);
    const known = answer?.text === "true" ? "done" : answer?.text === "false" ? "conflict" : "unknown";
    // This answer promises that nothing was done: if the value shows up after all, nobody wrote it.
    if (answer?.text === "No cluster leader") return;
    const answeredAt = known === "unknown" ? Infinity : performance.now();
    const write = { ...asked, kind: "cas", calledAt, answeredAt, expected: expected.value, value } as const;
    this.history.push({ ...write, outcome: known, index: undefined });
  }

  #ask(method: string, server: string, path: string, body?: string): ReturnType<typeof askConsul> {
    return askConsul(this.#options.cluster, server, method, `/v1/kv/${path}`, body);
  }
}
