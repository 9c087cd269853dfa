// A copy that crashes later than `min_healthy_time` after its start is healthy again after each restart. One such crash
// may come from the restart of its database, so the copy has to stay healthy for longer, and fails at the second.
import { type AllocListStub, restartsOf } from "@steppe/structs";

import { hasRestartedSincePassing, isHealthy } from "./copies.js";
import type { Watch } from "./watch.js";

export const RECOVERY_MS = 30_000;
const RELAPSES_MAX = 1;

/** Call it at every look. Returns whether the copy has crashed after being healthy, and has not recovered for long. */
export function trackRelapses(watch: Watch, copy: AllocListStub): boolean {
  const restarts = restartsOf(copy);
  const known = ((watch.own.relapses ??= {})[copy.ID] ??= { restarts, wasHealthy: false, count: 0 });
  // The copy may have become healthy and crashed between two looks.
  const wasHealthy = known.wasHealthy || (known.count === 0 && hasRestartedSincePassing(copy));
  if (restarts > known.restarts && wasHealthy) {
    known.count++;
    known.wasHealthy = false;
  }
  known.restarts = restarts;
  known.wasHealthy ||= isHealthy(copy) || (known.count === 0 && copy.DeploymentStatus?.Healthy === true);
  if (known.count === 0) return false;
  const isRecovering = watch.lastedMs(`recovery ${copy.ID} ${restarts}`, isHealthy(copy)) < RECOVERY_MS;
  const text = `${copy.TaskGroup} has restarted, so it must stay healthy for ${RECOVERY_MS / 1000} s`;
  if (isRecovering) watch.showProgress(`${copy.TaskGroup} relapse`, text);
  return isRecovering;
}

export const keepsRelapsing = ({ own }: Watch, { ID }: AllocListStub): boolean =>
  (own.relapses?.[ID]?.count ?? 0) > RELAPSES_MAX;
