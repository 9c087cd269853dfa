import { type EndpointName, endpoints, type Match, Router } from "@steppe/api";

import { HOOK_ENDPOINTS } from "../hook-list.js";
import { INSTANCE_ENDPOINT } from "../servers/agent-instance.js";
import { IMAGE_PULL_ENDPOINT } from "./image-pulls.js";
import { JOB_LOGS_ENDPOINT } from "./job-logs.js";
import { TASK_PREVIEW_ENDPOINT } from "./task-preview.js";
import { VOLUME_ENDPOINTS } from "./volume-operations.js";

/** The endpoints whose path names an allocation of the node, as the parameter `id`. */
export const ALLOCATION_ENDPOINTS = [
  "listAllocationFiles",
  "statAllocationFile",
  "catAllocationFile",
  "readAllocationFileAt",
  "streamAllocationFile",
  "streamAllocationLogs",
  "getAllocationStatistics",
  "getAllocationUsageHistory",
  "snapshotAllocation",
  "listAllocationChecks",
  "showAllocationChecks",
  "restartAllocation",
  "signalAllocation",
  "execAllocation",
  "forwardAllocationPort",
  "collectAllocation",
] as const satisfies readonly EndpointName[];

/** The endpoints about the node itself. */
export const NODE_ENDPOINTS = [
  "getNodeStatistics",
  "getNodeUsageHistory",
  "collectNode",
  "collectNodeByPut",
  "getNodeIdentity",
  "renewNodeIdentity",
  "getNodeMetadata",
  "setNodeMetadata",
] as const satisfies readonly EndpointName[];

export type AllocationEndpoint = (typeof ALLOCATION_ENDPOINTS)[number];
export type NodeEndpoint =
  | (typeof NODE_ENDPOINTS)[number]
  | keyof typeof VOLUME_ENDPOINTS
  | "getAgentInstance"
  | "streamNodeJobLogs"
  | "pullNodeImage"
  | "previewNodeTask";

const router = new Router([
  ...[...ALLOCATION_ENDPOINTS, ...NODE_ENDPOINTS].map((name) => [name, endpoints[name]] as const),
  ...Object.entries(VOLUME_ENDPOINTS),
  ...Object.entries(HOOK_ENDPOINTS),
  ["getAgentInstance", INSTANCE_ENDPOINT],
  ["streamNodeJobLogs", JOB_LOGS_ENDPOINT],
  ["pullNodeImage", IMAGE_PULL_ENDPOINT],
  ["previewNodeTask", TASK_PREVIEW_ENDPOINT],
]);

/** Finds a path among the endpoints that `Client.serve` handles. */
export const matchNodePath = (path: string): Match | undefined => router.match(path);
