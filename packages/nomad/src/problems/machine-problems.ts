// The problems of servers and nodes. One machine can be both, so disks, clocks and certificates go by its name.
import { type Finding, minuteText, nodesByMachine } from "@steppe/leader";
import type { ServerHealth } from "@steppe/peers";
import type { LackedImage, ServerContext } from "@steppe/server-context";
import type { ReadView } from "@steppe/state";
import {
  type AgentReport,
  clientTerminal,
  DISK_ATTRIBUTES,
  failedEngines,
  isShuttingDown,
  isSilentNode,
  isUnresponsiveNode,
  MACHINE_ATTRIBUTE,
  MachineRole,
  NETWORK_ATTRIBUTES,
  type Node,
  NodeEligibility,
} from "@steppe/structs";

import { agentLog, finding, machineName, onMachine, roughSpan, shellWord } from "../finding.js";

/** Autopilot calls a server unhealthy after one late message. */
const LAG_MS_MIN = 10_000;
/** What `cluster join` accepts. It is more than a heartbeat can take, which would look like a clock that is behind. */
const CLOCK_OFFSET_MS_MAX = 15_000;
/** An agent with `tls.managed` renews its certificate by itself, so it has hours where a person needs days. */
const CRITICAL_EXPIRY_MS = { managed: 2 * 3_600_000, byHand: 3 * 86_400_000 };
const STATE_SHARE_MAX = 0.8;
/** A cluster passes through two servers while it is set up, and while its only server is replaced. */
const SETUP_MS = 3_600_000;
const LINKS_SHOWN_MAX = 3;

/** What a server reports to the leader. */
export interface ServerReport extends AgentReport {
  /** The data directory, if it is nearly full. A server with a node agent leaves this to the node. */
  readonly LowDisk?: string | undefined;
  /** Set if its limit of open files is too low for the fleet. */
  readonly OpenFiles?: { readonly Limit: number; readonly Needed: number } | undefined;
  /** The size of its state, as a share of the largest one that it has the memory to restore. */
  readonly StateShare?: number;
  /** Absent from a server of an older release. */
  readonly LackedImages?: readonly LackedImage[] | undefined;
  /** Set if it takes no layer of an image, because its disk has no more free space than images leave. */
  readonly NoImageRoom?:
    { readonly Directory: string; readonly FreeMB: number; readonly ReserveMB: number } | undefined;
  /** Absent without scheduled snapshots. `Error` is that of the last attempt. */
  readonly Snapshots?: { readonly AgeMs: number; readonly IntervalMs: number; readonly Error: string } | undefined;
}

/** A report, with the time by which the agent's clock was ahead of this server's when it arrived. */
export type Received = ServerReport & { readonly offsetMs: number };

/** The region's servers that do not respond or do not keep up. Only the leader knows `health`. */
export function serverProblems(context: ServerContext, view: ReadView, health: readonly ServerHealth[]): Finding[] {
  const { raft, members, config, clock, stateComparison } = context;
  const known = new Map(members.members().map((member) => [member.id, member]));
  const peers = raft.configuration();
  const voters = peers.filter(({ voter }) => voter);
  const alive = voters.filter(({ id }) => known.get(id)?.status === "alive").length;
  const isLastSpare = alive === Math.floor(voters.length / 2) + 1 && alive < voters.length;
  const found = peers.flatMap(({ id, name: fullName }): Finding[] => {
    const name = machineName(fullName, config.region);
    const [member, own] = [known.get(id), health.find((server) => server.id === id)];
    if (member?.status !== "alive") {
      const Summary = `Server ${name} does not respond${isLastSpare ? ": if one more fails, the region stops" : ""}`;
      const silentMs = member && member.lastSeenMs > 0 ? clock.monotonicMs() - member.lastSeenMs : 0;
      const Command = onMachine(name, "systemctl status steppe");
      return [finding("server", name, { Severity: "critical", Summary, Command, SinceMs: clock.nowMs() - silentMs })];
    }
    if (!own || own.healthy || own.stableMs < LAG_MS_MIN) return [];
    const what = stateComparison?.differs(id)
      ? "has another state than the leader"
      : "does not keep up with the leader";
    return [
      finding("server", name, { Severity: "warning", Summary: `Server ${name} ${what}`, Command: agentLog(name) }),
    ];
  });
  for (const { ID, Name, Role, Removed } of view.scan("machines")) {
    if (Role !== MachineRole.server || Removed || peers.some(({ id }) => id === ID)) continue;
    const Summary = `Server ${Name} is not among the region's servers: start it, or remove its machine`;
    found.push(finding("server", Name, { Severity: "critical", Summary, Command: "steppe cluster machines" }));
  }
  const tooFew = peers.length === 2 && alive === 2 && twoServerProblem(view, clock.nowMs());
  if (tooFew) found.push(tooFew);
  const conflict = members.conflict();
  if (!conflict) return found;
  const Summary = "A server is refused or misconfigured";
  const parts = { Summary, Detail: conflict.message, Command: "steppe server members" };
  return [...found, finding("server", "", { Severity: "warning", ...parts })];
}

