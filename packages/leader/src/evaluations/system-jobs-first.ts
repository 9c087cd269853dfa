import { jobKeyOf } from "@steppe/state";
import { type Evaluation, EvalTrigger, JobType } from "@steppe/structs";

interface Entry {
  readonly evaluation: Evaluation;
  /** The evaluation has waited for system jobs already. It waits only once, so that changing nodes cannot starve it. */
  hasWaited?: boolean;
}

/**
 * Holds other evaluations back while system jobs are evaluated for a changed node. A system job can run nowhere else,
 * so it must get its room on a returning node before the work that has waited for that node.
 */
export class SystemJobsFirst<T extends Entry> {
  /** By job: the newest unfinished evaluation that a node has caused. */
  readonly #unfinished = new Map<string, Evaluation>();
  /** Those of `#unfinished` that were there when the first entry was held. */
  #awaited = new Map<string, Evaluation>();
  #held: T[] = [];

  get heldCount(): number {
    return this.#held.length;
  }

  note(evaluation: Evaluation): void {
    if (evaluation.Type === JobType.system && evaluation.TriggeredBy === EvalTrigger.nodeUpdate)
      this.#unfinished.set(jobKeyOf(evaluation), evaluation);
  }

  /** Returns whether the entry is held. One of a higher priority than the system jobs is not. */
  hold(entry: T): boolean {
    const { Type, Priority } = entry.evaluation;
    if (this.#unfinished.size === 0 || entry.hasWaited || Type === JobType.system) return false;
    if (this.#held.length === 0) this.#awaited = new Map(this.#unfinished);
    if (![...this.#awaited.values()].some((system) => system.Priority >= Priority)) return false;
    entry.hasWaited = true;
    this.#held.push(entry);
    return true;
  }

  /**
   * Notes the end of an attempt at an evaluation, and returns the entries that need not wait any longer. `isLast`: no
   * further evaluation of the job follows at once.
   */
  finish(evaluation: Evaluation, isLast: boolean): T[] {
    const key = jobKeyOf(evaluation);
    for (const jobs of [this.#unfinished, this.#awaited])
      if (isLast || evaluation.CreateIndex >= (jobs.get(key)?.CreateIndex ?? Infinity)) jobs.delete(key);
    return this.#awaited.size === 0 ? this.#held.splice(0) : [];
  }

  /** Forgets the system jobs, and returns all held entries. */
  clear(): T[] {
    this.#unfinished.clear();
    this.#awaited.clear();
    return this.#held.splice(0);
  }
}
