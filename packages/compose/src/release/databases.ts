// Nodes check where a database server really has its files. A release reads their findings, and passes `-allow` on.
import { type AllocListStub, type DatabaseFault, databaseFaultsOf, databaseWaitOf, type Job } from "@steppe/structs";

import { copiesOf, statesOf } from "./copies.js";
import { namesOf } from "./groups.js";
import type { ObservedJob } from "./model.js";
import type { Situation } from "./situation.js";

export const faultsOf = (main: ObservedJob, group: string): DatabaseFault[] =>
  copiesOf(main, group).flatMap(databaseFaultsOf);

/** Why the node does not start the copy again. After an update in place it tries once more. */
export const stopOf = (allocation: AllocListStub): DatabaseFault | undefined =>
  databaseFaultsOf(allocation).find((each) => each.Outcome === "stopped" && each.JobVersion === allocation.JobVersion);

export const hasStoppedDatabase = (main: ObservedJob, { TaskGroups, Version }: Job): boolean =>
  TaskGroups.some(({ Name }) => copiesOf(main, Name).some((each) => stopOf(each)?.JobVersion === Version));

/** Its server has only run in another directory, so an older image can still read the data. */
export const hasLeftDataAlone = (allocation: AllocListStub): boolean =>
  statesOf(allocation).length === 1 && stopOf(allocation)?.MayHaveUsedData === false;

/** The job's `ComposeDatabases`. A job that has not changed keeps its own, unless a flag answers a node's finding. */
export function allowancesOf(situation: Situation, isUnchanged: boolean): Job["ComposeDatabases"] {
  const { main, groups, wanted } = situation;
  const { allows = [] } = wanted.options;
  const before = main.versions[0]?.ComposeDatabases;
  const [MayMove, MayLose] = [allows.includes("unused-volume"), allows.includes("lost-writes")];
  const isAnswered = ({ Kind, Outcome }: DatabaseFault): boolean =>
    Outcome !== "allowed" && (Kind === "moved" ? MayMove : MayLose);
  const endsWait = MayMove && groups.some(({ Name }) => copiesOf(main, Name).some(databaseWaitOf));
  if (isUnchanged && !endsWait && !groups.some(({ Name }) => faultsOf(main, Name).some(isAnswered))) return before;
  const Unkept = namesOf(groups).filter(
    (name) =>
      before?.Unkept?.includes(name) ||
      wanted.translation.traits.get(name)?.unmountedDirectories.length ||
      main.allocations.some(
        (each) => each.TaskGroup === name && databaseFaultsOf(each).some(({ Outcome }) => Outcome === "allowed"),
      ),
  );
  return MayMove || MayLose || Unkept.length > 0 ? { MayMove, MayLose, Unkept } : undefined;
}