/** Listed at once after a removal. A join, also one that changes a server's role, may be followed by another. */
function twoServerProblem(view: ReadView, nowMs: number): Finding | undefined {
  const servers = [...view.scan("machines")].filter(({ Role }) => Role === MachineRole.server);
  const present = servers.filter(({ Removed }) => !Removed);
  if (present.length !== 2) return undefined;
  const removals = servers.filter(({ Removed, SuccessorID }) => Removed && !SuccessorID);
  const successors = servers.flatMap(({ SuccessorID }) => view.get("machines", SuccessorID ?? "") ?? []);
  const isBeingSetUp = [...present, ...successors].some(
    ({ JoinTimeMs, CreateIndex }) =>
      Math.abs(nowMs - JoinTimeMs) < SETUP_MS && removals.every(({ ModifyIndex }) => ModifyIndex < CreateIndex),
  );
  if (isBeingSetUp) return undefined;
  const Summary = "The region has only two servers, and stops if either fails: add a third one";
  const found = finding("server", "", { Severity: "warning", Summary, Command: "steppe cluster token create server" });
  return { ...found, ID: "server/count/two" };
}

/** Nodes that have stopped without notice. One that was drained first, or has been set up anew, is not missed. */
export function nodeProblems(view: ReadView, nodes: readonly Node[]): Finding[] {
  const responding = new Set(nodes.filter((node) => !isUnresponsiveNode(node)).map(({ Name }) => Name));
  const isMissed = (node: Node): boolean =>
    !responding.has(node.Name) &&
    !view.get("machines", node.Attributes[MACHINE_ATTRIBUTE] ?? "")?.Ephemeral &&
    !wasDrained(view, node);
  const found = nodes.filter(isMissed).map((node) => {
    const { Name, ID, Status, SilentSince, StatusUpdatedAt } = node;
    const silence = isShuttingDown(node) ? "is shutting down" : "has stopped sending heartbeats";
    return finding("node", Name, {
      Severity: isSilentNode(node) ? "warning" : "critical",
      Summary: `Node ${Name} ${isSilentNode(node) ? silence : `is ${Status}`}`,
      Command: `steppe node status ${ID.slice(0, 8)}`,
      SinceMs: (SilentSince || StatusUpdatedAt) * 1000,
    });
  });
  // The servers forget a node that is down after a day, which mends nothing.
  const withNode = nodesByMachine(view);
  for (const { ID, Name, Role, Removed, Ephemeral } of view.scan("machines")) {
    if (Role !== MachineRole.node || Removed || Ephemeral || withNode.has(ID) || responding.has(Name)) continue;
    const Summary = `Machine ${Name} runs no node: start its agent, or remove the machine`;
    found.push(finding("node", Name, { Severity: "warning", Summary, Command: "steppe cluster machines" }));
  }
  return found;
}

/** `nodes` are those that respond. */
export function engineProblems(view: ReadView, nodes: readonly Node[]): Finding[] {
  return nodes.flatMap((node) =>
    failedEngines(node).flatMap((driver): Finding[] => {
      if (wasDrained(view, node)) return [];
      const found = finding("node", node.Name, {
        Severity: "critical",
        Summary: `The container engine of ${node.Name} does not respond`,
        Detail: node.Drivers?.[driver]?.HealthDescription ?? "",
        Command: onMachine(node.Name, `systemctl status ${driver}`),
      });
      return [{ ...found, ID: `${found.ID}/${driver}` }];
    }),
  );
}

