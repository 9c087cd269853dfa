import { type Processes } from "../processes/processes.js";
import { ClientLoops, pause, pick } from "./client-loops.js";
import type { CompareAndSet, Operation, Read, Reading, StaleRead } from "./register.js";
import { NotYet } from "../until.js";

const NAMESPACE = "default";

export interface ClientsOptions {
  readonly cluster: Processes;
  readonly servers: readonly string[];
  readonly registers: readonly string[];
  readonly count: number;
  /** How many times the server has been started. */
  readonly incarnation: (server: string) => number;
  readonly random: () => number;
  /** Between the operations of one client. */
  readonly pauseMs: number;
  /** A client gives up waiting after this, and knows nothing of what it asked for. */
  readonly patienceMs: number;
}

/** A client asks another server than its own this often. */
const ELSEWHERE = 0.2;
/** A write builds on what the client has read before, however old, this often; else on what it reads right before. */
const WITHOUT_READING = 0.2;

/**
 * Clients that read and compare-and-set registers through any server, each one operation at a time, and write down what
 * they did. A register is a job: its value is in the Meta, its index is the JobModifyIndex.
 */
export class Clients {
  readonly history: Operation[] = [];
  /** What was answered otherwise, counted by text. */
  readonly refusals = new Map<string, number>();
  readonly #options: ClientsOptions;
  readonly #loops: ClientLoops;
  /** What each client has read or written last, by register. */
  readonly #known: Map<string, Reading>[];

  constructor(options: ClientsOptions) {
    this.#options = options;
    this.#known = Array.from({ length: options.count }, () => new Map<string, Reading>());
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
    const { registers, servers, pauseMs, random } = this.#options;
    const own = servers[client % servers.length] as string;
    const register = pick(registers, random);
    const asked = { register, client, server: random() < ELSEWHERE ? pick(servers, random) : own };
    const mode = random() < 0.5 ? "default" : "consistent";
    if (random() < 0.3) await this.#readStale(asked);
    else if (random() < 0.4) await this.#read(asked, mode);
    else {
      const known = this.#known[client] as Map<string, Reading>;
      const last = known.get(register);
      const base = last !== undefined && random() < WITHOUT_READING ? last : await this.#read(asked, mode);
      const written = base && (await this.#compareAndSet(asked, base, `${client}-${count}`));
      if (base !== undefined) known.set(register, written ?? base);
    }
    await pause(pauseMs, random);
  }

  /** One last consistent read of every register through every server that runs. */
  async readAll(): Promise<void> {
    for (const { name: server } of this.#options.cluster.running())
      for (const register of this.#options.registers) {
        if ((await this.#read({ register, client: -1, server }, "consistent")) === undefined)
          throw new NotYet(`${server} does not answer a consistent read at the end`);
      }
  }

  async #read(asked: Pick<Read, "register" | "client" | "server">, mode: Read["mode"]): Promise<Reading | undefined> {
    const query = mode === "consistent" ? "?consistent" : "";
    const calledAt = performance.now();
    const answer = await this.#ask(asked.server, `/v1/job/${asked.register}${query}`);
    const reading = answer && this.#readingOf(answer);
    if (reading === undefined) return undefined;
    this.history.push({ ...asked, kind: "read", mode, calledAt, answeredAt: performance.now(), ...reading });
    return reading;
  }

  async #readStale(asked: Pick<Read, "register" | "client" | "server">): Promise<void> {
    const incarnation = this.#options.incarnation(asked.server);
    const calledAt = performance.now();
    const answer = await this.#ask(asked.server, `/v1/job/${asked.register}?stale`);
    const answeredAt = performance.now();
    const reading = answer && this.#readingOf(answer);
    if (answer === undefined || reading === undefined) return;
    const lastContactMs = Number(answer.headers.get("x-nomad-lastcontact"));
    const headerIndex = Number(answer.headers.get("x-nomad-index"));
    const times = { calledAt, answeredAt, incarnation, lastContactMs, headerIndex };
    this.history.push({ ...asked, kind: "stale", ...times, ...reading } satisfies StaleRead);
  }

  async #compareAndSet(
    asked: Pick<CompareAndSet, "register" | "client" | "server">,
    expected: Reading,
    value: string,
  ): Promise<Reading | undefined> {
    const calledAt = performance.now();
    const body = { Job: jobOf(asked.register, value), EnforceIndex: true, JobModifyIndex: expected.index };
    const answer = await this.#ask(asked.server, "/v1/jobs", body);
    const write = { ...asked, kind: "cas", calledAt, expected: expected.value, value } as const;
    const answeredAt = performance.now();
    if (answer?.status === 200) {
      const { JobModifyIndex: index } = JSON.parse(answer.text) as { JobModifyIndex: number };
      this.history.push({ ...write, outcome: "done", answeredAt, index });
      return { value, index };
    }
    if (answer?.text.startsWith("Enforcing job modify index") === true) {
      const found = /conflicting job modify index: (\d+)/.exec(answer.text)?.[1];
      const index = found === undefined ? undefined : Number(found);
      this.history.push({ ...write, outcome: "conflict", answeredAt, index });
      return undefined;
    }
    // This answer promises that nothing was done: if the value shows up after all, nobody wrote it.
    if (answer?.text === "No cluster leader") return undefined;
    this.history.push({ ...write, outcome: "unknown", answeredAt: Infinity, index: undefined });
    return undefined;
  }

  /** An answer, or undefined if none came. */
  async #ask(
    server: string,
    path: string,
    body?: object,
  ): Promise<{ status: number; text: string; headers: Headers } | undefined> {
    const { cluster, patienceMs } = this.#options;
    try {
      const put = body === undefined ? {} : { method: "PUT", body };
      const answer = await cluster.request(server, path, { ...put, timeoutMs: patienceMs });
      if (answer.status >= 500 || answer.status === 429) this.#count(`${answer.status} ${answer.text}`);
      return answer;
    } catch (error) {
      // Not `instanceof Error`: fetch's errors are of another realm than the test's.
      const { name, cause } = error as { name: string; cause?: { code?: string; message?: string } };
      this.#count(cause?.code ?? cause?.message ?? name);
      return undefined;
    }
  }

  #readingOf({ status, text }: { status: number; text: string }): Reading | undefined {
    if (status === 404) return { value: null, index: 0 };
    if (status !== 200) return undefined;
    const job = JSON.parse(text) as { JobModifyIndex: number; Meta: { value: string } };
    return { value: job.Meta.value, index: job.JobModifyIndex };
  }

  #count(text: string): void {
    const kind = text.replace(/\d+(\.\d+){3}:\d+|\d{4,}/g, "N");
    this.refusals.set(kind, (this.refusals.get(kind) ?? 0) + 1);
  }
}

function jobOf(id: string, value: string): object {
  const task = { Name: "t", Driver: "mock_driver", Config: { run_for: "1s" } };
  const groups = [{ Name: "g", Count: 0, Tasks: [task] }];
  return { ID: id, Namespace: NAMESPACE, Datacenters: ["dc1"], Meta: { value }, TaskGroups: groups };
}
