// Compares Steppe's model of a Compose file with the one that Docker Compose 5 prints.
import { spawnSync } from "node:child_process";
import { dirname } from "node:path";

export const PROGRAM = "docker-compose-5";

/** Returns `{ model }`, or `{ error }` if Compose refuses the file. It needs no engine. */
export function referenceModel(file, environment, overrides = []) {
  const { PATH } = process.env;
  const options = {
    cwd: dirname(file),
    env: { PATH, ...environment },
    encoding: "utf8",
    maxBuffer: 1 << 28,
    timeout: 60_000,
  };
  const files = [file, ...overrides].flatMap((each) => ["--file", each]);
  const run = spawnSync("nice", [PROGRAM, ...files, "config", "--format", "json"], options);
  if (run.error !== undefined) throw run.error;
  if (run.status === 127) throw new Error(`${PROGRAM} is not on the PATH`);
  if (run.status !== 0) return { error: run.stderr.trim().split("\n").at(-1) };
  return { model: JSON.parse(run.stdout.replaceAll("$$", "$")) };
}

/** Removes what Steppe's model adds: `x-` keys below the top, two keys of mounts, and contents from variables. */
function withoutAdditions(project) {
  const model = JSON.parse(JSON.stringify(project));
  for (const kind of ["services", "networks", "volumes", "secrets", "configs"]) {
    for (const item of Object.values(model[kind] ?? {})) {
      for (const key of Object.keys(item)) if (key.startsWith("x-")) delete item[key];
      for (const mount of item.volumes ?? []) for (const key of ["writtenSource", "isWritable"]) delete mount[key];
      if (typeof item.environment === "string") delete item.content;
    }
  }
  return model;
}

/** One line for each value that differs. */
export function differences(project, reference) {
  const lines = [];
  const isContainer = (value) => typeof value === "object" && value !== null;
  const compare = (ours, theirs, path) => {
    if (isContainer(ours) && isContainer(theirs) && Array.isArray(ours) === Array.isArray(theirs)) {
      for (const key of new Set([...Object.keys(ours), ...Object.keys(theirs)]))
        compare(...[ours, theirs].map((side) => (Object.hasOwn(side, key) ? side[key] : undefined)), [...path, key]);
    } else if (ours !== theirs) {
      lines.push(`${path.join(".")}: Steppe ${JSON.stringify(ours)}, Compose ${JSON.stringify(theirs)}`);
    }
  };
  compare(withoutAdditions(project), reference, []);
  return lines;
}
