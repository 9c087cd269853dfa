// Why tasks could not start. They have no logs that would say so.
import type { ResponseOf } from "@steppe/api";

type AllocationStub = ResponseOf<"listEvaluationAllocations">[number];

const START_FAILURE = /^(Setup|Driver) Failure$/;
/** The refusals of the node agent and of a container engine. A port of another allocation is about to be free. */
const PORT_REFUSAL = /is already in use on this node: (?!another allocation)|bind: address already in use/;
/** After these events the node has claimed the ports. The task may now wait for a job that the caller runs next. */
const WAITS_AFTER_CLAIM: ReadonlySet<string> = new Set(["Template", "Waiting for Volume", "Task hook failed"]);

/** Whether the reason is a port that a program of the node has. No retry on that node can help. */
export const isPortRefusal = (reason: string): boolean => PORT_REFUSAL.test(reason);

/** Whether the node has yet to claim the allocation's ports. */
export function isStarting({ ClientStatus, TaskStates }: AllocationStub): boolean {
  const states = Object.values(TaskStates ?? {});
  // An allocation is also pending while its tasks restart.
  if (states.length > 0 && states.every(({ Events }) => Events?.some(({ Type }) => Type === "Started"))) return false;
  const lastEvents = states.map(({ Events }) => Events?.at(-1)?.Type ?? "");
  return ClientStatus === "pending" && !lastEvents.some((type) => WAITS_AFTER_CLAIM.has(type));
}

export function startFailuresOf(allocations: readonly AllocationStub[]): string[] {
  const lines = allocations.flatMap(({ NodeName, TaskStates }) =>
    Object.entries(TaskStates ?? {}).flatMap(([task, { Events }]) => {
      const last = Events?.findLast(({ Type }) => Type === "Started" || START_FAILURE.test(Type));
      return last && last.Type !== "Started"
        ? `Task "${task}" cannot start on ${NodeName}: ${last.DisplayMessage}`
        : [];
    }),
  );
  // An error can quote what a job or an image has chosen, which must not control the terminal.
  return [...new Set(lines.map((line) => line.replace(/\p{Cc}+/gu, " ")))];
}
