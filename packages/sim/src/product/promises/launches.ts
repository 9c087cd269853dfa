import type { Allocation } from "@steppe/structs";

import type { Model } from "../model/model.js";
import type { Problem } from "../model/observations.js";
import { type Application, MAIN_TASK } from "../nodes/application.js";
import type { Machine } from "../nodes/machine.js";
import type { Nodes } from "../nodes/nodes.js";
import { type CommittedState, describe } from "./committed-state.js";

/** The promise that the start of this application would break, and how. */
export function launchProblem(application: Application, machine: Machine, nodes: Nodes): Problem | undefined {
  const { name, allocationId, ports, volumes } = application;
  const ofAllocation = machine.applications.filter((other) => other.allocationId === allocationId);
  const earlier = ofAllocation.filter(({ task }) => task === application.task);
  if (earlier.some(({ isRunning }) => isRunning))
    return { rule: "a task has one process", text: `${name} runs twice on ${machine.name}` };
  if (earlier.some((other) => other.hasFinished && machine.hasRecordOf(other)))
    return { rule: "work runs once", text: `${name} has finished, and starts again` };
  const early = prematureTask(application, ofAllocation);
  if (early !== undefined) return { rule: "tasks start in their lifecycle's order", text: `${name}: ${early}` };
  if (application.task !== MAIN_TASK) return undefined;
  const listener = machine.running.find((other) => other.ports.some((port) => ports.includes(port)));
  if (listener) return { rule: "a port has one listener", text: `${name} starts while ${listener.name} has its port` };
  const slot = application.env["NOMAD_RESOURCE_slot"];
  const holder =
    slot === undefined ? undefined : machine.running.find(({ env }) => env["NOMAD_RESOURCE_slot"] === slot);
  if (holder) return { rule: "an ID has one holder", text: `${name} starts while ${holder.name} has its slot` };
  const writer = nodes.running.find((other) => other.volumes.some((disk) => volumes.includes(disk)));
  if (writer)
    return {
      rule: "a volume has one writer",
      text: `${name} starts on ${machine.name} while ${writer.name} writes on ${writer.nodeName}`,
    };
  const missing = volumes.find((disk) => !nodes.storage.isAttached(disk, machine.name));
  if (missing !== undefined)
    return { rule: "a volume stays with its writer", text: `${name} starts without ${missing}, which is not attached` };
  return undefined;
}

/** A release stops an old allocation before its replacement starts, unless the servers have lost track of it. */
export function earlyReplacement(
  alloc: Allocation,
  nodes: Nodes,
  model: Model,
  { view }: CommittedState,
): Problem | undefined {
  const old = view.get("allocations", alloc.PreviousAllocation ?? "");
  if (!old?.DesiredDescription?.includes("is being updated") || !nodes.startsOf(old.ID).at(-1)?.isRunning)
    return undefined;
  const wasAway =
    model.hasHappened("nodeAway", old.NodeID, 0) || view.get("nodes", old.NodeID)?.LastMissedHeartbeatIndex !== 0;
  if (wasAway || model.hasHappened("restore", "", 0) || model.hasHappened("journalLost", old.NodeID, 0))
    return undefined;
  const text = `${describe(alloc)} starts beside ${describe(old)}`;
  return { rule: "a replacement waits for its predecessor", text, job: alloc.JobID };
}

/** `others` are the earlier starts of the same allocation. */
function prematureTask({ task, env }: Application, others: readonly Application[]): string | undefined {
  const hasOther = (name: string, fits: (other: Application) => boolean = () => true): boolean =>
    others.some((other) => other.task === name && fits(other));
  if (task === "cleanup")
    return hasOther(MAIN_TASK, ({ isRunning }) => isRunning)
      ? "its poststop task starts beside the main one"
      : undefined;
  if (task !== MAIN_TASK || env["HAS_LIFECYCLE"] === undefined) return undefined;
  if (!hasOther("init", ({ hasFinished }) => hasFinished))
    return "the main task starts before its prestart task has finished";
  return hasOther("proxy") ? undefined : "the main task starts before its sidecar";
}
