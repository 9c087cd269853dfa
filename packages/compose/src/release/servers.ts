// The part of a release that needs no file. The leader runs it, so a failed release is reverted without the command.
import { must } from "@steppe/shared";
import type { ComposeRelease, Job } from "@steppe/structs";

import type { Memory, ObservedJob } from "./model.js";
import { revertOf } from "./revert.js";
import { isRevertedFor, judgeVersion } from "./rollout.js";
import { Watch } from "./watch.js";

export type { ObservedJob };
export type WatchMemory = Pick<Memory, "watchedMs" | "own">;

/** A command that still runs comes to the same verdict. It goes first, so that it reports the fault as it saw it. */
const COMMAND_LEAD_MS = 3000;

class ServerWatch extends Watch {
  readonly release: ComposeRelease;
  readonly version: Job;

  constructor(main: ObservedJob, memory: WatchMemory) {
    const version = must(main.versions[0], "the job exists");
    super(version.ID, version.Namespace, main, memory);
    this.version = version;
    this.release = must(version.ComposeRelease ?? undefined, "the version is a release");
  }
}

/** Why the current version has to be reverted now, if it has to. Updates `memory`, which is for the next call. */
export function reasonToRevert(main: ObservedJob, memory: WatchMemory): string | undefined {
  const watch = new ServerWatch(main, memory);
  const hasFailed = judgeVersion(watch, watch.version) === "failed";
  const isDue = watch.lastedMs("failed", hasFailed) >= COMMAND_LEAD_MS;
  return isDue && revertOf(watch, watch.version) ? watch.own.failure?.reason : undefined;
}

/**
 * The version that follows the current one when its deployment fails, and the groups to promote before that. Without
 * `failedGroups` the release has been given up as a whole. A revert is never reverted itself.
 */
export function revertedRelease(
  main: ObservedJob,
  failedGroups: readonly string[] | undefined,
): { job: Job; proven: string[] } | undefined {
  const watch = new ServerWatch(main, { watchedMs: 0, own: {} });
  const { version } = watch;
  const revert = !failedGroups || isRevertedFor(watch, version, failedGroups) ? revertOf(watch, version) : undefined;
  if (revert === undefined) return undefined;
  const TaskGroups = revert.groups.map((group) => ({
    ...group,
    Update: group.Update && { ...group.Update, AutoRevert: false },
  }));
  const job = { ...version, TaskGroups };
  delete job.ComposeRelease;
  return { job, proven: revert.proven };
}
