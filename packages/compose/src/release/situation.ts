import type { ComposeRelease, Job, TaskGroup } from "@steppe/structs";

import { REVISION_META } from "../translation/translate.js";
import { canonicalGroups, named, namesOf } from "./groups.js";
import type { Memory, Observed, ObservedJob, Response, Step, Wanted } from "./model.js";
import { Watch } from "./watch.js";

/** A part of a release. It returns undefined when nothing is left to do in it. */
export type Stage = (situation: Situation) => Step | undefined;

const NO_JOB: ObservedJob = { versions: [], deployments: [], allocations: [], evaluations: [] };

/** The inputs of one decision of the command. */
export class Situation extends Watch {
  /** The main job's current version, unless that is stopped. */
  readonly running: Job | undefined;
  #groups: TaskGroup[] | undefined;

  constructor(
    readonly wanted: Wanted,
    readonly observed: Observed,
    memory: Memory,
    public response: Response,
  ) {
    const { name } = wanted.translation;
    super(name, wanted.namespace, observed.jobs.get(name) ?? NO_JOB, memory);
    this.running = this.main.versions[0]?.Stop ? undefined : this.main.versions[0];
  }

  /** The file's groups, as the servers would store them. */
  get groups(): readonly TaskGroup[] {
    return (this.#groups ??= canonicalGroups(this.wanted, this.main.versions[0]));
  }

  get release(): ComposeRelease {
    const { own, groups, wanted } = this;
    const { rollbackTo } = wanted.options;
    const schedules = wanted.translation.schedules.map(({ job }) => [job.ID, job.Meta[REVISION_META] ?? ""] as const);
    return {
      Released: own.released ?? [],
      Leaving: namesOf(this.running?.TaskGroups ?? []).filter((name) => !named(groups, name)),
      DownBefore: own.downBefore ?? [],
      PauseOnFailure: namesOf(groups.filter(({ Update }) => !Update?.AutoRevert)),
      RollBackOnFailure: namesOf(groups).filter((name) => wanted.translation.traits.get(name)?.asksForRollback),
      ...(schedules.length > 0 && { Schedules: Object.fromEntries(schedules) }),
      ...(rollbackTo !== undefined && { RollbackTo: rollbackTo }),
    };
  }

  job(id: string): ObservedJob {
    return this.observed.jobs.get(id) ?? NO_JOB;
  }

  nodeName(id: string): string {
    return this.observed.nodes.find(({ ID }) => ID === id)?.Name ?? id.slice(0, 8);
  }
}
