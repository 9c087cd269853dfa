import { Worker } from "node:worker_threads";

import { BACKGROUND, defineErrors, inBackground, systemClock, type Timer } from "@steppe/shared";
import { findPackageFile } from "@steppe/shared/package-file";

import type { Values } from "./block.js";
import { JOB_FILE_CHARACTERS_MAX } from "./job-file.js";

const parserErrors = defineErrors({
  tooLarge: { message: "a job file may have at most {max} characters", status: 413 },
  busy: { message: "too many job files are waiting to be parsed; try again in a moment", status: 429 },
  tooSlow: { message: "parsing took more than {seconds} s; make the file's loops smaller", status: 400 },
  starved: { message: "the server is too busy to parse job files; try again in a moment", status: 503 },
  closed: { message: "the server is shutting down", status: 503 },
  invalid: { message: "{text}", status: 400 },
});

export interface ParseRequest {
  readonly text: string;
  readonly filename: string;
  /** Values for the file's variables, as lines of `name = value`, or "" if there are none. */
  readonly variables: string;
  /** Values from `-var name=text` flags. They override `variables`. */
  readonly variableFlags?: Readonly<Record<string, string>>;
  readonly canonicalize: boolean;
}

export interface ParseTask extends ParseRequest {
  readonly id: number;
}

/** The worker thread sends one message when it starts a task, and one with the job or the error. */
export type ParseReply = { readonly id: number } & (
  { readonly begun: true } | { readonly job: Values } | { readonly message: string }
);

interface PendingParse {
  readonly task: ParseTask;
  readonly resolve: (job: Values) => void;
  readonly reject: (error: Error) => void;
}

const QUEUE_LENGTH_MAX = 64;
const PARSE_MAX_MS = 10_000;
/**
 * How long a file may wait for a worker that gets no CPU time. A worker that has not yet started on the file is kept,
 * so that the next file does not have to wait for a new one.
 */
const STARVED_MAX_MS = 60_000;
/** An idle worker is terminated after this time, to free its memory. */
const IDLE_MS = 30_000;

/**
 * Parses job files in a worker thread, so that no file can block the caller's event loop. It parses one file at a time
 * under a time limit, and its queue is bounded.
 */
export class JobParser {
  #worker: Worker | undefined;
  #current: PendingParse | undefined;
  readonly #queue: PendingParse[] = [];
  #timer: Timer | undefined;
  #nextId = 1;
  #closed = false;

  /**
   * Resolves to the job in the API's form. Rejects with status 400 if the file is invalid, 413 if it is too large, and
   * 429 if the queue is full.
   */
  parse(request: ParseRequest): Promise<Values> {
    if (this.#closed) return Promise.reject(parserErrors.closed());
    if (request.text.length + request.variables.length > JOB_FILE_CHARACTERS_MAX)
      return Promise.reject(parserErrors.tooLarge({ max: JOB_FILE_CHARACTERS_MAX }));
    if (this.#queue.length >= QUEUE_LENGTH_MAX) return Promise.reject(parserErrors.busy());
    return new Promise((resolve, reject) => {
      this.#queue.push({ task: { ...request, id: this.#nextId++ }, resolve, reject });
      this.#next();
    });
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#timer?.clear();
    for (const pending of this.#queue.splice(0)) pending.reject(parserErrors.closed());
    this.#current?.reject(parserErrors.closed());
    this.#current = undefined;
    await this.#worker?.terminate();
  }

  #next(): void {
    if (this.#current !== undefined) return;
    this.#timer?.clear();
    this.#current = this.#queue.shift();
    if (this.#current === undefined) {
      this.#timer = systemClock.after(IDLE_MS, () => this.#stopWorker(), BACKGROUND);
      return;
    }
    this.#worker ??= this.#start();
    this.#worker.postMessage(this.#current.task);
    this.#timer = systemClock.after(
      STARVED_MAX_MS,
      () => this.#settle(({ reject }) => reject(parserErrors.starved())),
      BACKGROUND,
    );
  }

  /**
   * Starts the time limit for the file that the worker has just begun. The file counts as too slow only if the process
   * has also used that much CPU time, because on a busy machine a thread may not be scheduled for a long time.
   */
  #startTimeLimit(): void {
    this.#timer?.clear();
    const before = process.cpuUsage();
    const [beginMs, pending] = [performance.now(), this.#current];
    const check = (): void => {
      if (this.#current !== pending) return;
      const { user, system } = process.cpuUsage(before);
      const overCpuLimit = (user + system) / 1000 >= PARSE_MAX_MS;
      const starved = performance.now() - beginMs >= STARVED_MAX_MS;
      if (!overCpuLimit && !starved) {
        this.#timer = systemClock.after(PARSE_MAX_MS / 10, check, BACKGROUND);
        return;
      }
      this.#stopWorker();
      const error = overCpuLimit ? parserErrors.tooSlow({ seconds: PARSE_MAX_MS / 1000 }) : parserErrors.starved();
      this.#settle(({ reject }) => reject(error));
    };
    this.#timer = systemClock.after(PARSE_MAX_MS, check, BACKGROUND);
  }

  #start(): Worker {
    const path = findPackageFile("@steppe/hcl/parse-worker", import.meta.url);
    const worker = new Worker(path, { resourceLimits: { maxOldGenerationSizeMb: 256 } });
    worker.on("message", (reply: ParseReply) => {
      if (reply.id !== this.#current?.task.id) return;
      if ("begun" in reply) return this.#startTimeLimit();
      this.#settle(({ resolve, reject }) =>
        "job" in reply ? resolve(reply.job) : reject(parserErrors.invalid({ text: reply.message })),
      );
    });
    worker.on("error", (error: Error) => {
      if (this.#worker !== worker) return;
      this.#worker = undefined;
      this.#settle((pending) => pending.reject(error));
    });
    // Adding a listener refs the worker, and an idle worker must not keep the process alive.
    worker.unref();
    return worker;
  }

  #settle(complete: (pending: PendingParse) => void): void {
    const pending = this.#current;
    this.#current = undefined;
    if (pending !== undefined) complete(pending);
    this.#next();
  }

  /** Terminates the worker. The next file starts a new one. */
  #stopWorker(): void {
    const worker = this.#worker;
    this.#worker = undefined;
    inBackground(worker?.terminate());
  }
}
