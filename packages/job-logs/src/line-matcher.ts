import { Worker } from "node:worker_threads";

import { BACKGROUND, type Clock, defineErrors, inBackground, KeyedMutex, Mutex, type Timer } from "@steppe/shared";

const errors = defineErrors({
  slowLogPattern: {
    message: "the pattern takes too long on some lines: avoid repetitions that overlap, such as (a+)+ or .*.*",
    status: 400,
  },
  failedLogPattern: { message: "the pattern could not be applied: {reason}", status: 400 },
});

/** An ordinary pattern needs about a millisecond for a block. */
const BLOCK_TIMEOUT_MS = 2000;
const IDLE_MS = 5000;

/** The thread's program. A leading `.*` changes no result, but would take quadratic time. */
const PROGRAM = String.raw`
const { parentPort } = process.getBuiltinModule("node:worker_threads");
parentPort.on("message", ({ source, flags, bytes }) => {
  const pattern = new RegExp(source.replace(/^\.\*\??/, ""), flags);
  const data = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const lines = data.toString().split("\n");
  if (lines.at(-1) === "") lines.pop();
  const starts = [];
  let start = 0;
  let startLine = 0;
  lines.forEach((line, number) => {
    if (!pattern.test(line.endsWith("\r") ? line.slice(0, -1) : line)) return;
    for (; startLine < number; startLine++) start = data.indexOf(10, start) + 1;
    starts.push(start);
  });
  parentPort.postMessage(Uint32Array.from(starts));
});
parentPort.postMessage("ready");`;

/**
 * Applies users' regular expressions to log lines in a worker thread, which is terminated if a block takes too long.
 * All searches share the thread, one block at a time, and it exits when it is idle. RE2JS on the event loop would not
 * backtrack, but its time still grows with the product of a pattern's size and a line's length.
 */
export class LineMatcher {
  readonly #clock: Clock;
  readonly #mutex = new Mutex();
  /** Each namespace has at most one block in the queue of `#mutex`, so namespaces take turns. */
  readonly #namespaces = new KeyedMutex();
  #worker: Worker | undefined;
  #idle: Timer | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The offsets at which the matching lines start. @throws `slowLogPattern`, and the signal's reason */
  match(pattern: RegExp, data: Buffer, signal: AbortSignal, namespace = ""): Promise<Uint32Array> {
    return this.#namespaces.run(namespace, () => this.#match(pattern, data, signal));
  }

  #match({ source, flags }: RegExp, data: Buffer, signal: AbortSignal): Promise<Uint32Array> {
    return this.#mutex.run(async () => {
      signal.throwIfAborted();
      this.#idle?.clear();
      try {
        const worker = this.#worker ?? (await this.#start());
        const bytes = new Uint8Array(data);
        worker.postMessage({ source, flags, bytes }, [bytes.buffer]);
        return await this.#nextMessage(worker, BLOCK_TIMEOUT_MS);
      } catch (error) {
        await this.#stop();
        throw error;
      } finally {
        this.#idle = this.#clock.after(IDLE_MS, () => inBackground(this.#stop()), BACKGROUND);
      }
    });
  }

  async #start(): Promise<Worker> {
    const worker = new Worker(PROGRAM, { eval: true, execArgv: [] });
    this.#worker = worker;
    await this.#nextMessage(worker, 10 * BLOCK_TIMEOUT_MS);
    worker.unref();
    return worker;
  }

  async #stop(): Promise<void> {
    const worker = this.#worker;
    this.#worker = undefined;
    await worker?.on("error", () => undefined).terminate();
  }

  #nextMessage(worker: Worker, timeoutMs: number): Promise<Uint32Array> {
    return new Promise((resolve, reject) => {
      const settle = (outcome: () => void): void => {
        timer.clear();
        worker.off("message", onMessage).off("error", onError);
        outcome();
      };
      const onMessage = (starts: Uint32Array): void => settle(() => resolve(starts));
      const onError = (error: Error): void => settle(() => reject(errors.failedLogPattern({ reason: error.message })));
      // If this process was suspended, the response arrives in the same iteration as the timeout, and wins.
      const expire = (): void => this.#clock.immediate(() => settle(() => reject(errors.slowLogPattern())));
      const timer = this.#clock.after(timeoutMs, expire);
      worker.on("message", onMessage).on("error", onError);
    });
  }
}

const matchers = new WeakMap<Clock, LineMatcher>();

/** The one matcher of an agent. */
export function lineMatcherOf(clock: Clock): LineMatcher {
  const matcher = matchers.get(clock) ?? new LineMatcher(clock);
  matchers.set(clock, matcher);
  return matcher;
}
