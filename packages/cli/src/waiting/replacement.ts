import { type AllocationFacts, failureReason, isServing, stopDelayReason } from "@steppe/structs/outcomes";
import { clientTerminal, hasSucceeded, serverTerminal } from "@steppe/structs/status";

import type { Invocation } from "../invocation.js";
import { byId, type NamespacedId } from "../request.js";
import { judgeUnreachable } from "./unreachable.js";
import { commandFor, DONE, failed, PATIENCE_MS, unfinished, type Verdict } from "./verdict.js";
import { wait, waitingFor } from "./wait.js";

/**
 * Waits until an allocation that was told to stop has done so, and its replacement serves or has done its work. The
 * allocation was running when the command began, so it does not count as stopped if it is lost. `judge` checks such a
 * replacement further.
 */
export function awaitReplacement(
  invocation: Invocation,
  job: NamespacedId,
  id: string,
  healthyWithinMs = PATIENCE_MS,
  judge: (replacement: AllocationFacts) => Verdict = () => DONE,
): Promise<Verdict> {
  const { api } = invocation;
  const why = `See why with ${commandFor("why", job)}`;
  return wait(invocation, async (state) => {
    const old = await api.request("getAllocation", { id });
    // The replacement may be waiting for this allocation's end, so its health would say nothing.
    const unreachable = judgeUnreachable([old]);
    if (unreachable) return unreachable;
    if (!old.NextAllocation) {
      const current = await api.find("getJob", byId(job));
      if (current === undefined || current.Stop)
        return failed(`Job "${job.ID}" was stopped`, `${commandFor("timeline", job)} shows how`);
      const place = `a node for the replacement of ${old.Name}`;
      if (state.hasWaitedFor(place, PATIENCE_MS)) return unfinished(`${old.Name} has no replacement yet`, why);
      return waitingFor(place, job);
    }
    const next = await api.request("getAllocation", { id: old.NextAllocation });
    if (serverTerminal(next)) return failed(`The replacement of ${old.Name} was stopped`, why);
    const hasEnded = clientTerminal(next);
    const stopping = clientTerminal(old) ? undefined : waitingFor(`${old.Name} to stop`, stopDelayReason([old]));
    if (hasEnded && hasSucceeded(next)) return stopping ?? judge(next);
    const health = `the replacement of ${old.Name} to be healthy`;
    if (hasEnded || next.DeploymentStatus?.Healthy === false || state.hasWaitedFor(health, healthyWithinMs))
      return failed(`The replacement of ${old.Name} has failed: ${failureReason(next)}`, why, next);
    if (stopping) return stopping;
    return isServing(next) ? judge(next) : waitingFor(health, job);
  });
}
