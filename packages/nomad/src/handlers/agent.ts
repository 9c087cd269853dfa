import { arch, cpus, platform } from "node:os";

import { splitAddress } from "@steppe/api";
import { formatDuration } from "@steppe/shared";
import type { AgentMember, AgentSelf, ServerMembers } from "@steppe/structs";

import { seriesFilterFor, renderMetrics } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import type { Handlers } from "./nomad-context.js";
import type { Member } from "@steppe/peers";

/** The receiving agent's configuration, members, health and metrics. */
export const agentHandlers = {
  getAgent: (context) => {
    const data: AgentSelf = {
      config: { ...context.config.agent },
      member: agentMember(context.members.self(), context),
      stats: statistics(context),
    };
    return { data };
  },

  listMembers: (context) => {
    const { config, members } = context;
    const conflict = members.conflict();
    const data: ServerMembers = {
      ServerName: config.name,
      ServerRegion: config.region,
      ServerDC: config.datacenter,
      Members: members.members().map((member) => agentMember(member, context)),
      ...(conflict && { Warning: conflict.message }),
    };
    return { data };
  },

  getAgentHealth: (context, { query }) => {
    const type = query.get("type");
    const data: Record<string, { message: string; ok: boolean }> = {};
    if (context.client && type !== "server") data["client"] = health(context.client.health());
    if (type !== "client") data["server"] = serverHealth(context);
    return { data, status: Object.values(data).every(({ ok }) => ok) ? 200 : 500 };
  },

  getMetrics: ({ metrics }, { source, identity }) => renderMetrics(metrics, source, seriesFilterFor(identity)),
} satisfies Partial<Handlers>;

const health = ({ ok, message }: { ok: boolean; message: string }) => ({ message, ok });

function serverHealth({ raft, members, stateComparison }: ServerContext): { message: string; ok: boolean } {
  if (raft.diskStalled()) return { message: "The disk does not finish writes to the Raft log", ok: false };
  const conflict = members.conflict();
  if (raft.leader() === undefined)
    return { message: conflict ? `No cluster leader. ${conflict.message}` : "No cluster leader", ok: false };
  const { differingServers = [], diverged = false } = stateComparison?.result() ?? {};
  if (differingServers.length > 0)
    return { message: `The state differs from that of ${differingServers.join(", ")}`, ok: !diverged };
  return { message: conflict?.message ?? "ok", ok: conflict?.unhealthy !== true };
}

/** A member in Nomad's format. */
function agentMember(member: Member, context: ServerContext): AgentMember {
  const [serf, rpc] = [splitAddress(member.serfAddress), splitAddress(member.rpcAddress)];
  return {
    Name: member.name,
    Addr: serf.host,
    Port: serf.port,
    Tags: {
      build: member.build,
      ...(member.expect === 1 ? { bootstrap: "1" } : {}),
      expect: String(member.expect),
      region: member.region,
      raft_vsn: "3",
      id: member.id,
      role: "nomad",
      dc: member.datacenter,
      revision: "",
      vsn: "1",
      rpc_addr: rpc.host,
      port: String(rpc.port),
      http_addr: member.httpAddress,
      ...(member.id === context.raft.leader()?.id ? { leader: "true" } : {}),
    },
    Status: member.status,
    ProtocolMin: 1,
    ProtocolMax: 5,
    ProtocolCur: 2,
    DelegateMin: 2,
    DelegateMax: 5,
    DelegateCur: 4,
  };
}

/** The `stats` of `/v1/agent/self`: strings by section, as in Nomad. */
function statistics(context: ServerContext): Record<string, Record<string, string>> {
  const { raft, members, state, client } = context;
  const all = members.members();
  const peers = raft.configuration();
  const failed = all.filter((member) => member.status === "failed").length;
  const left = all.filter((member) => member.status === "left").length;
  const leading = raft.isLeader();
  const contactMs = raft.lastContactMs();
  const retained = raft.keptEntries();
  return {
    nomad: {
      server: "true",
      leader: String(leading),
      leader_addr: raft.leader()?.address ?? "",
      bootstrap: String(members.self().expect === 1),
      known_regions: String(new Set(all.map((member) => member.region)).size),
    },
    raft: {
      state: leading ? "Leader" : raft.leader() ? "Follower" : "Candidate",
      term: String(raft.term()),
      applied_index: String(state.appliedIndex),
      commit_index: String(raft.committedIndex()),
      fsm_pending: String(Math.max(0, raft.committedIndex() - state.appliedIndex)),
      last_log_index: String(retained.last),
      last_snapshot_index: String(retained.first - 1),
      last_contact: leading ? "0" : contactMs === undefined ? "never" : formatDuration(Math.round(contactMs) * 1e6),
      num_peers: String(Math.max(0, peers.filter((peer) => peer.voter).length - 1)),
      latest_configuration: `[${peers.map((peer) => `{Suffrage:${peer.voter ? "Voter" : "Nonvoter"} ID:${peer.id} Address:${peer.address}}`).join(" ")}]`,
      protocol_version: "3",
    },
    serf: {
      members: String(all.length),
      failed: String(failed),
      left: String(left),
      encrypted: String(context.agent.gossipEncrypted),
    },
    runtime: {
      "kernel.name": platform(),
      arch: arch() === "x64" ? "amd64" : arch(),
      version: `node${process.version}`,
      cpu_count: String(cpus().length),
      max_procs: String(cpus().length),
    },
    ...(client ? { client: { ...client.stats() } } : {}),
  };
}
