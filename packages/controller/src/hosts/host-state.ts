import type { ReadView } from "@steppe/state";
import { type ControllerHost, HostMode, NodeStatus } from "@steppe/structs";

import type { HOST_STATES } from "../schemas/hosts.js";
import { modeOf } from "./host-modes.js";
import type { HostReports } from "./host-reports.js";

const STATE_OF_MODE: Readonly<Record<HostMode, (typeof HOST_STATES)[number]>> = {
  continue: "ready",
  drain: "draining",
  pause: "paused",
  terminate: "terminated",
};

/** A host's status as one of `HOST_STATES`. */
export function stateOf(view: Pick<ReadView, "get">, host: ControllerHost): (typeof HOST_STATES)[number] {
  const node = view.get("nodes", host.ID);
  const isLate = host.Mode !== HostMode.terminate && node?.Status === NodeStatus.down;
  return isLate ? "late" : STATE_OF_MODE[modeOf(host, node)];
}

/** A host as operators see it. Only the leader has the fields that come from reports. */
export function hostState(view: Pick<ReadView, "get">, reports: HostReports, host: ControllerHost): object {
  return {
    ...host.Info,
    mode: modeOf(host, view.get("nodes", host.ID)),
    status: stateOf(view, host),
    lastReportTimestamp: Math.floor(reports.lastAtMs(host.ID) / 1000),
    numContainers: reports.last(host.ID)?.containerStatus?.length ?? 0,
    registeredTimestamp: Math.floor(host.RegisteredAtMs / 1000),
  };
}
