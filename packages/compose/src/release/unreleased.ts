// What is left of a release whose command ends early. The servers finish only the version that has been registered.
import { findGroup } from "@steppe/structs";

import { isSameGroup, named, namesOf } from "./groups.js";
import type { Wanted } from "./model.js";
import { lastRunOf } from "./one-shots.js";
import { removedJobs } from "./refusals.js";
import { outdatedSchedules } from "./schedules.js";
import type { Situation } from "./situation.js";

/** The parts of the release that the cluster lacks, in the order of their steps. */
export function unreleasedParts(situation: Situation): string[] {
  const { groups, running, wanted } = situation;
  const due = wanted.translation.oneShots.filter((oneShot) => lastRunOf(situation, oneShot).status === "due");
  const outdated = groups.filter((group) => !isSameGroup(group, findGroup(running, group.Name)));
  const leaving = namesOf(running?.TaskGroups ?? []).filter((name) => !named(groups, name));
  return [
    ...due.filter(({ isBeforeRelease }) => isBeforeRelease).map(({ service }) => service),
    ...namesOf(outdated),
    ...leaving.map((name) => `the removal of ${name}`),
    ...due.filter(({ isBeforeRelease }) => !isBeforeRelease).map(({ service }) => service),
    ...outdatedSchedules(situation).map(({ job }) => `the schedule "${job.ID}"`),
    ...removedJobs(situation).map((id) => `the removal of the job "${id}"`),
  ];
}

/** The last line of a run that ends now. Undefined if no step is left. */
export function unreleasedLine(situation: Situation): string | undefined {
  const parts = unreleasedParts(situation);
  if (parts.length === 0) return undefined;
  const advice = situation.own.isChangedByOthers
    ? "See `steppe compose releases` first: the same command would replace the other change"
    : `The servers do not finish this release: once the cause is gone, ${repetitionOf(situation.wanted)}`;
  return `Not released: ${parts.join(", ")}. ${advice}`;
}

/** After a revert, a rollback needs the number of its release. */
const repetitionOf = ({ options: { rollbackTo } }: Wanted): string =>
  `run the same command again${rollbackTo === undefined ? "" : `, and name release ${rollbackTo}`}`;
