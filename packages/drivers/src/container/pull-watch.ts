// Tells a pull that advances from one that has stalled, for a task that could start with the node's image instead.
import { pipeline, Transform } from "node:stream";

import { type Clock, inBackground, pause } from "@steppe/shared";

import type { ImageSource } from "../contract/image-source.js";
import type { Engine } from "../engine/engine.js";
import { isAboutLayer, type PullProgress } from "../engine/progress.js";

type Send = ImageSource["sendToRegistry"];

/** Docker reports at least every hundredth of a layer, so every 3 seconds in a pull that takes five minutes. */
export const STALL_MS = 5_000;
/** Most registries have responded by then, and get no additional request. */
const PROBE_AFTER_MS = 1_000;
const CHECK_MS = 250;

const UNPACKING = /^(Verifying Checksum|Download complete|Extracting)/;
const FINISHED = /^(Pull complete|Already exists)/;

export class PullWatch {
  #progressMs: number;
  /** The last line about each layer, and about the image. */
  readonly #lines = new Map<string | undefined, PullProgress>();
  #probe: (() => Promise<unknown>) | undefined;

  /**
   * An engine reports nothing during its first requests, which together can take a slow registry longer than
   * `STALL_MS`. `probe` makes the same requests through `observe`, so that each response counts.
   */
  constructor(
    private readonly clock: Clock,
    private readonly engine: Pick<Engine, "isKnownAsPodman">,
    probe: () => Promise<unknown>,
  ) {
    this.#progressMs = clock.monotonicMs();
    this.#probe = probe;
  }

  get isStalled(): boolean {
    return this.#silentMs >= STALL_MS;
  }

  /**
   * Returns whether the line shows progress. The containerd image store repeats its lines while nothing arrives, and
   * Docker counts down to a retry.
   */
  noteLine(line: PullProgress): boolean {
    const last = this.#lines.get(line.id);
    const isRepeated = last?.status === line.status && last?.progressDetail?.current === line.progressDetail?.current;
    this.#lines.set(line.id, line);
    const isProgress = !isRepeated && !line.status?.startsWith("Retrying");
    if (isProgress) this.#noteProgress();
    return isProgress;
  }

  /** Docker downloads three layers at a time, so a pull that waits for its turn advances with the others. */
  noteOtherPull(): void {
    const statuses = [...this.#lines.values()].map(({ status }) => status);
    if (statuses.includes("Waiting") && !statuses.includes("Downloading")) this.#noteProgress();
  }

  /** Call it when the engine has ended its report. */
  noteEnd(): void {
    this.#lines.clear();
    this.#noteProgress();
  }

  /** Makes the responses to the agent's own requests count as progress, with each part of their bodies. */
  observe(send: Send): Send {
    return async (url, request) => {
      const response = await send(url, request);
      this.#noteProgress();
      const body = new Transform({
        transform: (chunk, _encoding, done) => {
          this.#noteProgress();
          done(null, chunk);
        },
      });
      // The reader of `body` gets the error.
      pipeline(response.body, body, () => undefined);
      return { ...response, body };
    };
  }

  /** Resolves when the pull has stalled, or when the signal aborts. */
  async untilStalled(signal: AbortSignal): Promise<void> {
    while (!signal.aborted && !this.isStalled) {
      if (this.#probe && this.#silentMs >= PROBE_AFTER_MS) {
        // Only the engine's pull decides about success.
        inBackground(this.#probe().catch(() => undefined));
        this.#probe = undefined;
      }
      await pause(this.clock, CHECK_MS, signal);
    }
  }

  /**
   * Docker can be silent for long while it stores the layers, for which it needs no registry. Podman calls a download
   * complete when it has stored the layer, and does not mention one whose request hangs.
   */
  get #silentMs(): number {
    const open = [...this.#lines.values()].filter((line) => isAboutLayer(line) && !FINISHED.test(line.status ?? ""));
    const isUnpacking = open.length > 0 && open.every(({ status = "" }) => UNPACKING.test(status));
    return isUnpacking && !this.engine.isKnownAsPodman ? 0 : this.clock.monotonicMs() - this.#progressMs;
  }

  #noteProgress(): void {
    this.#progressMs = this.clock.monotonicMs();
  }
}
