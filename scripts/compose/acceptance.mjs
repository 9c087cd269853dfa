// Whether a Compose file becomes valid jobs.
import { existsSync, readFileSync } from "node:fs";

import { loadProject, translateProject } from "@steppe/compose";
import { canonicalizeJob, validateJob } from "@steppe/structs";

const target = {
  namespace: "default",
  key: "key",
  nodeID: "00000000-0000-0000-0000-000000000001",
  volumes: new Map(),
  allowsUnlimitedMemory: true,
};
/** Valid as a port, a size, an image and the name of a volume. */
const PLACEHOLDER = "8080";

/** The messages that refuse a file. `source` has the options of `loadProject`. */
export function refusals(source) {
  const { problems, main, oneShots } = translateProject(loadProject(source), source.directory, target);
  if (problems.length > 0) return problems.map(({ message }) => message);
  return [main ?? [], oneShots]
    .flat()
    .flatMap(({ job }) => validateJob(canonicalizeJob(job)).errors)
    .map((error) => `INVALID JOB: ${error}`);
}

/** The same, once the user has done what the messages ask: set the variables that they name, and create env files. */
export function refusalsWithInputs(source) {
  const environment = { ...source.environment };
  const readFile = (path) => (existsSync(path) ? readFileSync(path) : "");
  for (;;) {
    const messages = refusals({ ...source, environment, readFile });
    const names = messages
      .flatMap(
        (message) =>
          /(?:required variable|Check the variables?|needs the variable) `?(\w+(?:, \w+)*)/
            .exec(message)?.[1]
            .split(", ") ?? [],
      )
      .filter((name) => !Object.hasOwn(environment, name));
    if (names.length === 0) return messages;
    for (const name of names) environment[name] = PLACEHOLDER;
  }
}

/** A message without the names in it, so that files with the same reason are counted together. */
export const reasonOf = (message) =>
  message
    .replace(/^[a-z\d][\w.-]*: /i, "")
    .replace(/(variable|file|volume|secret|target|depends on) `[^`]*`/g, "$1 …")
    .replace(/^[./]\S* /, "A path ")
    .split(/\. /, 1)[0]
    .slice(0, 100);
