import type { BodyOf } from "@steppe/api";
import { buildName } from "@steppe/shared/build-name";

import { errors } from "../../errors.js";
import { idText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { printRow, splitCamelCase, toCell } from "../../objects/object-output.js";
import { resolveId } from "../../objects/resolve.js";
import type { Row } from "../../objects/row.js";
import { targetId } from "../../objects/target.js";

async function showRow(invocation: Invocation, row: Row): Promise<number> {
  if (!(await invocation.printed(row))) printRow(invocation, row);
  return 0;
}

export async function listMembers(invocation: Invocation): Promise<number> {
  const { api, out, verbose } = invocation;
  const response = await api.request("listMembers");
  if (response.Warning !== undefined) invocation.note(`Warning: ${response.Warning}\n`);
  if (await invocation.printed(response.Members)) return 0;
  if (response.MixedBuilds !== undefined) invocation.note(`Note: ${response.MixedBuilds}\n`);
  const leaders = new Map<string, string>();
  for (const region of new Set(response.Members.map((member) => member.Tags["region"] ?? "")))
    leaders.set(region, await api.request("getLeader", { query: { region } }).catch(() => ""));
  out.table(
    [
      "Name",
      "Address",
      "Port",
      "Status",
      "Leader",
      "Raft Version",
      "Build",
      "Datacenter",
      "Region",
      ...(verbose ? ["Tags"] : []),
    ],
    response.Members.map(({ Name, Addr, Port, Status, Tags }) => [
      Name,
      Addr,
      Port,
      Status,
      leaders.get(Tags["region"] ?? "") === `${Addr}:${Tags["port"]}`,
      Tags["raft_vsn"],
      buildName(Tags["build"] ?? "", Tags["revision"]),
      Tags["dc"],
      Tags["region"],
      ...(verbose ? [toCell(Tags)] : []),
    ]),
  );
  return 0;
}

export async function joinServers(invocation: Invocation): Promise<number> {
  const response = await invocation.api.request("joinServers", {
    query: { address: invocation.args },
  });
  if (response.error) throw errors.invalid({ reason: response.error });
  invocation.out.line(`Joined ${response.num_joined} servers successfully`);
  return 0;
}

export async function forceLeave(invocation: Invocation): Promise<number> {
  await invocation.api.request("forceLeave", {
    query: { node: invocation.arg(0), prune: invocation.flags.switch("prune") || undefined },
  });
  // For a live server the API succeeds without an effect.
  const { Members } = await invocation.api.request("listMembers").catch(() => ({ Members: [] }));
  if (Members.some(({ Name, Status }) => Name === invocation.arg(0) && Status === "alive"))
    invocation.note(`Warning: server ${invocation.arg(0)} has not failed, so it stays: stop it first`);
  return 0;
}

export async function listPeers(invocation: Invocation): Promise<number> {
  const response = await invocation.api.request("getRaftConfiguration");
  if (await invocation.printed(response)) return 0;
  invocation.out.table(
    ["Node", "ID", "Address", "State", "Voter", "RaftProtocol"],
    (response.Servers ?? []).map((one) => [
      one.Node,
      idText(one.ID, invocation.verbose),
      one.Address,
      one.Leader ? "leader" : "follower",
      one.Voter,
      one.RaftProtocol,
    ]),
  );
  return 0;
}

export async function removePeer(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const given = flags.text("peer-id");
  const id = given === undefined ? undefined : await targetId(invocation, "server", given);
  await api.request("removeRaftPeer", {
    query: { id, address: id === undefined ? flags.text("peer-address") : undefined },
  });
  out.line("Removed the peer");
  return 0;
}

export async function transferLeadership(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const address = flags.text("peer-address");
  const given = flags.text("peer-id");
  const named = given === undefined ? undefined : await resolveId(api, "server", given);
  const id = named ?? (address === undefined ? await successor(invocation) : undefined);
  await api.request("transferLeadership", { query: { id, address } });
  out.line("Transferred the leadership");
  return 0;
}

/** The default target of a leadership transfer: the healthy voter with the longest log. */
async function successor({ api }: Invocation): Promise<string> {
  const { Servers } = await api.request("getAutopilotHealth");
  const [best] = (Servers ?? [])
    .filter((server) => !server.Leader && server.Voter && server.Healthy)
    .sort((a, b) => b.LastIndex - a.LastIndex);
  if (best !== undefined) return best.ID;
  throw errors.invalid({ reason: "no other voting server is healthy; see `operator autopilot health`" });
}

/** Maps the flags of a `set-config` command to the fields of its request. */
type FlagFields<Body> = Readonly<Record<string, keyof Body>>;
const AUTOPILOT_FIELDS: FlagFields<BodyOf<"setAutopilotConfiguration">> = {
  "cleanup-dead-servers": "CleanupDeadServers",
  "max-trailing-logs": "MaxTrailingLogs",
  "last-contact-threshold": "LastContactThreshold",
  "min-quorum": "MinQuorum",
  "server-stabilization-time": "ServerStabilizationTime",
};

function fieldsFromFlags({ flags }: Invocation, fields: Readonly<Record<string, string>>): Row {
  const entries = Object.entries(fields).filter(([flag]) => flags.has(flag));
  return Object.fromEntries(entries.map(([flag, field]) => [field, parseFlagValue(flags.text(flag) ?? "")]));
}

function parseFlagValue(text: string): unknown {
  if (text === "true" || text === "false") return text === "true";
  return /^\d+$/.test(text) ? Number(text) : text;
}

const CONFLICT_MESSAGE = "somebody else has changed the configuration: nothing was written; try again";

export async function getAutopilot(invocation: Invocation): Promise<number> {
  return showRow(invocation, await invocation.api.request("getAutopilotConfiguration"));
}

export async function setAutopilot(invocation: Invocation): Promise<number> {
  const before = await invocation.api.request("getAutopilotConfiguration");
  const body = { ...before, ...fieldsFromFlags(invocation, AUTOPILOT_FIELDS) };
  const updated = await invocation.api.request("setAutopilotConfiguration", {
    body,
    query: { cas: before.ModifyIndex },
  });
  if (!updated) throw errors.invalid({ reason: CONFLICT_MESSAGE });
  invocation.out.line("Configuration updated!");
  return 0;
}

export async function autopilotHealth(invocation: Invocation): Promise<number> {
  const { out } = invocation;
  const response = await invocation.api.request("getAutopilotHealth");
  if (response.Warning !== undefined) invocation.note(`Warning: ${response.Warning}\n`);
  // As in Nomad.
  const code = response.Healthy ? 0 : 1;
  if (await invocation.printed(response)) return code;
  out.pairs([
    ["Healthy", response.Healthy],
    ["FailureTolerance", response.FailureTolerance],
  ]);
  out.line();
  const columns = [
    "ID",
    "Name",
    "Address",
    "SerfStatus",
    "Leader",
    "Voter",
    "Healthy",
    "LastContact",
    "LastIndex",
  ] as const;
  out.table(
    columns.map(splitCamelCase),
    (response.Servers ?? []).map((server) =>
      columns.map((one) => (one === "ID" ? idText(server.ID, invocation.verbose) : server[one])),
    ),
  );
  return code;
}

type SchedulerConfig = BodyOf<"setSchedulerConfiguration">;

const SCHEDULER_FIELDS: FlagFields<SchedulerConfig> = {
  "scheduler-algorithm": "SchedulerAlgorithm",
  "memory-oversubscription": "MemoryOversubscriptionEnabled",
  "reject-job-registration": "RejectJobRegistration",
  "pause-eval-broker": "PauseEvalBroker",
};
const PREEMPTION_FIELDS: FlagFields<NonNullable<SchedulerConfig["PreemptionConfig"]>> = {
  "preempt-batch-scheduler": "BatchSchedulerEnabled",
  "preempt-service-scheduler": "ServiceSchedulerEnabled",
  "preempt-sysbatch-scheduler": "SysBatchSchedulerEnabled",
  "preempt-system-scheduler": "SystemSchedulerEnabled",
};

const SCHEDULER_TITLES: Readonly<Record<string, string>> = {
  MemoryOversubscriptionEnabled: "Memory Oversubscription",
  SystemSchedulerEnabled: "Preemption System Scheduler",
  SysBatchSchedulerEnabled: "Preemption SysBatch Scheduler",
  BatchSchedulerEnabled: "Preemption Batch Scheduler",
  ServiceSchedulerEnabled: "Preemption Service Scheduler",
};

export async function getScheduler(invocation: Invocation): Promise<number> {
  const response = await invocation.api.request("getSchedulerConfiguration");
  if (await invocation.printed(response)) return 0;
  const { PreemptionConfig, ...rest } = response.SchedulerConfig;
  const shown = Object.entries({ ...rest, ...PreemptionConfig }).map(
    ([key, value]) => [SCHEDULER_TITLES[key] ?? splitCamelCase(key), value] as const,
  );
  printRow(invocation, Object.fromEntries(shown));
  return 0;
}

export async function setScheduler(invocation: Invocation): Promise<number> {
  const { SchedulerConfig } = await invocation.api.request("getSchedulerConfiguration");
  const body = {
    ...SchedulerConfig,
    ...fieldsFromFlags(invocation, SCHEDULER_FIELDS),
    PreemptionConfig: { ...SchedulerConfig.PreemptionConfig, ...fieldsFromFlags(invocation, PREEMPTION_FIELDS) },
  };
  const cas = invocation.flags.number("check-index");
  const response = await invocation.api.request("setSchedulerConfiguration", { body, query: { cas } });
  if (!response.Updated) throw errors.invalid({ reason: CONFLICT_MESSAGE });
  invocation.out.line("Scheduler configuration updated!");
  return 0;
}

export async function consulDatacenter({ api, args: [name], flags, out }: Invocation): Promise<number> {
  const remove = flags.switch("remove");
  if (remove && name !== undefined) throw errors.invalid({ reason: "give either a name or -remove" });
  const { Name } = await (remove || name !== undefined
    ? api.request("setConsulDatacenter", { body: { Name: name ?? "" } })
    : api.request("getConsulDatacenter"));
  out.line(Name === "" ? "This region has no second name" : `This region also answers to the datacenter "${Name}"`);
  return 0;
}
