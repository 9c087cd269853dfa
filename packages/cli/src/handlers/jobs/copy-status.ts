// The state of one task of an allocation, in the terms of `steppe compose ps`.
import type { RowOf } from "@steppe/api";
import { reportedHealth } from "@steppe/structs/outcomes";
import { clientTerminal } from "@steppe/structs/status";

type AllocationRow = RowOf<"listJobAllocations">;

/** Docker's states of a container. No copy is ever `paused`. */
export const STATES = ["paused", "restarting", "removing", "running", "dead", "created", "exited"] as const;

export interface CopyStatus {
  /** For a person. */
  readonly Status: string;
  /** Empty for a service without a copy. */
  readonly State: (typeof STATES)[number] | "";
  /** Empty unless the copy runs. */
  readonly Health: string;
  readonly ExitCode: number;
}

export const NO_STATUS: CopyStatus = { Status: "", State: "", Health: "", ExitCode: 0 };

export function statusOf(row: AllocationRow, task: string): CopyStatus {
  const { State, Restarts = 0 } = row.TaskStates?.[task] ?? {};
  if (["unknown", "lost"].includes(row.ClientStatus)) return { ...NO_STATUS, Status: "node is down", State: "dead" };
  const isRunning = State === "running";
  if (isRunning && row.DesiredStatus !== "run") return { ...NO_STATUS, Status: "stopping", State: "removing" };
  const status = isRunning ? runningStatus(row) : idleStatus(row, task);
  const restarts = Restarts > 0 ? `, ${Restarts} restart${Restarts > 1 ? "s" : ""}` : "";
  return { ...status, Status: `${status.Status}${restarts}` };
}

function runningStatus(row: AllocationRow): CopyStatus {
  const Health = reportedHealth(row) ?? "";
  return { ...NO_STATUS, Status: Health === "unhealthy" ? Health : "running", State: "running", Health };
}

function idleStatus(row: AllocationRow, task: string): CopyStatus {
  const { State, Events, StartedAt } = row.TaskStates?.[task] ?? {};
  const lastOf = (...types: string[]) => Events?.findLast(({ Type }) => types.includes(Type));
  const hasEnded = State === "dead" || clientTerminal(row);
  // A power cut leaves no exit, and the exit before the last start says nothing about it.
  const last = lastOf("Started", "Terminated");
  if (last?.Type === "Terminated") {
    const { ExitCode } = last;
    const startsAgain = !hasEnded && (ExitCode !== 0 || lastOf("Terminated", "Restarting") !== last);
    return { ...NO_STATUS, Status: `exited (${ExitCode})`, State: startsAgain ? "restarting" : "exited", ExitCode };
  }
  if (row.ClientStatus === "failed") return { ...NO_STATUS, Status: "failed", State: "dead" };
  if (!StartedAt) return { ...NO_STATUS, Status: "not started", State: "created" };
  if (hasEnded) return { ...NO_STATUS, Status: "stopped", State: "exited" };
  return { ...NO_STATUS, Status: "restarting", State: "restarting" };
}
