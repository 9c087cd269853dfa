// The batch job of `steppe compose run`: one service's container with another command, and without its names and ports.
import {
  ATTACHED_META,
  CLUSTER_MODE,
  COMMAND_SECRET,
  hardMemoryLimitMB,
  isExclusiveRun,
  type Job,
  jobValuesPrefix,
  ONE_OFF_META,
  PROJECT_META,
  type Task,
  type TaskGroup,
  writesAlone,
  writtenPlaces,
} from "@steppe/structs";

import { DEMANDED_LIMIT_MB } from "../translation/container.js";
import { overlaps } from "../translation/databases.js";
import { type NamedGroup, type ProjectJob, WITHOUT_SECOND_COPY } from "../translation/translate.js";
import { Values, type Variable } from "../translation/values.js";
import { volumesOf } from "./groups.js";
import { registeredPlaces } from "./storage-places.js";

export { ONE_OFF_META };

/** A variable's path has 128 characters, of which the rest of a one-off's takes up to 72. */
const PROJECT_CHARACTERS_MAX = 56;

/** Six characters follow. No other job of a project has a `~` in its ID. */
export const oneOffPrefix = (project: string): string => `${project.slice(0, PROJECT_CHARACTERS_MAX)}~run-`;

export interface OneOffRequest {
  readonly project: string;
  /** A random text, for the job's ID and the name of its variable. */
  readonly nonce: string;
  /** Empty for the service's own. */
  readonly command: readonly string[];
  readonly entrypoint: readonly string[] | undefined;
  readonly environment: Readonly<Record<string, string>>;
  readonly user: string | undefined;
  readonly workingDirectory: string | undefined;
  readonly tty: boolean;
  readonly readsInput: boolean;
  readonly detaches: boolean;
  /** The user knows that the storage can have a second writer. */
  readonly sharesData: boolean;
}

export interface OneOffSource {
  readonly job: Job;
  readonly group: TaskGroup;
  readonly task: Task;
  /** False for a service that only the file has. */
  readonly isReleased: boolean;
  /** Those that the task reads. */
  readonly variables: readonly Variable[];
  /** The project's main job, and the variables of its services with storage. */
  readonly main: Job | undefined;
  readonly values: readonly Variable[];
}

export interface OneOff extends ProjectJob {
  /** The volumes and paths that the service can write to and the command cannot, each with the reason. */
  readonly readOnly: ReadonlyMap<string, string>;
  /** The variable of `COMMAND_SECRET`. */
  readonly typed: Variable | undefined;
}

/** Whether the service is a migration or a schedule. A command of it may do the same work, whatever its words. */
export const runsAlone = ({ job, group }: Pick<OneOffSource, "job" | "group">): boolean =>
  Boolean(job.Periodic) || isExclusiveRun({ Job: job, TaskGroup: group.Name });

export function oneOffJob(request: OneOffRequest, source: OneOffSource): OneOff {
  const { project, nonce } = request;
  const ID = `${oneOffPrefix(project)}${nonce.slice(0, 6)}`;
  // A job can read only its own variables, so it gets copies.
  const moved = (text: string): string => text.replaceAll(jobValuesPrefix(source.job.ID), jobValuesPrefix(ID));
  const readOnly = readOnlyPlaces(request, source);
  const values = new Values(ID, "command", nonce, COMMAND_SECRET);
  const task = withCommand(JSON.parse(moved(JSON.stringify(source.task))) as Task, request, values);
  const { Mode, DNS } = source.group.Networks?.[0] ?? {};
  const volumes = volumesOf(source.group)
    .filter(({ Source }) => task.VolumeMounts?.some(({ Volume }) => Volume === Source))
    .map((volume) => (readOnly.has(volume.Source) ? { ...volume, ReadOnly: true, AccessMode: "" } : volume));
  const group: NamedGroup = {
    // With the service's name, `psql -h db` would call itself.
    Name: `${task.Name}-run`,
    Constraints: source.group.Constraints,
    Networks: [{ Mode: Mode ?? null, DNS: DNS ?? null, ...(Mode === CLUSTER_MODE && { SearchJob: project }) }],
    Volumes: Object.fromEntries(volumes.map((volume) => [volume.Source, volume])),
    RestartPolicy: { Attempts: 0, Mode: "fail" },
    ReschedulePolicy: { Attempts: 0, Unlimited: false },
    ...(runsAlone(source) && { Disconnect: WITHOUT_SECOND_COPY }),
    Tasks: [{ ...withReadOnly(task, readOnly), RestartPolicy: null, Services: null, PreStop: null }],
  };
  const Meta = {
    [PROJECT_META]: project,
    [ONE_OFF_META]: task.Name,
    ...(!request.detaches && { [ATTACHED_META]: "true" }),
  };
  const copies = source.variables.map(({ path, items }) => ({ path: moved(path), items }));
  return {
    job: { ID, Name: ID, Type: "batch", Meta, TaskGroups: [group] },
    variables: [...copies, ...values.variables()],
    readOnly,
    typed: values.variables()[0],
  };
}

