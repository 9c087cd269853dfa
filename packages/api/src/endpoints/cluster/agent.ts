import { Type } from "@sinclair/typebox";
import {
  GossipKeyRequestSchema,
  GossipKeysSchema,
  HostDataSchema,
  JoinResponseSchema,
  SchedulersSchema,
  SchedulerWorkersRequestSchema,
  SchedulerWorkersSchema,
  str,
} from "@steppe/structs";

import { defineEndpoints } from "../../endpoint.js";

const agentLocal = { regional: false } as const;
const namedAgent = { regional: ["node_id", "server_id"] } as const;

function gossipChange<const Path extends string>(path: Path, summary: string) {
  const common = { ...agentLocal, method: "PUT", kind: "local", capability: "agent:write", body: "required" } as const;
  return { ...common, path, bodySchema: GossipKeyRequestSchema, responseSchema: GossipKeysSchema, summary };
}

/** Endpoints about the agent that receives the request, and the servers that it knows. */
export const agentEndpoints = defineEndpoints({
  listAgentServers: {
    ...agentLocal,
    method: "GET",
    path: "/v1/agent/servers",
    kind: "local",
    capability: "agent:read",
    responseSchema: Type.Array(str()),
    summary: "A node agent's servers.",
  },
  setAgentServers: {
    ...agentLocal,
    method: "PUT",
    path: "/v1/agent/servers",
    kind: "local",
    capability: "agent:write",
    responseTypes: [],
    summary: "Sets a node agent's servers: `address=HOST:PORT`, repeatable.",
  },
  joinServers: {
    ...agentLocal,
    method: "PUT",
    path: "/v1/agent/join",
    kind: "local",
    capability: "agent:write",
    responseSchema: JoinResponseSchema,
    summary: "Joins other servers: `address=HOST[:PORT]`, repeatable.",
  },
  forceLeave: {
    ...agentLocal,
    method: "PUT",
    path: "/v1/agent/force-leave",
    kind: "local",
    capability: "agent:write",
    responseTypes: [],
    summary: "Removes the failed server `node`, with `prune` from the list too.",
  },
  streamLogs: {
    ...namedAgent,
    method: "GET",
    path: "/v1/agent/monitor",
    kind: "stream",
    capability: "agent:read",
    responseTypes: ["application/json", "text/plain"],
    summary:
      "Follows the log from `log_level` on, of another agent with `node_id` or `server_id`. `plain=true` omits the frames, `log_json=true` gives JSON.",
  },
  exportLogs: {
    ...namedAgent,
    method: "GET",
    path: "/v1/agent/monitor/export",
    kind: "stream",
    capability: "agent:read",
    responseTypes: ["application/json", "text/plain"],
    summary:
      "The agent's past log, from its `log_file` (`on_disk=true`) or systemd unit (`service_name`, `logs_since`, `follow`).",
  },
  getHost: {
    ...namedAgent,
    method: "GET",
    path: "/v1/agent/host",
    kind: "local",
    capability: "agent:read",
    responseSchema: HostDataSchema,
    summary: "Details of the agent's machine. Needs ACLs or `enable_debug`.",
  },
  reloadAgent: {
    ...agentLocal,
    method: "PUT",
    path: "/v1/agent/reload",
    kind: "local",
    capability: "agent:write",
    responseTypes: [],
    summary: "Reloads log level and certificates, like `SIGHUP`.",
  },
  listSchedulers: {
    ...agentLocal,
    method: "GET",
    path: "/v1/agent/schedulers",
    kind: "local",
    capability: "agent:read",
    responseSchema: SchedulersSchema,
    summary: "This server's schedulers.",
  },
  getSchedulerWorkers: {
    ...agentLocal,
    method: "GET",
    path: "/v1/agent/schedulers/config",
    kind: "local",
    capability: "agent:read",
    responseSchema: SchedulerWorkersSchema,
    summary: "The number of schedulers, and their job types.",
  },
  setSchedulerWorkers: {
    ...agentLocal,
    method: "PUT",
    path: "/v1/agent/schedulers/config",
    kind: "local",
    capability: "agent:write",
    body: "required",
    bodySchema: SchedulerWorkersRequestSchema,
    responseSchema: SchedulerWorkersSchema,
    summary: "Sets the job types that this server schedules while it leads. `num_schedulers` 0 is none.",
  },
  listGossipKeys: {
    ...agentLocal,
    method: "GET",
    path: "/v1/agent/keyring/list",
    kind: "local",
    capability: "agent:write",
    responseSchema: GossipKeysSchema,
    summary: "The gossip keys (`server.encrypt`).",
  },
  installGossipKey: gossipChange("/v1/agent/keyring/install", "Installs a gossip key on all servers."),
  useGossipKey: gossipChange("/v1/agent/keyring/use", "Encrypts with an installed gossip key from now on."),
  removeGossipKey: gossipChange("/v1/agent/keyring/remove", "Removes an unused gossip key."),
  getCommandLine: {
    ...agentLocal,
    method: "GET",
    path: "/v1/agent/pprof/cmdline",
    kind: "local",
    capability: "agent:write",
    responseTypes: ["text/plain"],
    summary: "The process's command line, separated by NUL. Needs `enable_debug`.",
  },
  getProfile: {
    ...agentLocal,
    method: "GET",
    path: "/v1/agent/pprof/:profile",
    kind: "local",
    capability: "agent:write",
    responseTypes: ["application/octet-stream"],
    summary: "`profile` records processor use for `seconds`, as a `.cpuprofile`. Needs `enable_debug`.",
  },
  getLicense: {
    method: "GET",
    path: "/v1/operator/license",
    kind: "local",
    capability: "management",
    responseTypes: [],
    successStatus: 204,
    summary: "Empty: there are no licenses.",
  },
});
