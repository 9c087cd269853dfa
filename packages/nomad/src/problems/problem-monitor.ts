import {
  type AlertFailures,
  type Finding,
  type ProblemFinder,
  ProblemTimeline,
  type RecordChanges,
} from "@steppe/leader";
import type { Problems, ServerContext } from "@steppe/server-context";
import { EventLoopSlices, Mutex, sleep } from "@steppe/shared";
import type { Change, ReadView } from "@steppe/state";
import { type AgentReport, ALERTS_KEY, isUnresponsiveNode, type Problem, type ProblemKind } from "@steppe/structs";

import { finding, machineName } from "../finding.js";
import { JobProblems } from "./job-problems.js";
import { type Received, type ServerReport } from "./machine-problems.js";
import { findProblems, quorumProblem } from "./problem-list.js";

/** An election takes less. A request waits for it, instead of reporting it. */
const ELECTION_MS = 4000;
const ELECTION_POLL_MS = 100;
/** Requests share a list for this long while the state stays the same, which bounds what they can cost. */
const LIST_REUSE_MS = 1000;
/** These kinds come from a machine's own report, so nothing is known of them while it sends none. */
const REPORTED_KINDS: readonly ProblemKind[] = ["files", "clock", "certificate", "snapshot"];

/** The requests between the servers. Each resolves with undefined for an older server, and rejects for a silent one. */
export interface ServerCalls {
  /** Also for this server itself. */
  report(serverID: string): Promise<ServerReport | undefined>;
  problemsOf(leaderID: string): Promise<Problem[] | undefined>;
}

/**
 * A server's list of problems. The leader's is complete, and other servers request that one. A server that cannot
 * makes a list from its own state and its own view of the other servers.
 */
export class ProblemMonitor implements Problems, ProblemFinder {
  readonly alertFailures: AlertFailures = {};
  readonly #context: ServerContext;
  readonly #calls: ServerCalls;
  readonly #jobs = new JobProblems();
  readonly #mutex = new Mutex();
  /** By the ID of the server or node. */
  readonly #reports = new Map<string, Received>();
  #timeline: ProblemTimeline;
  #last: { readonly problems: Problem[]; readonly index: number; readonly atMs: number } | undefined;
  /** The names of the machines that exist, but have sent no report or do not respond. */
  #unreported: ReadonlySet<string> = new Set();
  #respondingNodes: ReadonlySet<string> = new Set();
  #leaderless: { readonly sinceMs: number; readonly monotonicMs: number } | undefined;

  constructor(context: ServerContext, calls: ServerCalls) {
    this.#context = context;
    this.#calls = calls;
    this.#timeline = new ProblemTimeline(context.clock.monotonicMs());
  }

  setLeading(isLeading: boolean): void {
    this.#jobs.setFollowing(isLeading);
    this.#timeline = new ProblemTimeline(this.#context.clock.monotonicMs());
    this.#reports.clear();
    this.#last = undefined;
  }

  observe(changes: readonly Change[]): void {
    this.#jobs.observe(changes);
  }

  noteReport(id: string, report: AgentReport): void {
    this.#reports.set(id, { ...report, offsetMs: report.TimeMs - this.#context.clock.nowMs() });
  }

