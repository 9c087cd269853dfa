import { mkdir, readFile, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { BACKGROUND, type Clock, errorMessage, type Logger, sleep } from "@steppe/shared";

import { type LogEntry, LogWriter } from "../contract/log-writer.js";
import type { TaskLogs } from "../contract/task-logs.js";
import { type Engine, engineStatus } from "../engine/engine.js";
import { type OutputFrame, outputFrames, terminalOutput } from "../engine/frames.js";
import { LogPosition, type StoredPosition } from "./log-position.js";

export interface LogCopyOptions {
  readonly engine: Engine;
  readonly containerId: string;
  /** The container has a tty, so its output is a single stream. */
  readonly terminal: boolean;
  readonly logs: TaskLogs;
  readonly stateDirectory: string;
  readonly clock: Clock;
  readonly logger: Logger;
}

const RETRY_MS = 1_000;
/** How many consecutive error responses are tolerated. An engine that is still starting sends some. */
const REFUSALS_MAX = 10;
/** How many of the latest entries are requested if the engine cannot read its log from the start. */
const TAIL_ENTRIES = 1_000;
/** Statuses that a retry cannot fix: the container does not exist, or its log driver cannot be read. */
const PERMANENT_STATUSES: readonly (number | undefined)[] = [400, 404, 501];

const TIME = /^(\d{4}-\d\d-\d\dT\S+) /;

type Files = Readonly<Record<"stdout" | "stderr", LogWriter>>;

/**
 * Copies a container's output from the engine's log to the task's log files. The engine retains output while no agent
 * runs. The position is stored in the task's state directory, so that a restarted agent continues where the previous
 * one stopped. Timestamps alone would not be enough, because Podman's have a resolution of one second.
 */
export class LogCopy {
  readonly #options: LogCopyOptions;
  readonly #stop = new AbortController();
  readonly #done: Promise<void>;
  #position = new LogPosition();
  #refusals = 0;
  /** How many of the latest entries to request. Undefined for all. */
  #tail: number | undefined;
  #ended = false;

  constructor(options: LogCopyOptions) {
    this.#options = options;
    this.#done = this.#run().catch((error: unknown) => {
      const fields = { container: options.containerId, error: errorMessage(error) };
      options.logger.warn("cannot copy a container's output", fields);
    });
  }

  /** Call this when the container has exited. Resolves when all output is copied, or after the timeout. */
  async finish(timeoutMs: number): Promise<void> {
    this.#ended = true;
    const timer = this.#options.clock.after(timeoutMs, () => this.#stop.abort(), BACKGROUND);
    await this.#done;
    timer.clear();
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#done;
  }

  async #run(): Promise<void> {
    const { logs, clock, stateDirectory } = this.#options;
    await mkdir(stateDirectory, { recursive: true, mode: 0o711 });
    await this.#loadPosition();
    const timesOf = (stream: keyof Files): string | undefined =>
      logs.timesDirectory && path.join(logs.timesDirectory, stream);
    const stdout = await LogWriter.open(logs.stdoutPath, logs.rotation, timesOf("stdout"));
    let stderr: LogWriter | undefined;
    try {
      stderr = await LogWriter.open(logs.stderrPath, logs.rotation, timesOf("stderr"));
      while (!this.#stop.signal.aborted) {
        const last = this.#ended;
        const outcome = await this.#follow({ stdout, stderr });
        // The output is complete only if the stream was opened after the container's exit. An earlier one may have been
        // cut off.
        if (outcome === "impossible" || (outcome === "complete" && last)) return;
        if (!this.#ended || outcome === "broken") await sleep(clock, RETRY_MS);
      }
    } finally {
      await Promise.all([stdout.close(), stderr?.close()]);
    }
  }

  /** Copies from one connection until it closes. */
  async #follow(files: Files): Promise<"complete" | "broken" | "impossible"> {
    const { engine, containerId, terminal, logger } = this.#options;
    const since = this.#position.reconnect();
    const query = [since !== undefined && `&since=${since}`, this.#tail !== undefined && `&tail=${this.#tail}`];
    const path = `/containers/${containerId}/logs?follow=1&stdout=1&stderr=1&timestamps=1${query.filter(Boolean).join("")}`;
    try {
      const body = await engine.stream({ path, endless: true, signal: this.#stop.signal });
      this.#refusals = 0;
      for await (const frames of terminal ? terminalOutput(body) : outputFrames(body)) {
        await this.#write(files, frames);
        const failure = frames.find(({ stream }) => stream === "engine");
        if (failure) return this.#readFromEnd(failure.payload.toString().trim());
      }
      return "complete";
    } catch (error) {
      if (this.#stop.signal.aborted) return "broken";
      logger.debug("a container's log stream was interrupted", { container: containerId, error: errorMessage(error) });
      const status = engineStatus(error);
      if (status !== undefined) this.#refusals++;
      return PERMANENT_STATUSES.includes(status) || this.#refusals > REFUSALS_MAX ? "impossible" : "broken";
    }
  }

  /**
   * A crash or a full disk has left an entry that the engine cannot read. Only a request that starts after it succeeds.
   */
  #readFromEnd(reason: string): "broken" {
    const { containerId, logger } = this.#options;
    logger.warn("the engine cannot read all of a container's output", { container: containerId, reason });
    this.#tail = this.#tail === undefined ? TAIL_ENTRIES : Math.floor(this.#tail / 10);
    return "broken";
  }

  async #write(files: Files, frames: readonly OutputFrame[]): Promise<void> {
    const fresh: Record<keyof Files, LogEntry[]> = { stdout: [], stderr: [] };
    for (const { stream, payload } of frames) {
      if (stream === "engine") break;
      const time = TIME.exec(payload.subarray(0, 64).toString("latin1"))?.[1];
      const text = this.#position.take(time, time === undefined ? payload : payload.subarray(time.length + 1));
      if (text.length > 0) fresh[stream].push({ data: text, timeMs: this.#timeOf(time ?? this.#position.stored.time) });
    }
    if (fresh.stdout.length + fresh.stderr.length === 0) return;
    if (fresh.stdout.length > 0) await files.stdout.append(fresh.stdout);
    if (fresh.stderr.length > 0) await files.stderr.append(fresh.stderr);
    await writeFile(this.#positionFile, JSON.stringify(this.#position.stored));
  }

  /** Podman's timestamps have whole seconds. Within that second, an entry gets the time of its arrival. */
  #timeOf(timestamp: string): number {
    const nowMs = Math.floor(this.#options.clock.nowMs());
    const timeMs = Date.parse(timestamp);
    if (!(timeMs > 0)) return nowMs;
    return timestamp.includes(".") ? timeMs : Math.max(timeMs, Math.min(nowMs, timeMs + 999));
  }

  get #positionFile(): string {
    return path.join(this.#options.stateDirectory, `${this.#options.containerId}.position`);
  }

  async #loadPosition(): Promise<void> {
    const text = await readFile(this.#positionFile, "utf8").catch(() => "");
    try {
      if (text !== "") this.#position = new LogPosition(JSON.parse(text) as StoredPosition);
    } catch {
      // The earlier agent died while writing the file. Some output is copied twice, but none is lost.
    }
  }
}
