import type { ServerContext } from "@steppe/server-context";
import { imageKey, isImageUsed } from "@steppe/state";

import type { Pace, Reconciler } from "./loops/leader-loop.js";

const BATCH = 500;

/** Deletes the rows of the images that no kept version of a job names. Each server deletes the files later. */
export class ImageCollector implements Reconciler {
  readonly name = "image-collector";
  readonly pace: Pace;

  constructor(private readonly context: Pick<ServerContext, "state" | "clock" | "config" | "propose">) {
    this.pace = { intervalMs: context.config.settings.job_gc_interval };
  }

  async reconcile(): Promise<void> {
    const { state, clock, config, propose } = this.context;
    const pushedBeforeMs = Math.round(clock.nowMs() - config.settings.images.gc_threshold);
    const unused = [...state.scan("images")].filter(
      (each) => each.PushMs < pushedBeforeMs && !isImageUsed(state, each),
    );
    if (unused.length > 0)
      await propose("imagesCollect", { keys: unused.slice(0, BATCH).map(imageKey), pushedBeforeMs });
  }
}
