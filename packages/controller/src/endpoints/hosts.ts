import {
  HostActionSchema,
  HostLaunchSchema,
  HostReasonRequestSchema,
  HostRegisterRequestSchema,
  HostRegisterResponseSchema,
  HostsChangedSchema,
  HostsRequestSchema,
  HostsSchema,
  HostStateSchema,
  HostStatusSchema,
  SuccessSchema,
} from "../schemas/hosts.js";
import { defineControllerEndpoints } from "./endpoint.js";

const change = {
  method: "PUT",
  kind: "write",
  body: "optional",
  capability: "host|node:write",
  bodySchema: HostReasonRequestSchema,
  responseSchema: SuccessSchema,
} as const;

const changeAll = {
  method: "PUT",
  kind: "write",
  body: "required",
  capability: "node:write",
  bodySchema: HostsRequestSchema,
  responseSchema: HostsChangedSchema,
} as const;

export const hostEndpoints = defineControllerEndpoints({
  registerHost: {
    method: "PUT",
    path: "/host/register",
    kind: "write",
    body: "required",
    capability: "none",
    bodySchema: HostRegisterRequestSchema,
    responseSchema: HostRegisterResponseSchema,
    summary: "Registers a new or known host. 201 with its ID and its token.",
  },
  updateHostStatus: {
    method: "PUT",
    path: "/host/:id/updatestatus",
    kind: "write",
    body: "required",
    capability: "host",
    bodySchema: HostStatusSchema,
    responseSchema: HostActionSchema,
    summary: "Reports a host's free resources and containers. The response lists what to launch and to terminate.",
  },
  drainHost: { ...change, path: "/host/:id/drain", summary: "Drains a host: nothing on it gets new work." },
  terminateHost: {
    ...change,
    path: "/host/:id/terminate",
    summary: "Terminates a host. It receives the order with its next report, and its work is placed elsewhere.",
  },
  pauseHost: { ...change, path: "/host/:id/pause", summary: "Pauses a host: it gets no launches and no work." },
  resumeHost: {
    ...change,
    path: "/host/:id/resume",
    summary: "Cancels a host's pause, drain or termination.",
  },
  getHostDetail: {
    method: "GET",
    path: "/host/:id/detail",
    kind: "read",
    capability: "host|node:read",
    responseSchema: HostStateSchema,
    summary: "A host's own description and its status.",
  },
  getHostStatus: {
    method: "GET",
    path: "/host/:id/status",
    kind: "read",
    capability: "host|node:read",
    responseSchema: HostStatusSchema,
    summary:
      "A host's last report. Only the leader has it: a stale read on a follower, or a read before the first report, shows zeros.",
  },
  getHostLaunch: {
    method: "GET",
    path: "/host/:id/launch",
    kind: "read",
    capability: "host|node:read",
    responseSchema: HostLaunchSchema,
    summary: "The launch status of the host itself.",
  },
  listHosts: {
    method: "GET",
    path: "/hosts",
    kind: "read",
    capability: "node:read",
    blocking: true,
    query: ["status", "filter", "page"],
    responseSchema: HostsSchema,
    summary: "Lists the hosts with their status.",
  },
  drainHosts: { ...changeAll, path: "/hosts/drain", summary: "Drains the hosts that are named or match a filter." },
  terminateHosts: { ...changeAll, path: "/hosts/terminate", summary: "Terminates many hosts." },
  pauseHosts: { ...changeAll, path: "/hosts/pause", summary: "Pauses many hosts." },
  resumeHosts: {
    ...changeAll,
    path: "/hosts/resume",
    summary: "Cancels the pause, drain or termination of many hosts.",
  },
});