const wasDrained = (view: ReadView, { ID, SchedulingEligibility, LastDrain }: Node): boolean =>
  SchedulingEligibility === NodeEligibility.ineligible &&
  LastDrain?.Status === "complete" &&
  view.byIndex("allocations", "byNode", ID).every((alloc) => clientTerminal(alloc) || /^sys/.test(alloc.Job.Type));

/** `nodes` are those that respond. */
export function diskProblems(nodes: readonly Node[], reports: ReadonlyMap<string, Received>): Finding[] {
  const found = nodes.flatMap(({ ID, Name, Attributes }): Finding[] => {
    const [low, isFull] = [Attributes[DISK_ATTRIBUTES.low], Attributes[DISK_ATTRIBUTES.full] !== undefined];
    if (low === undefined && !isFull) return [];
    const hasKept = Object.keys(Attributes).some((key) => key.startsWith(DISK_ATTRIBUTES.keptPrefix));
    const parts = {
      Summary: `The disk of ${Name} is ${isFull ? "full" : "nearly full"}, so the node takes no new work`,
      Detail: [low, hasKept && "the node keeps sticky disks that were left behind"].filter(Boolean).join(": "),
      Command: `steppe node status ${ID.slice(0, 8)}`,
    };
    return [finding("disk", Name, { Severity: isFull ? "critical" : "warning", ...parts })];
  });
  for (const [name, { LowDisk }] of reports) {
    if (LowDisk === undefined) continue;
    const Summary = `The disk of ${name} is nearly full, and the server stops when it is full`;
    const Command = onMachine(name, `df -h ${shellWord(LowDisk)}`);
    found.push(finding("disk", name, { Severity: "warning", Summary, Command }));
  }
  return found;
}

export function openFileProblems(reports: ReadonlyMap<string, Received>): Finding[] {
  return [...reports].flatMap(([name, { OpenFiles }]): Finding[] => {
    if (!OpenFiles) return [];
    const Summary = `Server ${name} may have ${OpenFiles.Limit} open files, and needs ${OpenFiles.Needed} for the nodes`;
    const Command = onMachine(name, "systemctl show steppe -p LimitNOFILE");
    return [finding("files", name, { Severity: "warning", Summary, Command })];
  });
}

export function stateSizeProblems(reports: ReadonlyMap<string, Received>): Finding[] {
  return [...reports].flatMap(([name, { StateShare = 0 }]): Finding[] => {
    if (StateShare < STATE_SHARE_MAX) return [];
    const Summary = `Server ${name} needs more memory: the state has ${Math.round(StateShare * 100)}% of the size that it can restore`;
    const parts = { Severity: StateShare < 1 ? "warning" : "critical", Summary, Command: "steppe system gc" } as const;
    return [{ ...finding("snapshot", name, parts), ID: `snapshot/${name}/size` }];
  });
}

/** The median clock counts as right, because the leader's own may be the wrong one. */
export function clockProblems(reports: ReadonlyMap<string, Received>): Finding[] {
  const offsets = [...reports.values()].map(({ offsetMs }) => offsetMs).sort((a, b) => a - b);
  const [low = 0, high = 0] = [offsets[(offsets.length - 1) >> 1], offsets[offsets.length >> 1]];
  const rightMs = Math.abs(low) < Math.abs(high) ? low : high;
  return [...reports].flatMap(([name, { offsetMs }]): Finding[] => {
    const errorMs = offsetMs - rightMs;
    if (Math.abs(errorMs) <= CLOCK_OFFSET_MS_MAX) return [];
    const direction = errorMs > 0 ? "ahead of" : "behind";
    const Summary = `The clock of ${name} is ${roughSpan(Math.abs(errorMs))} ${direction} the other machines`;
    return [finding("clock", name, { Severity: "warning", Summary, Command: onMachine(name, "timedatectl") })];
  });
}

