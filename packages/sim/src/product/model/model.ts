import { appendTo } from "@steppe/shared";

import { isSameVersion, type JobFile, type JobRules, rulesOf, versionOf } from "./job-file.js";
import type { Problem } from "./observations.js";
import { distinct, type Outcome, Possibilities, type Transition } from "./possibilities.js";
import * as wanted from "./wanted-group.js";

/** What a user means by a command. */
export type Intent =
  | { readonly kind: "run"; readonly job: string; readonly file: JobFile; readonly keepsApproved: boolean }
  | { readonly kind: "start"; readonly job: string; readonly file: JobFile; readonly readMs: number }
  | {
      readonly kind: "promote" | "pause" | "resume" | "markStable" | "revertToStop";
      readonly job: string;
      readonly file: JobFile;
    }
  | {
      readonly kind: "scale";
      readonly job: string;
      readonly group: string;
      readonly count: number;
      readonly serving: readonly string[];
    }
  | { readonly kind: "stop"; readonly job: string; readonly serving: readonly string[] }
  | { readonly kind: "purge" | "cancelQueue" | "deleteClaim"; readonly job: string }
  | { readonly kind: "putVariable"; readonly job: string; readonly isGood: boolean }
  | { readonly kind: "setNode"; readonly nodeID: string; readonly to: WantedNode }
  /** A command that changes nothing that users want, but allows the servers to do more while it lasts. */
  | { readonly kind: "note"; readonly incident: Incident; readonly subject: string }
  /** The servers return to their state of some moment in this period. */
  | { readonly kind: "restore"; readonly fromMs: number; readonly toMs: number };

/** A drain also makes its node ineligible. `emptied` is a drain with a deadline. */
export type WantedNode = "eligible" | "ineligible" | "drained" | "emptied";

/** Events after which the manual promises less. The subject of each is a job, a node, or with "" the cluster. */
export type Incident =
  | "restore"
  | "olderServers"
  | "purge"
  | "cancelQueue"
  | "deleteClaim"
  | "nodeAway"
  | "shutdown"
  | "journalLost"
  | "eviction"
  | "rebalance"
  | "verdictByHand"
  | "collection"
  | "purgeNode";

const AS_ASKED = "a job is what its team asked for";

type Wanted = wanted.WantedGroup | undefined;
type Finish = (outcome: Outcome) => void;

/**
 * What users have asked for. It is kept from their commands, the responses, and the two things that the manual leaves
 * to time: how a deployment ends, which `job run` prints, and when the collector deletes a stopped job or a dead node.
 */
export class Model {
  readonly rules = new Map<string, JobRules>();
  readonly nowMs: () => number;
  readonly #groups = new Map<string, Possibilities<Wanted>>();
  readonly #variables = new Map<string, Possibilities<boolean>>();
  readonly #nodes = new Map<string, Possibilities<WantedNode>>();
  /** The versions that an operator has marked as stable, or whose deployment has succeeded as it was superseded. */
  readonly #marked: JobFile[] = [];
  readonly #incidents = new Map<string, { untilMs: number }[]>();

  constructor(files: readonly JobFile[], nowMs: () => number) {
    this.nowMs = nowMs;
    for (const file of files) {
      this.rules.set(file.ID, rulesOf(file));
      for (const { Name } of file.TaskGroups) this.group(file.ID, Name);
      this.variable(file.ID);
    }
  }

  /** Without a name it is the first group, which also tells whether the job exists or is stopped. */
  group(job: string, name = this.rules.get(job)?.groups[0]): Possibilities<Wanted> {
    return this.#entry(this.#groups, `${job}.${name}`, undefined);
  }

  /** Whether the job's variable has a value with which a copy starts and serves. */
  variable(job: string): Possibilities<boolean> {
    return this.#entry(this.#variables, job, false);
  }

  node(id: string): Possibilities<WantedNode> {
    return this.#entry(this.#nodes, id, "eligible");
  }

