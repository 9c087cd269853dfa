import type { AllocListStub, TaskEvent } from "@steppe/structs";
import { errorMessage } from "@steppe/shared";

import { ageText, idText } from "../formatting.js";
import type { Invocation } from "../invocation.js";
import { byId, type NamespacedId } from "../request.js";

/**
 * The most allocations per group whose checks are fetched. Each costs a request to its node, and they mostly fail
 * alike.
 */
const CHECKED_PER_GROUP = 3;

/** Describes the latest failures of allocations that have been placed: one line per task or check, by task group. */
export async function recentFailures(invocation: Invocation, job: NamespacedId): Promise<Map<string, string[]>> {
  const { api } = invocation;
  const allocations = await api.request("listJobAllocations", byId(job));
  const failures = new Map<string, string[]>();
  const checkedByGroup = new Map<string, number>();
  for (const allocation of allocations.sort((a, b) => b.CreateIndex - a.CreateIndex)) {
    // Report only the newest failing allocation: the others fail alike or have been replaced.
    if (failures.has(allocation.TaskGroup)) continue;
    const lines = taskErrors(allocation);
    const times = checkedByGroup.get(allocation.TaskGroup) ?? 0;
    if (isUnhealthy(allocation) && times < CHECKED_PER_GROUP) {
      checkedByGroup.set(allocation.TaskGroup, times + 1);
      lines.push(...(await failingChecks(invocation, allocation)));
    }
    const name = idText(allocation.ID, invocation.verbose);
    if (lines.length > 0)
      failures.set(
        allocation.TaskGroup,
        lines.map((line) => `Allocation ${name}, ${line}`),
      );
  }
  return failures;
}

function taskErrors({ ClientStatus, DesiredStatus, TaskStates }: AllocListStub): string[] {
  // The tasks of a stopped allocation exit by a signal, which is not an error.
  if (DesiredStatus !== "run" && ClientStatus !== "failed") return [];
  return Object.entries(TaskStates ?? {}).flatMap(([task, { Events }]) => {
    const last = Events?.filter(isError).at(-1);
    return last === undefined ? [] : [`task "${task}", ${ageText(last.Time)}: ${last.DisplayMessage}`];
  });
}

const isError = ({ Type, ExitCode, Signal, ...event }: TaskEvent): boolean =>
  (Type === "Terminated" && (ExitCode !== 0 || Signal !== 0)) ||
  [event.DriverError, event.SetupError, event.DownloadError, event.ValidationError].some((text) => text !== "");

/** Whether the allocation is running but its deployment has not marked it healthy. */
const isUnhealthy = ({ ClientStatus, DeploymentStatus }: AllocListStub): boolean =>
  ClientStatus === "running" && Boolean(DeploymentStatus) && DeploymentStatus?.Healthy !== true;

async function failingChecks(invocation: Invocation, allocation: AllocListStub): Promise<string[]> {
  try {
    const checks = await invocation.api.request("listAllocationChecks", byId(allocation));
    return Object.values(checks ?? {})
      .filter(({ Status }) => Status === "failure")
      .map(({ Check, Service, Output }) => `check "${Check}" of service "${Service}": ${Output.trim()}`);
  } catch (error) {
    invocation.note(`The checks of allocation ${allocation.ID} cannot be read: ${errorMessage(error)}`);
    return [];
  }
}
