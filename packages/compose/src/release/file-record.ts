// A run removes what its files lack, where Docker Compose leaves it running. So a forgotten `-f`, or a second file
// with a tool, would take services down. The paths of the last run's files tell that from an edit of a file.
import { basename, dirname, isAbsolute, join, sep } from "node:path";

import { routesOf } from "@steppe/structs";

import { printable } from "../model/problems.js";
import { named } from "./groups.js";
import type { ProjectState } from "./model.js";
import type { Situation, Stage } from "./situation.js";

/** In the order in which Docker Compose looks for them. */
export const DEFAULT_FILE_NAMES = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];

export const recordFiles: Stage = ({ wanted, observed: { state } }) => {
  const { files: given } = wanted.options;
  if (!given) return undefined;
  // A run for some services removes nothing, so the files of the others still count.
  const earlier = wanted.translation.whole ? recordedFiles(state) : [];
  const files = JSON.stringify([...earlier, ...given.filter((file) => !hasName(earlier, file))]);
  return state.files === files ? undefined : { kind: "saveState", state: { ...state, files } };
};

/** Why the removals seem to come from a file that the run does not name. */
export function missingFile(situation: Situation, removals: readonly string[]): string | undefined {
  const { files } = situation.wanted.options;
  const recorded = recordedFiles(situation.observed.state);
  if (!files || removals.length === 0) return undefined;
  const effect = `would remove ${removals.join(", ")}. Name all of the project's files`;
  // 0.2.0 has recorded nothing, and has read only one file.
  if (recorded.length === 0)
    return !situation.running || isSameApplication(situation)
      ? undefined
      : `this run does not keep the project's site, and ${effect}`;
  if (recorded.every((file) => files.includes(file))) return undefined;
  const lacking = recorded.filter((file) => !hasName(files, file));
  // Each colleague and pipeline has another directory, and a project's only file can have a new name in each release.
  const mayBeRenamed = recorded.length === 1 && (!recorded.some(hasDefaultName) || files.some(hasDefaultName));
  const mayHaveMoved = (lacking.length === 0 || mayBeRenamed) && !areInOneTree(recorded[0], files[0]);
  if (mayHaveMoved && isSameApplication(situation)) return undefined;
  const missing =
    lacking.length > 0 ? lacking.map((file) => basename(file)) : recorded.filter((file) => !files.includes(file));
  return `the project was released from ${missing.map(printable).join(" and ")}. This run has other files, and ${effect}`;
}

/** A file can hold only settings, such as a domain. And after a purge, no job shows what a run would remove. */
export function warnOfOmittedFiles(situation: Situation): void {
  const { options, translation } = situation.wanted;
  const { files } = options;
  const recorded = recordedFiles(situation.observed.state);
  // A project's only file can have a new name in each release.
  if (!files || translation.whole || recorded.length < 2) return;
  const isNamed = (file: string): boolean =>
    hasName(files, file) || (hasDefaultName(file) && files.some(hasDefaultName));
  for (const name of recorded.filter((file) => !isNamed(file)).map((file) => printable(basename(file))))
    situation.say(
      "warning",
      `the project was last released with ${name}, and this run goes without that file's services and settings. To keep them, run it again with all of the project's files`,
    );
}

/** Two paths in a repository name two files. So do two in nested directories: no checkout is inside another. */
function areInOneTree(one = "", other = ""): boolean {
  const isBelow = (file: string, above: string): boolean => dirname(file).startsWith(join(dirname(above), sep));
  return (!isAbsolute(one) && !isAbsolute(other)) || isBelow(one, other) || isBelow(other, one);
}

const hasDefaultName = (file: string): boolean => DEFAULT_FILE_NAMES.includes(basename(file));

const hasName = (files: readonly string[], file: string): boolean =>
  files.some((other) => basename(other) === basename(file));

function isSameApplication({ main, groups }: Situation): boolean {
  const [last] = main.versions;
  const [before, after] = [last ? routesOf(last) : [], routesOf({ TaskGroups: [...groups] })];
  if (before.length > 0) return before.some((route) => after.includes(route));
  return last === undefined || last.TaskGroups.some(({ Name }) => named(groups, Name));
}

/** A user can write the variable, so a value that does not parse counts as none. */
function recordedFiles({ files = "[]" }: ProjectState): string[] {
  try {
    return (JSON.parse(files) as unknown[]).map(String);
  } catch {
    return [];
  }
}
