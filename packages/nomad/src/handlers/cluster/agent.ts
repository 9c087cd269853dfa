import { splitAddress } from "@steppe/api";
import { parseBuildName } from "@steppe/shared/build-name";
import type { AgentMember, AgentSelf, ServerMembers } from "@steppe/structs";

import { seriesFilterFor, renderMetrics } from "@steppe/pipeline";
import { type ServerContext, serverStatistics } from "@steppe/server-context";
import type { Handlers } from "../nomad-context.js";
import type { Member } from "@steppe/peers";
import { describeMixedBuilds } from "./mixed-builds.js";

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
    const mixed = describeMixedBuilds(context);
    const data: ServerMembers = {
      ServerName: config.name,
      ServerRegion: config.region,
      ServerDC: config.datacenter,
      Members: members.members().map((member) => agentMember(member, context)),
      ...(conflict && { Warning: conflict.message }),
      ...(mixed && { MixedBuilds: mixed }),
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
  const leader = raft.leader();
  if (leader === undefined)
    return { message: conflict ? `No cluster leader. ${conflict.message}` : "No cluster leader", ok: false };
  const { differingServers = [], diverged = false } = stateComparison?.result() ?? {};
  if (differingServers.length > 0) {
    const ok = !diverged && stateComparison?.differs(leader.id) !== true;
    return { message: `The state differs from that of ${differingServers.join(", ")}`, ok };
  }
  return { message: conflict?.message ?? "ok", ok: conflict?.unhealthy !== true };
}

/** A member in Nomad's format. */
function agentMember(member: Member, context: ServerContext): AgentMember {
  const [serf, rpc] = [splitAddress(member.serfAddress), splitAddress(member.rpcAddress)];
  const { version, revision } = parseBuildName(member.build);
  return {
    Name: member.name,
    Addr: serf.host,
    Port: serf.port,
    Tags: {
      build: version,
      ...(member.expect === 1 ? { bootstrap: "1" } : {}),
      expect: String(member.expect),
      region: member.region,
      raft_vsn: "3",
      id: member.id,
      role: "nomad",
      dc: member.datacenter,
      revision,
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
  const { raft, members, client } = context;
  const all = members.members();
  const loopErrors = context.duties.loopErrors();
  return {
    nomad: {
      server: "true",
      leader: String(raft.isLeader()),
      leader_addr: raft.leader()?.address ?? "",
      bootstrap: String(members.self().expect === 1),
      known_regions: String(new Set(all.map((member) => member.region)).size),
    },
    ...serverStatistics(context),
    ...(Object.keys(loopErrors).length > 0 ? { leader_loop_errors: loopErrors } : {}),
    ...(client ? { client: { ...client.stats() } } : {}),
  };
}