  note(incident: Incident, subject = ""): void {
    this.#beginIncident(incident, subject)("acknowledged");
  }

  hasHappened(incident: Incident, subject: string, sinceMs: number): boolean {
    return this.#incidents.get(`${incident} ${subject}`)?.some(({ untilMs }) => untilMs >= sinceMs) === true;
  }

  /** Call this before a command is sent, and the result with its outcome. */
  begin(intent: Intent): Finish {
    const finishes = this.#beginAll(intent);
    return (outcome) => finishes.forEach((finish) => finish(outcome));
  }

  /** The deployment of the job's current version has ended. */
  judge(file: JobFile, verdict: "successful" | "failed"): Problem | undefined {
    const rules = this.rules.get(file.ID);
    for (const name of rules?.groups ?? []) {
      const [group, version] = [this.group(file.ID, name), versionOf(file, name)];
      const isJudged = (one: Wanted): one is wanted.WantedGroup =>
        one?.isStopped === false && isSameVersion(one.version, version);
      const isAllowed = (one: Wanted): one is wanted.WantedGroup =>
        isJudged(one) && (verdict === "failed" || !one.awaitsPromotion);
      if (!rules || !group.now.some(isAllowed)) {
        const rule = group.now.some(isJudged) ? "only the approved version runs" : AS_ASKED;
        const text = `the deployment of ${wanted.describeVersion(version)} is ${verdict} (${describeAll(group.now)})`;
        return { rule, text, job: file.ID };
      }
      const marked = this.#marked.filter(({ ID }) => ID === file.ID).map((one) => versionOf(one, name));
      group.apply((one) =>
        !isAllowed(one) ? [] : verdict === "failed" ? wanted.fail(rules, one, marked) : [wanted.succeed(one)],
      );
    }
    return undefined;
  }

  /** The possibilities that fit what `job inspect` shows. `shown` is undefined if it finds no job. */
  matching(id: string, name: string, shown: (JobFile & { readonly Stop: boolean }) | undefined): Wanted[] | Problem {
    const { now } = this.group(id, name);
    const version = shown && versionOf(shown, name);
    const fitting = now.filter(
      (one) => one?.isStopped === shown?.Stop && (shown?.Stop !== false || isSameVersion(one?.version, version)),
    );
    if (fitting.length > 0) return fitting;
    const found = !version ? "deleted" : shown.Stop ? "stopped" : wanted.describeVersion(version);
    return { rule: AS_ASKED, text: `the servers have ${id}.${name} as ${found} (${describeAll(now)})`, job: id };
  }

  /** The servers no longer have the job. The collector may delete a stopped one, and finished batch work. */
  forgetJob(id: string): Problem | undefined {
    const rules = this.rules.get(id);
    if (!rules) return undefined;
    const canFinish = rules.type.endsWith("batch") && !rules.launches;
    if (!canFinish && this.group(id).now.every((group) => group?.isStopped === false))
      return { rule: AS_ASKED, text: `${id} is deleted, although it is wanted`, job: id };
    for (const name of rules.groups) this.group(id, name).apply(wanted.purge);
    return undefined;
  }

  /** A node that was purged or collected is eligible when it returns. */
  forgetNode(id: string): void {
    this.node(id).apply(() => ["eligible"]);
  }

