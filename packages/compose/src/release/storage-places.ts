// Reads from a registered job where its databases have their files.
import { type Task, type TaskGroup, writtenPlaces } from "@steppe/structs";

import { type DatabaseServer, databaseServerOf, isDatabaseImage, placesOf } from "../translation/databases.js";
import { registeredFiles } from "../translation/file-copies.js";
import { knownImagesOf } from "../translation/images.js";
import { revealed } from "../translation/values.js";
import { repositoryOf } from "./groups.js";
import type { Observed } from "./model.js";

/** The registered job's variables, and the groups that are to replace its own. */
interface Known {
  readonly observed: Pick<Observed, "values">;
  readonly groups: readonly TaskGroup[];
}

interface RegisteredConfig extends Partial<Record<"entrypoint" | "args" | "volumes", string[]>> {
  readonly image?: string;
  readonly work_dir?: string;
  readonly mount?: Partial<Record<"source" | "target", string>>[];
}

/** `Traits.databasePlaces` of a group that is registered. 0.2.0 has kept no other record of them. */
export function registeredPlaces(known: Known, group: TaskGroup): [string, string][] {
  const written = writtenPlaces(group);
  if (written.length === 0) return [];
  return group.Tasks.flatMap((task) => taskPlaces(known, group, task)).filter(([place]) => written.includes(place));
}

/** Whether `registeredServer` may need the task's copied files. */
export function mayRunDatabase(group: TaskGroup, task: Task): boolean {
  const image = knownImagesOf([{ TaskGroups: [group] }]).get(task.Name);
  return image === undefined || isDatabaseImage(image);
}

export function registeredServer(
  { observed, groups }: Known,
  group: TaskGroup,
  task: Task,
): DatabaseServer | undefined {
  const config = (task.Config ?? {}) as RegisteredConfig;
  const reveal = (text = ""): string => revealed(text, task, observed.values ?? []);
  const service = {
    image: reveal(config.image),
    working_dir: reveal(config.work_dir),
    environment: Object.fromEntries(Object.entries(task.Env ?? {}).map(([name, text]) => [name, reveal(text)])),
    entrypoint: config.entrypoint?.map(reveal).filter(Boolean) ?? null,
    command: config.args?.map(reveal) ?? null,
  };
  // No node has read an image that 0.2.0 has released, so its successor stands for it.
  const successors = knownImagesOf([{ TaskGroups: [...groups] }]);
  const image =
    knownImagesOf([{ TaskGroups: [group] }]).get(task.Name) ??
    [...successors.values()].find(({ name }) => repositoryOf(name) === repositoryOf(service.image)) ??
    successors.get(task.Name);
  // Another tag may have another directory, so the old one counts as having the usual one.
  const DataDirectory = image?.name === service.image ? image.DataDirectory : undefined;
  const files = registeredFiles(task, observed.values ?? []);
  return databaseServerOf({ service, image: image && { ...image, DataDirectory } }, files);
}

function taskPlaces(known: Known, group: TaskGroup, task: Task): [string, string][] {
  const config = (task.Config ?? {}) as RegisteredConfig;
  const reveal = (text = ""): string => revealed(text, task, known.observed.values ?? []);
  const directory = registeredServer(known, group, task)?.directory;
  if (directory === undefined) return [];
  return placesOf(directory, [
    ...(task.VolumeMounts ?? []).map(({ Volume, Destination }) => [Volume, reveal(Destination)]),
    ...(config.volumes ?? []).map((bind) => reveal(bind).split(":")),
    ...(config.mount ?? []).map(({ source, target }) => [source, target]),
  ]);
}