  /** The problem that this server has no leader, if that is so. Its start is the first call that found it. */
  quorum(): Finding | undefined {
    const { raft, clock } = this.#context;
    if (raft.leader() !== undefined) return (this.#leaderless = undefined);
    this.#leaderless ??= { sinceMs: clock.nowMs(), monotonicMs: clock.monotonicMs() };
    return quorumProblem(this.#context, this.#leaderless.sinceMs);
  }

  async list(): Promise<readonly Problem[]> {
    const { raft, clock, config } = this.#context;
    const untilMs = clock.monotonicMs() + ELECTION_MS;
    for (;;) {
      const leader = this.quorum() ? undefined : raft.leader();
      if (leader?.id === config.id) return await this.ownList();
      const problems = leader ? await this.#calls.problemsOf(leader.id).catch(() => null) : null;
      if (problems) return problems;
      const endMs = Math.min(untilMs, (this.#leaderless?.monotonicMs ?? Infinity) + ELECTION_MS);
      if (problems === undefined || clock.monotonicMs() >= endMs)
        return await this.#listWithoutLeader(problems === null);
      await sleep(clock, ELECTION_POLL_MS);
    }
  }

  /** If the leader has failed to respond, this list must not pass for the complete one. */
  async #listWithoutLeader(hasFailed: boolean): Promise<Problem[]> {
    const { raft, clock, config } = this.#context;
    await this.#pollServers();
    const [problems, leader] = [await this.ownList(), raft.leader()];
    if (!hasFailed || leader === undefined || leader.id === config.id) return problems;
    const Summary = `The leader ${machineName(leader.name, config.region)} does not respond, so this list may be incomplete`;
    const silent = finding("quorum", "", { Severity: "critical", Summary, Command: "steppe server members" });
    return [{ ...silent, SinceMs: Math.round(clock.nowMs()) }, ...problems];
  }

  /** The list from what this server knows. */
  ownList(): Promise<Problem[]> {
    return this.#mutex.run(() => {
      const { state, clock } = this.#context;
      const last = this.#last;
      const isFresh = last?.index === state.index && clock.monotonicMs() - last.atMs < LIST_REUSE_MS;
      return isFresh ? last.problems : this.#find();
    });
  }

  async review(): Promise<RecordChanges> {
    const { state, clock } = this.#context;
    await this.#pollServers();
    await this.#mutex.run(() => this.#find());
    const changes = this.#timeline.changes([...state.scan("problems")], {
      nowMs: clock.nowMs(),
      monotonicMs: clock.monotonicMs(),
      hasAlerts: state.get("alerts", ALERTS_KEY) !== undefined,
      isUnknown: (record) => this.#isUnknown(record, this.#last?.problems ?? []),
    });
    // The webhook would hear of its own failure only when that is over, and the late alerts show it anyway.
    return { ...changes, records: changes.records.filter(({ ID }) => ID !== "alerts/webhook") };
  }

  #isUnknown({ Kind, Subject }: Pick<Problem, "Kind" | "Subject">, present: readonly Finding[]): boolean {
    if (REPORTED_KINDS.includes(Kind)) return this.#unreported.has(Subject);
    // A node's disk is in the state, also for a node of an older release.
    if (Kind === "disk") return this.#unreported.has(Subject) && !this.#respondingNodes.has(Subject);
    // A machine's dead server hides its dead node.
    return Kind === "node" && present.some(({ ID }) => ID === `server/${Subject}`);
  }

  async #pollServers(): Promise<void> {
    const { clock } = this.#context;
    const polls = this.#liveServers().map(async ({ id }) => {
      const sentMs = clock.monotonicMs();
      const report = await this.#calls.report(id).catch(() => undefined);
      const delayMs = (clock.monotonicMs() - sentMs) / 2;
      if (report) this.#reports.set(id, { ...report, offsetMs: report.TimeMs + delayMs - clock.nowMs() });
    });
    await Promise.all(polls);
  }

  #liveServers(): { readonly id: string; readonly name: string }[] {
    const { raft, members } = this.#context;
    const alive = new Set(members.members().flatMap(({ id, status }) => (status === "alive" ? [id] : [])));
    return raft.configuration().filter(({ id }) => alive.has(id));
  }

  async #find(): Promise<Problem[]> {
    const { state, clock } = this.#context;
    const view = state.snapshotView();
    const times = { nowMs: clock.nowMs(), monotonicMs: clock.monotonicMs() };
    const slices = new EventLoopSlices(clock);
    slices.begin();
    const jobs = await slices.run(this.#jobs.find(view, times.nowMs, times.monotonicMs));
    const seen = { jobs, quorum: this.quorum(), reports: this.#reportsByName(view), alertFailures: this.alertFailures };
    const findings = await slices.run(findProblems(this.#context, view, seen));
    const problems = this.#timeline.note(
      findings,
      { ...times, isUnknown: (problem) => this.#isUnknown(problem, findings) },
      (id) => view.get("problems", id),
    );
    this.#last = { problems, index: view.index, atMs: times.monotonicMs };
    return problems;
  }

  /** Also forgets the reports of machines that do not respond. A server's report replaces that of its own node. */
  #reportsByName(view: ReadView): Map<string, Received> {
    const { raft, config } = this.#context;
    const nodes = [...view.scan("nodes")];
    const names = new Map(nodes.filter((node) => !isUnresponsiveNode(node)).map(({ ID, Name }) => [ID, Name]));
    this.#respondingNodes = new Set(names.values());
    for (const { id, name } of this.#liveServers()) names.set(id, machineName(name, config.region));
    for (const id of this.#reports.keys()) if (!names.has(id)) this.#reports.delete(id);
    const byName = new Map<string, Received>();
    for (const [id, name] of names) {
      const report = this.#reports.get(id);
      if (report) byName.set(name, report);
    }
    const servers = raft.configuration().map(({ name }) => machineName(name, config.region));
    this.#unreported = new Set([...servers, ...nodes.map(({ Name }) => Name)].filter((name) => !byName.has(name)));
    return byName;
  }
}
