// A run removes what its files lack, where Docker Compose leaves it running. So a forgotten `-f`, or a second file
// with a tool, would take services down. The names of the last run's files tell that from an edit of a file.
import { routesOf } from "@steppe/structs";

import { printable } from "../model/problems.js";
import { named } from "./groups.js";
import type { ProjectState } from "./model.js";
import type { Situation, Stage } from "./situation.js";

export const recordFiles: Stage = ({ wanted, observed: { state } }) => {
  // A run for some services removes nothing, and need not name all files.
  if (!wanted.options.files || wanted.translation.whole) return undefined;
  const files = JSON.stringify(wanted.options.files);
  return state.files === files ? undefined : { kind: "saveState", state: { ...state, files } };
};

/** Why the removals seem to come from a file that the run does not name. */
export function missingFile(situation: Situation, removals: readonly string[]): string | undefined {
  const { files } = situation.wanted.options;
  const recorded = recordedFiles(situation.observed.state);
  const missing = recorded.filter((file) => files && !files.includes(file));
  if (missing.length === 0 || removals.length === 0) return undefined;
  if (recorded.length === 1 && isSameApplication(situation)) return undefined;
  return `the last run has read ${missing.map(printable).join(" and ")}. This one does not, and would remove ${removals.join(", ")}. Name all of the project's files`;
}

/** A project's only file may have been renamed, or have a new name in each release. */
function isSameApplication({ running, groups }: Situation): boolean {
  const [before, after] = [running ? routesOf(running) : [], routesOf({ TaskGroups: [...groups] })];
  if (before.length > 0) return before.some((route) => after.includes(route));
  return running === undefined || running.TaskGroups.some(({ Name }) => named(groups, Name));
}

/** A user can write the variable, so a value that does not parse counts as none. */
function recordedFiles({ files = "[]" }: ProjectState): string[] {
  try {
    return (JSON.parse(files) as unknown[]).map(String);
  } catch {
    return [];
  }
}
