// The batch work that is due, by docs/running-jobs/batch-jobs.md.
import type { JobRules } from "./job-file.js";
import type { Model } from "./model.js";
import type { Copy, ObservedNode, Problem } from "./observations.js";
import { hasRoom } from "./room.js";

const RULE = "work that is due starts";
/** The schedule of every simulated periodic job. */
export const PERIOD_MS = 10_000;
/** How far from its time a launch may be decided and committed, while the servers have no faults. */
export const LAUNCH_TOLERANCE_MS = 2000;

export class LaunchModel {
  readonly #model: Model;
  /** The children of periodic and parameterized jobs that users were shown, with the time. */
  readonly #children = new Map<string, { readonly parent: string; readonly createdMs: number }>();

  constructor(model: Model) {
    this.#model = model;
  }

  onChild(parent: string, id: string): void {
    this.#children.set(id, { parent, createdMs: this.#model.nowMs() });
  }

  /** Call this `LAUNCH_TOLERANCE_MS` after a time of the schedule at which no earlier child was unfinished. */
  missedLaunch({ id }: JobRules, dueMs: number): Problem | undefined {
    const fromMs = dueMs - LAUNCH_TOLERANCE_MS;
    const isActive = this.#model
      .group(id)
      .between(fromMs)
      .every((job) => job?.isStopped === false);
    if (!isActive || this.#model.hasHappened("restore", "", fromMs)) return undefined;
    if ([...this.#children.values()].some(({ parent, createdMs }) => parent === id && createdMs >= fromMs))
      return undefined;
    return { rule: RULE, text: `${id} has launched nothing at ${dueMs / 1000} s`, job: id };
  }

  /** What must have started on some machine, once the cluster has had time to settle. */
  *unstartedWork(nodes: readonly ObservedNode[]): Generator<Problem> {
    const model = this.#model;
    const started = new Set(nodes.flatMap(({ copies }) => copies.map(({ jobID }) => jobID)));
    for (const [id, { parent, createdMs }] of this.#children) {
      const rules = model.rules.get(parent);
      if (!rules || started.has(id) || !nodes.some((node) => hasRoom(model, rules, node))) continue;
      const isCancelled =
        model.hasHappened("purge", parent, createdMs) || model.hasHappened("cancelQueue", parent, createdMs);
      if (!isCancelled && !this.#mayBeDropped(nodes, createdMs))
        yield { rule: RULE, text: `${id} has not started`, job: id };
    }
    for (const rules of model.rules.values())
      if (rules.type.endsWith("batch") && !rules.launches) yield* this.#unstartedRelease(rules, nodes);
  }

  /** A restore forgets work, a drain can end it before its start, and a lost disk takes the proof of a start along. */
  #mayBeDropped(nodes: readonly ObservedNode[], sinceMs: number): boolean {
    const model = this.#model;
    if (model.hasHappened("restore", "", sinceMs) || model.hasHappened("journalLost", "", sinceMs)) return true;
    return nodes.some(({ id }) => model.node(id).between(sinceMs).includes("emptied"));
  }

  /** A batch job's version starts all its copies, and a sysbatch job's runs on every node that was there for it. */
  *#unstartedRelease(rules: JobRules, nodes: readonly ObservedNode[]): Generator<Problem> {
    const model = this.#model;
    const [job, ...others] = model.group(rules.id).now;
    if (!job || job.isStopped || others.length > 0 || this.#mayBeDropped(nodes, 0)) return;
    const { release, count } = job.version;
    const startsOn = ({ copies }: ObservedNode): Copy[] =>
      copies.filter((copy) => copy.jobID === rules.id && copy.release === release);
    const wasThere = ({ id }: ObservedNode): boolean =>
      !model.hasHappened("nodeAway", id, 0) &&
      model
        .node(id)
        .between(0)
        .every((wanted) => wanted === "eligible");
    const startedNames = new Set(nodes.flatMap(startsOn).map(({ name }) => name));
    const candidates =
      rules.type === "sysbatch"
        ? nodes.filter((node) => wasThere(node) && startsOn(node).length === 0)
        : startedNames.size >= count
          ? []
          : nodes;
    const free = candidates.find((node) => hasRoom(model, rules, node));
    if (free)
      yield {
        rule: RULE,
        text: `release ${release} of ${rules.id} has not started, although ${free.name} has room`,
        job: rules.id,
      };
  }
}
