import { firstNames } from "@steppe/shared";

import type { Allocation } from "../objects/allocations/allocation.js";
import type { Node } from "../objects/nodes/node.js";
import { DEPENDENCY_WAIT_EVENT } from "./task-failure.js";

/** The event of a task that does not run, and starts when its container engine responds. */
export const ENGINE_WAIT_EVENT = "Waiting For Engine";

/** The driver `podman` is healthy while one of its sockets responds. This attribute names those that have failed. */
export const FAILED_SOCKETS_ATTRIBUTE = "driver.podman.failed_sockets";

/** The drivers whose engines the node has used, and which do not respond. */
export const failedEngines = ({ Drivers }: Pick<Node, "Drivers">): string[] =>
  ["docker", "podman"].filter((name) => {
    const driver = Drivers?.[name];
    return driver?.Detected && (!driver.Healthy || driver.Attributes?.[FAILED_SOCKETS_ATTRIBUTE] !== undefined);
  });

/** The failed engines on which no task can start. Podman stays usable while one of its sockets responds. */
export const unusableEngines = (node: Pick<Node, "Drivers">): string[] =>
  failedEngines(node).filter((name) => !node.Drivers?.[name]?.Healthy);

const DECISIVE_EVENTS = [ENGINE_WAIT_EVENT, DEPENDENCY_WAIT_EVENT, "Started", "Terminated"];

export const waitsForEngine = ({ TaskStates }: Pick<Allocation, "TaskStates">): boolean =>
  Object.values(TaskStates ?? {}).some(
    (state) =>
      state?.State === "pending" &&
      state.Events?.findLast(({ Type }) => DECISIVE_EVENTS.includes(Type))?.Type === ENGINE_WAIT_EVENT,
  );

const NODES_NAMED = 5;

export function describeStoppedEngine(driver: string, nodeNames: readonly string[]): string {
  const where = firstNames(nodeNames, NODES_NAMED);
  const unit = driver === "podman" ? "podman.socket" : driver;
  return `The container engine ${driver} does not respond on ${where}: start it there, as with \`systemctl start ${unit}\``;
}
