// The part of a release that needs no file. The leader runs it, so a failed release is reverted without the command.
import { must } from "@steppe/shared";
import type { ComposeRelease, Job, TaskGroup } from "@steppe/structs";

import { hasStoppedDatabase } from "./databases.js";
import { hasAutoRevert } from "./groups.js";
import type { Memory, ObservedJob } from "./model.js";
import { isRevert } from "./releases.js";
import { type Resumption, resumptionOf } from "./resumption.js";
import { provenGroups, revertOf } from "./revert.js";
import { isRevertedFor, judgeVersion } from "./rollout.js";
import { lastedMs, Watch } from "./watch.js";

export type { ObservedJob };
export type WatchMemory = Pick<Memory, "watchedMs" | "own">;

/** The version that takes the place of the current one, and the groups to promote before that. */
export interface Successor {
  readonly job: Job;
  readonly proven: string[];
}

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

/** Whether the servers judge the version: a release, or its revert. 0.2.0 asks for `auto_revert` instead. */
export const isWatched = (version: Job, before: Job | undefined): boolean =>
  Boolean(version.ComposeRelease) || (isRevert(version, before) && !hasAutoRevert(version));

/** Why the current version has to be replaced now, if it has to. Updates `memory`, which is for the next call. */
export function reasonToFail(main: ObservedJob, memory: WatchMemory): string | undefined {
  if (!main.versions[0]?.ComposeRelease) return reasonToResume(main, memory);
  const watch = new ServerWatch(main, memory);
  const hasFailed = judgeVersion(watch, watch.version) === "failed";
  const isDue = watch.lastedMs("failed", hasFailed) >= COMMAND_LEAD_MS;
  return isDue && revertOf(watch, watch.version) ? watch.own.failure?.reason : undefined;
}

function reasonToResume(main: ObservedJob, memory: WatchMemory): string | undefined {
  const waitedMs = lastedMs(memory, "revert", true);
  const resumption = resumptionOfRevert(main);
  if (!resumption || waitedMs <= resumption.patienceMs + COMMAND_LEAD_MS) return undefined;
  return `the old values no longer work for ${resumption.failing.join(", ")}`;
}

function resumptionOfRevert(main: ObservedJob): Resumption | undefined {
  const [revert, failed] = main.versions;
  return revert && failed && !hasStoppedDatabase(main, revert) ? resumptionOf(main, failed, revert) : undefined;
}

/** What follows a release whose deployment fails. Without `failedGroups` it has been given up as a whole. */
export function revertedRelease(main: ObservedJob, failedGroups: readonly string[] | undefined): Successor | undefined {
  const watch = new ServerWatch(main, { watchedMs: 0, own: {} });
  const { version } = watch;
  const revert = !failedGroups || isRevertedFor(watch, version, failedGroups) ? revertOf(watch, version) : undefined;
  return revert && { job: unwatchedVersion(version, revert.groups), proven: revert.proven };
}

/** What follows a revert whose deployment fails. Nothing follows that in turn. */
export function resumedRelease(main: ObservedJob): Successor | undefined {
  const revert = must(main.versions[0], "the job exists");
  const groups = resumptionOfRevert(main)?.groups;
  return groups && { job: unwatchedVersion(revert, groups), proven: provenGroups(main, revert, groups) };
}

function unwatchedVersion(version: Job, groups: readonly TaskGroup[]): Job {
  const TaskGroups = groups.map((group) => ({
    ...group,
    Update: group.Update && { ...group.Update, AutoRevert: false },
  }));
  const job = { ...version, TaskGroups };
  delete job.ComposeRelease;
  return job;
}
