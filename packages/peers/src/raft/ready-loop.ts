import { type Clock, type Logger, must } from "@steppe/shared";
import { type Message, RaftError, type RawNode, type Ready } from "raft-ts";

export interface ReadyLoopOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Passes queued proposals and reads to the node. Called before each run. */
  readonly submit: (node: RawNode) => void;
  readonly handle: (ready: Ready) => void;
  /** Called after each run, when the node has no further output. */
  readonly finish: () => void;
  readonly fail: (error: unknown) => void;
}

/**
 * Holds the Raft node and decides when its output (`Ready`) is processed. A run is never re-entered, and calls of
 * `schedule` within one event-loop iteration share one run.
 */
export class ReadyLoop {
  /** Undefined before the start, and again after the driver has stopped and all writes have finished. */
  node: RawNode | undefined;
  stopped = false;
  readonly #options: ReadyLoopOptions;
  #scheduled = false;
  #running = false;

  constructor(options: ReadyLoopOptions) {
    this.#options = options;
  }

  /** Runs in the next event-loop iteration. */
  schedule(): void {
    if (this.#scheduled || this.stopped) return;
    this.#scheduled = true;
    this.#options.clock.immediate(() => {
      this.#scheduled = false;
      this.run();
    });
  }

  /** Processes the node's output until there is none left. */
  run(): void {
    const { node } = this;
    if (node === undefined || this.#running || this.stopped) return;
    const { submit, handle, finish, fail } = this.#options;
    this.#running = true;
    try {
      submit(node);
      while (!this.stopped && node.hasReady()) handle(node.ready());
    } catch (error) {
      fail(error);
    } finally {
      this.#running = false;
    }
    finish();
  }

  /** Calls the node and schedules a run. Input that the node rejects counts as a lost message, which Raft tolerates. */
  withNode(fn: (node: RawNode) => void): void {
    if (this.node === undefined || this.stopped) return;
    try {
      fn(this.node);
    } catch (error) {
      if (!(error instanceof RaftError)) return this.#options.fail(error);
      this.#options.logger.debug(`raft: ${error.message}`);
    }
    this.schedule();
  }

  /** Passes the node a response that it has addressed to itself. The caller starts the next run. */
  stepLocal(message: Message): void {
    try {
      must(this.node, "the driver has not been started").step(message);
    } catch (error) {
      if (!(error instanceof RaftError)) throw error;
    }
  }
}
