import type { TaskGroup } from "../../objects/jobs/task-group.js";

/** A task's `Config` can hold anything. */
const listOf = (value: unknown): unknown[] => (Array.isArray(value) ? value : []);

/** The host volumes, the volumes of the engine and the paths of the node that the group writes to. */
export function writtenPlaces(group: TaskGroup): string[] {
  const places = Object.values(group.Volumes ?? {}).flatMap(({ Source, ReadOnly }) => (ReadOnly ? [] : [Source]));
  for (const { Config } of group.Tasks) {
    for (const bind of listOf(Config?.["volumes"]).filter((each) => typeof each === "string")) {
      const [source = "", , options = ""] = bind.split(":");
      if (!options.split(",").includes("ro") && !source.endsWith(".sock")) places.push(source);
    }
    const mounts = listOf(Config?.["mount"]).filter(Boolean) as Record<string, unknown>[];
    // The copies of files have a relative source.
    for (const { type, source, readonly } of mounts)
      if (typeof source === "string" && source && !readonly && (type === "volume" || source.startsWith("/")))
        places.push(source);
  }
  return places.sort();
}