  #beginAll(intent: Intent): Finish[] {
    if (intent.kind === "restore") {
      const goBack = <T>(one: Possibilities<T>, adjust: Transition<T> = (value) => [value]): Finish => {
        const earlier = one.between(intent.fromMs, intent.toMs).flatMap(adjust);
        return one.begin(() => earlier);
      };
      return [
        this.#beginIncident("restore", ""),
        ...[...this.#groups.values()].map((group) => goBack(group, wanted.afterRestore)),
        ...[...this.#variables.values()].map((variable) => goBack(variable)),
        ...[...this.#nodes.values()].map((node) => goBack(node)),
      ];
    }
    if (intent.kind === "note") return [this.#beginIncident(intent.incident, intent.subject)];
    if (intent.kind === "markStable") this.#marked.push(intent.file);
    if (intent.kind === "setNode") return [this.node(intent.nodeID).begin(setNode(intent.to))];
    if (intent.kind === "putVariable") return [this.variable(intent.job).begin(() => [intent.isGood])];
    const rules = this.rules.get(intent.job);
    const { kind, job } = intent;
    const isIncident = kind === "purge" || kind === "cancelQueue" || kind === "deleteClaim";
    return [
      ...(rules?.groups ?? []).flatMap((name) => {
        const transition = rules && this.#transitionOf(rules, name, intent);
        return transition ? this.group(job, name).begin(transition) : [];
      }),
      ...(kind === "purge" && rules?.launches ? [this.#beginStopOfPurge(rules)] : []),
      ...(isIncident ? [this.#beginIncident(kind, job)] : []),
    ];
  }

  #transitionOf(rules: JobRules, name: string, intent: Intent): wanted.GroupTransition | undefined {
    if (intent.kind === "purge") return wanted.purge;
    if (intent.kind === "stop") return wanted.stop(this.#historyOf(rules, name, intent.serving));
    if (intent.kind === "scale")
      return wanted.scale(
        rules,
        intent.group === name ? intent.count : undefined,
        this.#historyOf(rules, name, intent.serving),
      );
    if (!("file" in intent)) return undefined;
    const version = versionOf(intent.file, name);
    switch (intent.kind) {
      case "run": {
        // A return to the last stable version needs no promotion.
        const isMarked = this.#marked.some(
          (one) => one.ID === rules.id && versionOf(one, name).release === version.release,
        );
        return wanted.submit(rules, version, intent.keepsApproved && !isMarked);
      }
      case "start": {
        const recent = this.group(rules.id, name).between(intent.readMs);
        return wanted.start(
          rules,
          version,
          recent.some((one) => one?.isStopped && isSameVersion(one.version, version)),
        );
      }
      case "revertToStop":
        return wanted.revertToStop(version);
      case "pause":
      case "resume":
        return wanted.pause(version, intent.kind === "pause");
      case "promote":
        return wanted.promote(version);
      case "markStable":
        return undefined;
    }
  }

  /** A purge stops a parent before it deletes it, and can be interrupted in between. */
  #beginStopOfPurge(rules: JobRules): Finish {
    const finish = this.group(rules.id).begin(wanted.stop({ versions: [], serving: [] }));
    return (outcome) => finish(outcome === "unknown" ? outcome : "refused");
  }

  /** One of several groups keeps a failed version if it has passed its part of the deployment. */
  #historyOf({ id, groups }: JobRules, name: string, serving: readonly string[]): wanted.History {
    const versions = distinct(
      this.group(id, name)
        .between(0)
        .flatMap((one) => one?.version ?? []),
    );
    return { versions, serving: groups.length === 1 ? serving : [] };
  }

  #beginIncident(incident: Incident, subject: string): Finish {
    const period = { untilMs: Infinity };
    appendTo(this.#incidents, `${incident} ${subject}`, period);
    return (outcome) => {
      if (outcome !== "unknown") period.untilMs = this.nowMs();
    };
  }

  #entry<T>(all: Map<string, Possibilities<T>>, key: string, initial: T): Possibilities<T> {
    const entry = all.get(key) ?? new Possibilities(initial, this.nowMs);
    all.set(key, entry);
    return entry;
  }
}

/** Making a drained node ineligible again does not end its drain. */
const setNode =
  (to: WantedNode): Transition<WantedNode> =>
  (node) => [to === "ineligible" && node !== "eligible" ? node : to];

const describeAll = (all: readonly Wanted[]): string => [...new Set(all.map(wanted.describeWanted))].join("; or ");
