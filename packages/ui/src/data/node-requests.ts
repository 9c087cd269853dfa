import type { LiveSpec } from "./live-messages.js";
import { request } from "./request.js";

export const nodesSpec: LiveSpec = {
  path: "/v1/nodes?resources=true&meta=true&build=true",
  list: "nodes",
  topics: ["Node"],
};

export const setEligibility = (id: string, eligible: boolean): Promise<unknown> =>
  request(`/v1/node/${id}/eligibility`, {
    method: "PUT",
    body: { NodeID: id, Eligibility: eligible ? "eligible" : "ineligible" },
  });

export interface DrainOptions {
  /** In nanoseconds. 0 means no deadline, and -1 stops the allocations at once. */
  readonly deadline: number;
  readonly ignoreSystemJobs: boolean;
}

export const drain = (id: string, { deadline, ignoreSystemJobs }: DrainOptions): Promise<unknown> =>
  request(`/v1/node/${id}/drain`, {
    method: "PUT",
    body: { NodeID: id, DrainSpec: { Deadline: deadline, IgnoreSystemJobs: ignoreSystemJobs } },
  });

export const endDrain = (id: string, markEligible: boolean): Promise<unknown> =>
  request(`/v1/node/${id}/drain`, { method: "PUT", body: { NodeID: id, DrainSpec: null, MarkEligible: markEligible } });