export function certificateProblems(reports: ReadonlyMap<string, Received>, isManaged: boolean): Finding[] {
  return [...reports].flatMap(([name, { CertificateExpiryMs: expiryMs, TimeMs }]): Finding[] => {
    if (!expiryMs) return [];
    const isNear = expiryMs - TimeMs < CRITICAL_EXPIRY_MS[isManaged ? "managed" : "byHand"];
    const expiry = `${expiryMs > TimeMs ? "expires" : "has expired"} at ${minuteText(expiryMs)}`;
    const Summary = `The certificate of ${name} ${expiry}${isManaged ? ", and the agent cannot renew it" : ""}`;
    const Command = isManaged ? agentLog(name) : "steppe tls cert create -h";
    return [finding("certificate", name, { Severity: isNear ? "critical" : "warning", Summary, Command })];
  });
}

/** `nodes` are those that respond: that the others cannot be reached is no news. */
export function networkProblems(nodes: readonly Node[]): Finding[] {
  const { address, lostAddresses, missing, nameServerFailure, standbyFailure, subnet, unreachable } =
    NETWORK_ATTRIBUTES;
  const members = nodes.filter(({ Attributes }) => Attributes[address]);
  const isInUse = members.some(({ Attributes }) => Attributes[subnet]);
  const found = nodes.flatMap(({ ID, Name, Attributes }): Finding[] => {
    const Detail = Attributes[missing];
    // Nobody has chosen to keep out a node with a public address, and it can take over no service of the others.
    if (!Detail || !(Attributes[address] || (isInUse && Detail.includes("allow_public")))) return [];
    const parts = { Summary: `Node ${Name} cannot set up the cluster network`, Detail };
    return [
      finding("network", Name, { Severity: "warning", ...parts, Command: `steppe node status ${ID.slice(0, 8)}` }),
    ];
  });
  for (const { Name, Attributes } of members) {
    const Detail = Attributes[nameServerFailure];
    if (Detail === undefined) continue;
    const Summary = `The name server of the containers on ${Name} does not work`;
    found.push(
      finding("network", `${Name}/steppe-names`, { Severity: "critical", Summary, Detail, Command: agentLog(Name) }),
    );
  }
  for (const { Name, Attributes } of nodes) {
    const Detail = Attributes[standbyFailure];
    if (Detail === undefined) continue;
    const parts = { Summary: `The standby of the agent on ${Name} does not run`, Detail, Command: agentLog(Name) };
    found.push(finding("network", `${Name}/steppe-standby`, { Severity: "warning", ...parts }));
  }
  for (const { ID, Name, Attributes } of nodes) {
    if (!Attributes[lostAddresses]) continue;
    const Summary = `Allocations on ${Name} have ports on an address that the machine has lost`;
    const parts = { Summary, Detail: Attributes[lostAddresses], Command: `steppe node status ${ID.slice(0, 8)}` };
    found.push(finding("network", `${Name}/address`, { Severity: "warning", ...parts }));
  }
  // A node of an older release lacks the attribute, and its firewall may drop the probes.
  const probing = members.filter(({ Attributes }) => Attributes[unreachable] !== undefined && !Attributes[missing]);
  const names = new Map(probing.map(({ ID, Name }) => [ID, Name]));
  const pairs = probing.flatMap(({ Name, Attributes }) =>
    (Attributes[unreachable] ?? "").split(",").flatMap((id) => {
      const other = names.get(id);
      return other === undefined ? [] : [[Name, other].sort()];
    }),
  );
  const links = [...new Set(pairs.map((pair) => pair.join(" and ")))].sort();
  const [first] = pairs.flat().sort();
  if (first === undefined) return found;
  const more = links.length > LINKS_SHOWN_MAX ? `; and ${links.length - LINKS_SHOWN_MAX} more pairs` : "";
  const between = links.slice(0, LINKS_SHOWN_MAX).join("; ") + more;
  const Summary = `The cluster network carries no packets between ${between}: UDP port 4649 must be open`;
  return [
    ...found,
    finding("network", "", { Severity: "critical", Summary, Command: onMachine(first, "iptables -S") }),
  ];
}
