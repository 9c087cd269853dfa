import { parseTimestampMs, timestampNs } from "@steppe/shared";
import {
  AllocClientStatus,
  type Allocation,
  type Deployment,
  DeploymentStatus,
  describeFailure,
  isOutOfMemory,
  type JobEvent,
  markFailures,
  type TaskEvent,
} from "@steppe/structs";

import { shortened } from "./runs.js";

export function jobEvent(Time: number, Kind: string, text: string, fields: Partial<JobEvent> = {}): JobEvent {
  return { Time, Kind, Message: shortened(text), IsProblem: false, Submitter: "", AllocID: "", ...fields };
}

/** A deployment stores only the times of its start and of its last change. */
export function deploymentEvents(deployment: Deployment): JobEvent[] {
  const { JobVersion, CreateTime, ModifyTime, Status, StatusDescription } = deployment;
  const subject = `Deployment of version ${JobVersion}`;
  const started = jobEvent(CreateTime, "deployment", `${subject} started`);
  if (Status === DeploymentStatus.running) return [started];
  const text = Status === DeploymentStatus.successful ? "succeeded" : `${Status}: ${StatusDescription}`;
  const IsProblem = Status === DeploymentStatus.failed;
  return [started, jobEvent(Math.max(CreateTime, ModifyTime), "deployment", `${subject} ${text}`, { IsProblem })];
}

/** The restarts and failures among the events that an allocation's tasks retain, and the loss of its node. */
export function allocationEvents(alloc: Allocation): JobEvent[] {
  const ofTasks = Object.entries(alloc.TaskStates ?? {}).flatMap(([task, state]) => {
    const events = state?.Events ?? [];
    return markFailures(events).flatMap((isFailure, at) => taskEvent(alloc, task, events, { at, isFailure }) ?? []);
  });
  return [...ofTasks, ...nodeEvents(alloc)].map((event) => ({ ...event, AllocID: alloc.ID }));
}

/** A failure and the restart that follows it are one event. */
function taskEvent(
  alloc: Allocation,
  task: string,
  events: readonly TaskEvent[],
  { at, isFailure }: { at: number; isFailure: boolean },
): JobEvent | undefined {
  const event = events[at];
  if (!event) return undefined;
  const place = `${alloc.Name} on ${alloc.NodeName}`;
  if (event.Type === "Restart Signaled")
    return jobEvent(event.Time, "restart", `${place}: ${task} was restarted: ${event.RestartReason || "on request"}`);
  const restarts = events[at + 1]?.Type === "Restarting";
  if (isFailure) {
    const kind = isOutOfMemory(event) ? "out-of-memory" : restarts ? "restart" : "failure";
    const text = `${place}: ${describeFailure(task, event)}${restarts ? "; restarting" : ""}`;
    return jobEvent(event.Time, kind, text, { IsProblem: true });
  }
  const hasExitedByItself = event.Type === "Terminated" && events[at - 1]?.Type === "Started";
  return hasExitedByItself && restarts
    ? jobEvent(event.Time, "restart", `${place}: ${describeFailure(task, event)}; restarting`)
    : undefined;
}

function nodeEvents({ AllocStates, Name, NodeName }: Allocation): JobEvent[] {
  return (AllocStates ?? []).flatMap(({ Field, Value, Time }) => {
    if (Field !== "ClientStatus") return [];
    const time = timestampNs(parseTimestampMs(Time) ?? 0);
    if (Value === AllocClientStatus.lost)
      return jobEvent(time, "node", `Node ${NodeName} was lost, and ${Name} with it`, { IsProblem: true });
    if (Value === AllocClientStatus.unknown)
      return jobEvent(time, "node", `Node ${NodeName} disconnected: ${Name} may still run`, { IsProblem: true });
    return Value === AllocClientStatus.running
      ? jobEvent(time, "node", `Node ${NodeName} reconnected with ${Name}`)
      : [];
  });
}
