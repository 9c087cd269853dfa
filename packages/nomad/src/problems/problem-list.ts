import { recoveryStatus, replicationStatus } from "@steppe/access";
import {
  type AlertFailures,
  domainRows,
  domainStatuses,
  type Finding,
  ingressProblem,
  minuteText,
  renewalTimeMs,
  usableCertificate,
} from "@steppe/leader";
import { regionsOf, respondingServers } from "@steppe/peers";
import { followedRegion } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import { compareTexts, namespaceFlag } from "@steppe/shared";
import type { ReadView } from "@steppe/state";
import { domainsOf, DomainState, isUnresponsiveNode, isWorse, type Job, PROBLEM_KINDS } from "@steppe/structs";

import { backupProblems } from "../handlers/backup/problems.js";
import { agentLog, finding, roughSpan, shellWord, machineName } from "../finding.js";
import { imageProblems, imageRoomProblems } from "./image-problems.js";
import {
  certificateProblems,
  clockProblems,
  diskProblems,
  engineProblems,
  networkProblems,
  nodeProblems,
  openFileProblems,
  type Received,
  serverProblems,
  stateSizeProblems,
} from "./machine-problems.js";
import { multiregionProblems } from "./multiregion-problems.js";
import { stickyDiskProblems } from "./sticky-disk-problems.js";

const HOUR_MS = 3_600_000;
const DAY_MS = 86_400_000;
/** A renewal begins when a third of the lifetime is left. By this share it has failed for days. */
const RENEWAL_OVERDUE_SHARE = 0.25;
/** A large state takes minutes to save. */
const SAVE_MS_MAX = 10 * 60_000;
const REPLICATION_LOOP = "acl-replication";
const KINDS = Object.keys(PROBLEM_KINDS);

/** What a server knows besides its state. */
export interface Observations {
  /** Set while this server has no leader. */
  readonly quorum: Finding | undefined;
  /** The last reports of the servers and nodes that respond, by the machine's name. */
  readonly reports: ReadonlyMap<string, Received>;
  readonly alertFailures: AlertFailures;
  readonly jobs: readonly Finding[];
}

/** The one list of present problems, for the API, the metric and the alerts. The worst come first. */
export function* findProblems(context: ServerContext, view: ReadView, seen: Observations): Generator<void, Finding[]> {
  const { raft, operations, clock, config, managedTls } = context;
  const servers = serverProblems(context, view, raft.isLeader() ? operations.serverHealth() : []);
  // The state of a server that was left out, or that is a copy, is not the cluster's.
  if (context.isExcluded?.()) return seen.quorum ? [seen.quorum, ...servers] : servers;
  const deadServers = new Set(servers.filter(({ Severity }) => Severity === "critical").map(({ Subject }) => Subject));
  const nodes = [...view.scan("nodes")];
  const responding = nodes.filter((node) => !isUnresponsiveNode(node));
  const clocks = clockProblems(seen.reports);
  const wrongClocks = new Set(clocks.map(({ Subject }) => Subject));
  const voters = raft.configuration().flatMap(({ name, voter }) => (voter ? machineName(name, config.region) : []));
  const parts = [
    () => (seen.quorum ? [seen.quorum, ...servers] : servers),
    // One machine that has died is one problem.
    () => nodeProblems(view, nodes).filter(({ Subject }) => !deadServers.has(Subject)),
    () => engineProblems(view, responding),
    () => diskProblems(responding, seen.reports),
    () => openFileProblems(seen.reports),
    () => stateSizeProblems(seen.reports),
    () => clocks,
    () => networkProblems(responding),
    // A machine judges its certificate by its own clock.
    () =>
      certificateProblems(seen.reports, managedTls !== undefined).filter(({ Subject }) => !wrongClocks.has(Subject)),
    () => snapshotProblems(view, seen.reports),
    () => backupProblems(view, clock.nowMs()),
    () => imageProblems(view, seen.reports),
    () => imageRoomProblems(view, seen.reports, voters),
    () => regionProblems(context, view),
    () => loopProblems(context),
    () => alertProblems(seen.alertFailures),
    () => multiregionProblems(view, clock.nowMs()),
    () => seen.jobs,
  ];
  const byId = new Map<string, Finding>();
  const add = (found: readonly Finding[]): void => {
    for (const one of found) if (isWorse(one.Severity, byId.get(one.ID)?.Severity ?? "")) byId.set(one.ID, one);
  };
  for (const part of parts) yield add(part());
  for (const node of nodes) yield add(stickyDiskProblems(view, node, clock.nowMs()));
  const isServed = ingressProblem(view) === undefined;
  for (const job of new Set<Job>(view.scanIndex("jobs", "byDomain")))
    yield add(domainProblems(view, job, isServed, clock.nowMs()));
  const rank = ({ Severity, Kind }: Finding): number => KINDS.indexOf(Kind) + (Severity === "critical" ? 0 : 100);
  return [...byId.values()].sort((a, b) => rank(a) - rank(b) || compareTexts(a.ID, b.ID));
}