/** Puts the words that the user has typed back into a node's message, which has only the names of their items. */
export const withTypedWords = (message: string, { typed }: OneOff): string =>
  message.replace(/<redacted ((?:command|entrypoint)[.\d]*)>/g, (label, item: string) => typed?.items[item] ?? label);

/** A command is not judged by its words: a shell can start a second server too. */
function readOnlyPlaces(
  { command, entrypoint, sharesData }: OneOffRequest,
  { group, main, values, variables, isReleased }: OneOffSource,
): Map<string, string> {
  const known = { observed: { values: [...values, ...variables] }, groups: [] };
  const services = main?.TaskGroups ?? [];
  const running = main?.Stop ? [] : services.filter(({ Count }) => Count > 0);
  // Any program may be a database, unless the project already runs it in several copies, or beside the services.
  const mayBeServer = !isReleased || services.some(({ Name, Count }) => Name === group.Name && Count <= 1);
  const reasons = new Map<string, string>();
  for (const place of writtenPlaces(group)) {
    const database = [...services, group].find((each) =>
      registeredPlaces(known, each).some(([other]) => overlaps(place, other)),
    );
    const owner = running.find((each) =>
      volumesOf(each).some((volume) => volume.Source === place && writesAlone(volume)),
    );
    const isSecondCopy = command.length === 0 && !entrypoint && running.some(({ Name }) => Name === group.Name);
    // Only a volume with one writer is locked, so elsewhere a stopped service could start while the command runs.
    const isLocked = volumesOf(group).some((volume) => volume.Source === place && writesAlone(volume));
    const writer = (isLocked ? running : services).find(
      (each) => each.Count <= 1 && writtenPlaces(each).some((other) => overlaps(place, other)),
    );
    if (database) reasons.set(place, `it has the files of the database ${database.Name}`);
    else if (owner ?? isSecondCopy) reasons.set(place, `${(owner ?? group).Name} writes to it`);
    else if (writer && mayBeServer && !sharesData)
      reasons.set(place, `${writer.Name} writes to it. If a second writer is safe, add -allow shared-data`);
  }
  return reasons;
}

function withReadOnly(task: Task, places: ReadonlyMap<string, unknown>): Task {
  const config = task.Config as { volumes?: string[]; mount?: { source?: string }[]; copy_to_volumes?: string[] };
  const VolumeMounts = (task.VolumeMounts ?? []).map((mount) =>
    places.has(mount.Volume) ? { ...mount, ReadOnly: true } : mount,
  );
  const Config = {
    ...config,
    volumes: config.volumes?.map((bind) => {
      const [source = "", target, options = ""] = bind.split(":");
      return places.has(source)
        ? `${source}:${target}:${[...new Set(["ro", ...options.split(",")])].filter(Boolean).join()}`
        : bind;
    }),
    mount: config.mount?.map((mount) => (places.has(mount.source ?? "") ? { ...mount, readonly: true } : mount)),
    copy_to_volumes: config.copy_to_volumes?.filter((target) =>
      VolumeMounts.some((each) => each.Destination === target && !each.ReadOnly),
    ),
  };
  return { ...task, VolumeMounts, Config };
}

/** What was typed may hold a password, so it stays out of the job, and the output stays out of the node's logs. */
function withCommand(task: Task, request: OneOffRequest, values: Values): Task {
  const { command, entrypoint, environment, user, workingDirectory, tty, detaches } = request;
  const hidden = (name: string, words: readonly string[]): string[] => words.map((word) => values.hide(name, word));
  const Config = {
    ...task.Config,
    ...(entrypoint && { entrypoint: entrypoint.length === 0 ? [""] : hidden("entrypoint", entrypoint) }),
    ...((entrypoint ?? command.length > 0) && { args: hidden("command", command) }),
    ...(workingDirectory && { work_dir: values.literal("workdir", workingDirectory) }),
    ...(!detaches && { logging: undefined }),
    // A proxy that reads the labels of containers would send it requests.
    labels: undefined,
    end_on_success: undefined,
    await_attach: true,
    interactive: request.readsInput,
    tty,
  };
  const added = Object.entries(environment).map(
    ([name, text]) => [name, values.hide(`environment.${name}`, text)] as const,
  );
  return {
    ...task,
    Config,
    User: user ?? task.User,
    Env: { ...task.Env, ...Object.fromEntries(added) },
    LogConfig: { ...task.LogConfig, Disabled: task.LogConfig.Disabled || !detaches },
    Secrets: [...(task.Secrets ?? []), ...values.secretBlocks()] as Task["Secrets"],
  };
}

/** For a service that is older than the cluster's demand for a memory limit. */
export const withMemoryLimit = (task: Task): Task => ({
  ...task,
  Config: { ...task.Config, memory_hard_limit: undefined },
  Resources: {
    ...task.Resources,
    MemoryMB: Math.max(
      task.Resources.MemoryMB,
      hardMemoryLimitMB(task) > 0 ? hardMemoryLimitMB(task) : DEMANDED_LIMIT_MB,
    ),
  },
});
