import { type ComposeRelease, type Job, PROJECT_META, REVISION_META, type TaskGroup } from "@steppe/structs";

import { canonicalGroups, named, namesOf, withSharedVolumes } from "./groups.js";
import type { Memory, Observed, ObservedJob, Response, Step, Wanted } from "./model.js";
import { ONE_OFF_META } from "./one-off.js";
import { releaseOf } from "./releases.js";
import { Watch } from "./watch.js";

/** A part of a release. It returns undefined when nothing is left to do in it. */
export type Stage = (situation: Situation) => Step | undefined;

const NO_JOB: ObservedJob = { versions: [], deployments: [], allocations: [], evaluations: [] };

/** A token that cannot read nodes has none, and so cannot tell. */
export const isRemoved = (nodes: Observed["nodes"], id: string): boolean =>
  nodes.length > 0 && nodes.every(({ ID }) => ID !== id);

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
    if (this.#groups) return this.#groups;
    const [current] = this.main.versions;
    const groups = canonicalGroups(this.wanted, current);
    // A service cannot get a volume to itself while a launch or a command of the last release still writes to it.
    const shared = current && this.commands.length > 0 ? withSharedVolumes(groups, [{ ...current, Meta: {} }]) : [];
    return (this.#groups = groups.map((group) => named(shared, group.Name) ?? group));
  }

  /** The IDs of the project's scheduled launches and one-off commands that have not ended. */
  get commands(): string[] {
    return this.observed.nearJobs
      .filter(({ Meta, Status }) => Meta?.[PROJECT_META] === this.name && Status !== "dead")
      .flatMap(({ ID, ParentID, Meta }) => (ParentID || Meta?.[ONE_OFF_META] ? ID : []));
  }

  get release(): ComposeRelease {
    const { own, groups, wanted } = this;
    const { rollbackTo } = wanted.options;
    const before = wanted.translation.whole && this.running && releaseOf(this.main.versions, this.running);
    const released = wanted.translation.schedules.map(({ job }) => [job.ID, job.Meta[REVISION_META] ?? ""] as const);
    const schedules = [...Object.entries(before?.Schedules ?? {}), ...released];
    return {
      Released: own.released ?? [],
      Leaving: namesOf(this.running?.TaskGroups ?? []).filter((name) => !named(groups, name)),
      DownBefore: own.downBefore ?? [],
      PauseOnFailure: namesOf(groups.filter(({ Update }) => !Update?.AutoRevert)),
      RollBackOnFailure: namesOf(groups).filter((name) => wanted.translation.traits.get(name)?.asksForRollback),
      ...(schedules.length > 0 && { Schedules: Object.fromEntries(schedules) }),
      ...(rollbackTo !== undefined && { IsRollback: true, RollbackTo: rollbackTo }),
    };
  }

  job(id: string): ObservedJob {
    return this.observed.jobs.get(id) ?? NO_JOB;
  }

  /** A token that cannot read nodes still sees their names in allocations. */
  nodeName(id: string): string {
    const listed = this.observed.nodes.find(({ ID }) => ID === id)?.Name;
    return listed ?? this.main.allocations.find(({ NodeID }) => NodeID === id)?.NodeName ?? id.slice(0, 8);
  }
}