/** It says only what this server knows: the others may have a leader, behind a partition. */
export function quorumProblem({ raft, members, config }: ServerContext, SinceMs: number): Finding {
  const voters = new Set(raft.configuration().flatMap(({ id, voter }) => (voter ? [id] : [])));
  const reached = members.members().filter(({ id, status }) => status === "alive" && voters.has(id)).length;
  const reach = voters.size === 0 ? "has not joined a cluster" : `reaches ${reached} of ${voters.size} servers`;
  const Summary = `Server ${config.name} has no leader, and ${reach}. Without one, tasks run on, but nothing is scheduled`;
  return finding("quorum", "", { Severity: "critical", Summary, Command: "steppe server members", SinceMs });
}

function snapshotProblems(view: ReadView, reports: ReadonlyMap<string, Received>): Finding[] {
  const saving = [...reports].flatMap(([name, { Snapshots }]) => (Snapshots ? [{ name, ...Snapshots }] : []));
  const found = saving
    .filter(({ AgeMs, IntervalMs, Error }) => Error !== "" || AgeMs > 2 * IntervalMs + SAVE_MS_MAX)
    .map(({ name, AgeMs, IntervalMs, Error }) =>
      finding("snapshot", name, {
        Severity: AgeMs > IntervalMs + DAY_MS ? "critical" : "warning",
        Summary: `Server ${name} cannot save snapshots, and has saved none for ${roughSpan(AgeMs)}`,
        Detail: Error,
        Command: agentLog(name),
      }),
    );
  if (saving.length === 0 || view.count("rootKeys") === 0) return found;
  const { Complete, Fingerprint } = recoveryStatus(view);
  if (Complete) return found;
  const Summary = "No recovery key opens the snapshots, so their secrets would be lost with the servers";
  const Command = `steppe operator recovery-key ${Fingerprint === "" ? "create recovery.key" : "status"}`;
  return [...found, finding("snapshot", "", { Severity: "warning", Summary, Command })];
}

/** Gossip notices a silent region within seconds, and the replication only when its blocking queries time out. */
function regionProblems(context: ServerContext, view: ReadView): Finding[] {
  const { members, config } = context;
  const problem = (subject: string, Summary: string): Finding =>
    finding("replication", subject, { Severity: "warning", Summary, Command: "steppe cluster region list" });
  const silent = regionsOf(members, view)
    .filter((region) => region !== config.region && respondingServers(members, region).length === 0)
    .map((region) => problem(region, `No server of region ${region} responds`));
  const { Kept, AuthoritativeRegion } = replicationStatus(context, view);
  const kept = `Tokens, policies or namespaces differ from those of region ${AuthoritativeRegion}: decide which stay`;
  return Kept.length === 0 ? silent : [...silent, problem("", kept)];
}

function loopProblems(context: ServerContext): Finding[] {
  const { duties, config } = context;
  return Object.entries(duties.loopErrors()).map(([name, Detail]) => {
    const region = name === REPLICATION_LOOP ? followedRegion(context) : undefined;
    const Summary = region
      ? `Tokens, policies and namespaces are not being copied from region ${region}`
      : `The leader's loop ${name} fails`;
    const Command = region ? "steppe cluster region list" : agentLog(machineName(config.name, config.region));
    return finding(region ? "replication" : "loop", region ?? name, { Severity: "warning", Summary, Detail, Command });
  });
}

function alertProblems({ webhook, heartbeat }: AlertFailures): Finding[] {
  const problem = (subject: string, Summary: string): Finding =>
    finding("alerts", subject, { Severity: "warning", Summary, Command: "steppe setup alerts" });
  return [
    ...(webhook === undefined ? [] : [problem("webhook", `Alerts are not delivered: ${webhook}`)]),
    ...(heartbeat === undefined ? [] : [problem("heartbeat", `The heartbeat is not delivered: ${heartbeat}`)]),
  ];
}

function domainProblems(view: ReadView, job: Job, isServed: boolean, nowMs: number): Finding[] {
  const isFresh = (domain: string): boolean => {
    const { IssueTimeMs = 0, ExpiryTimeMs = 0, Directory = "" } = usableCertificate(view, domain) ?? {};
    // The authority asks for an early renewal when it revokes a certificate.
    const rows = domainRows(view, domain, Directory);
    if (rows.order.Renewal && rows.order.Error !== "" && nowMs > renewalTimeMs(rows) + HOUR_MS) return false;
    return ExpiryTimeMs - nowMs > (ExpiryTimeMs - IssueTimeMs) * RENEWAL_OVERDUE_SHARE;
  };
  if (job.Stop || (isServed && domainsOf(job).every(isFresh))) return [];
  const { Namespace } = job;
  const Command = `steppe job domains${namespaceFlag(Namespace)} ${shellWord(job.ID)}`;
  return domainStatuses(view, job, nowMs).flatMap(({ Domain, State, ExpiryTimeMs, Ordering, Problem }): Finding[] => {
    const problem = (Severity: Finding["Severity"], what: string): Finding[] => [
      finding("domain", Domain, { Namespace, Severity, Summary: `${Domain} ${what}`, Detail: Problem, Command }),
    ];
    if (!isServed) return problem("critical", "is not served, because no proxy of the ingress works");
    if (isFresh(Domain) || (State === DomainState.pending && Ordering)) return [];
    if (State !== DomainState.valid) return problem("critical", "has no valid certificate");
    const isNear = ExpiryTimeMs - nowMs < 3 * DAY_MS;
    return problem(isNear ? "critical" : "warning", `has a certificate that expires at ${minuteText(ExpiryTimeMs)}`);
  });
}
