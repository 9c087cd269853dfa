// Whether a release or a restart has got its images.
import type { Evaluation } from "@steppe/structs";
import {
  type AllocationFacts,
  describeAwaitedImages,
  imageWaitRecordOf,
  outdatedImageReason,
  outdatedRestartReason,
} from "@steppe/structs/outcomes";

import type { Invocation } from "../invocation.js";
import { byId, jobOf, type NamespacedId } from "../request.js";
import { superseded } from "./jobs.js";
import { commandFor, DONE, failed, PATIENCE_MS, unfinished, type Verdict } from "./verdict.js";
import { wait, waitingFor } from "./wait.js";

/**
 * Waits until the copies that `evaluation` has kept for the images are replaced, or the pulls have failed. Without a
 * deployment, only the job's evaluations say that.
 */
export function awaitImages(invocation: Invocation, evaluation: Evaluation): Promise<Verdict> {
  const { api } = invocation;
  const name = jobOf(evaluation);
  return wait(invocation, async (state) => {
    // The job is read last, so that a later version's evaluation cannot pass for the end of this wait.
    const evaluations = await api.request("listJobEvaluations", byId(name));
    const job = await api.find("getJob", byId(name));
    if (job === undefined || job.JobModifyIndex > (evaluation.SnapshotIndex ?? 0)) return superseded(name);
    const waits = imageWaitRecordOf(job, evaluations)?.AwaitedImages ?? [];
    const [first] = waits;
    if (first === undefined) return DONE;
    const hopeless = waits.find(({ IsPulling }) => !IsPulling);
    const why = commandFor("why", name);
    const version = `Version ${job.Version} of job "${name.ID}"`;
    if (hopeless)
      return failed(
        `${version} was not released${hopeless.NodeID ? " on every node" : ""}: ${describeAwaitedImages(hopeless)}`,
        `The servers repeat the pull, and release this version if it succeeds: see ${why}. If the image's name is wrong, run a corrected job file`,
      );
    if (state.hasLasted(PATIENCE_MS))
      return unfinished(`${version} is not released yet: ${describeAwaitedImages(first)}`, `See why with ${why}`);
    return waitingFor(`the nodes to pull the images of job "${name.ID}"`, name);
  });
}

/** A release of the tag `latest` has failed if a copy that it has started runs what its node had pulled earlier. */
export async function judgeImages({ api }: Invocation, name: NamespacedId): Promise<Verdict> {
  const job = await api.find("getJob", byId(name));
  if (!job) return DONE;
  for (const alloc of await api.request("listJobAllocations", byId(name))) {
    const reason = outdatedImageReason(job, alloc);
    if (reason !== undefined) return lacksImage(`Version ${job.Version} of job "${name.ID}" runs`, name, alloc, reason);
  }
  return DONE;
}

/** The same for a copy that serves after its restart. A replacement has no `before`. */
export function judgeRestartedImages(job: NamespacedId, now: AllocationFacts, before?: AllocationFacts): Verdict {
  const reason = outdatedRestartReason(now, before);
  return reason === undefined ? DONE : { ...lacksImage("The restart is done", job, now, reason), isServing: true };
}

const lacksImage = (achieved: string, job: NamespacedId, { Name }: AllocationFacts, reason: string): Verdict =>
  failed(
    `${achieved}, but ${Name} has not got its image: ${reason}`,
    `When the registry responds again, pull the image with ${commandFor("restart", job)}`,
  );
