import { createHash } from "node:crypto";
import { constants } from "node:fs";
import { access } from "node:fs/promises";
import * as path from "node:path";

import {
  type Cgroup,
  cgroupName,
  findPrograms,
  findSetsid,
  findTrackingCgroup,
  findUser,
  type TaskUser,
  type TrackingCgroup,
} from "@steppe/linux";
import { type Clock, errorMessage, type Logger } from "@steppe/shared";

import { commandLine, ConfigReader, oomScore } from "../config/config-reader.js";
import { assertFields } from "../config/fields.js";
import { matchesAny } from "../config/patterns.js";
import type {
  Driver,
  DriverFingerprint,
  ExecProcess,
  ExecRequest,
  HandleState,
  TaskConfig,
  TaskHandle,
} from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import { processHostsFile } from "../contract/hosts-file.js";
import { findCommand } from "./find-command.js";
import { canCloseDescriptors, type LaunchSettings, splitLoaderVariables } from "./launch.js";
import { startExec } from "./process-exec.js";
import { RAW_EXEC_TASK_FIELDS } from "./process-fields.js";
import { recoverSupervised, startSupervised, type SupervisedOptions } from "./supervised-task.js";
import { enterAs } from "./supervisor.js";
import { assertAllowed, type UserRules } from "./user-rules.js";

export interface RawExecRules extends UserRules {
  /** Glob patterns for environment variables that are hidden from all tasks. */
  readonly deniedVariables: readonly string[];
}

const CGROUPS = "/sys/fs/cgroup";

/** Runs commands as plain processes that outlive the agent, without isolation. Needs Linux's /proc and setsid. */
export class RawExecDriver implements Driver {
  readonly name = "raw_exec";
  readonly defaultKillSignal = "SIGINT";
  readonly inheritsHostVariables = true;
  readonly #enabled: boolean;
  readonly #reason: string;
  readonly #rules: RawExecRules;
  readonly #clock: Clock;
  readonly #logger: Logger;

  /** `reason`: why the driver is disabled. */
  constructor(options: { enabled: boolean; reason?: string; rules?: RawExecRules; clock: Clock; logger: Logger }) {
    this.#enabled = options.enabled;
    this.#reason = options.reason ?? "disabled";
    this.#rules = options.rules ?? { deniedUsers: [], deniedVariables: [] };
    this.#clock = options.clock;
    this.#logger = options.logger;
  }

  async fingerprint(): Promise<DriverFingerprint> {
    const absent = { detected: false, healthy: false, attributes: {} };
    if (!this.#enabled) return { ...absent, description: this.#reason };
    if (process.platform !== "linux") return { ...absent, description: "needs Linux" };
    if ((await findSetsid()) === undefined)
      return { ...absent, detected: true, description: "setsid is not installed" };
    return { detected: true, healthy: true, description: "Healthy", attributes: { "driver.raw_exec": "true" } };
  }

  needsDirectories(): boolean {
    return true;
  }

  async start(task: TaskConfig): Promise<TaskHandle> {
    assertFields(this.name, task.config, RAW_EXEC_TASK_FIELDS);
    if (task.user !== "") await assertAllowed(await findUser(task.user), this.#rules);
    for (const file of overrideFiles(task))
      await access(file, constants.W_OK).catch((error: unknown) => {
        throw errors.cgroupFailed({ reason: `the task cannot join ${path.dirname(file)}` }, error);
      });
    const command = commandLine(task.config, this.name);
    return await startUnisolated(this.#withoutDenied(task), command, this.#supervised(task));
  }

  recover(_state: HandleState | undefined, task: TaskConfig): Promise<TaskHandle | undefined> {
    return recoverUnisolated(task, this.#supervised(task));
  }

  #supervised(task: TaskConfig): SupervisedOptions {
    return {
      clock: this.#clock,
      logger: this.#logger,
      exec: (request) => execUnisolated(this.#withoutDenied(task), request),
    };
  }

  #withoutDenied(task: TaskConfig): TaskConfig {
    const denied = [...this.#rules.deniedVariables, ...new ConfigReader(task.config).strings("denied_envvars")];
    const env = Object.entries(task.env).filter(([name]) => !matchesAny(name, denied));
    return { ...task, env: Object.fromEntries(env) };
  }
}

/** The `cgroup.procs` files of the existing cgroups that the job wants its task in. */
function overrideFiles(task: TaskConfig): string[] {
  const reader = new ConfigReader(task.config);
  const unified = reader.string("cgroup_v2_override");
  const split = Object.entries(reader.map("cgroup_v1_override"));
  const groups = [
    ...(unified === "" ? [] : [path.resolve(CGROUPS, unified)]),
    ...split.map(([controller, group]) => path.resolve(CGROUPS, controller, group)),
  ];
  return groups.map((group) => path.join(group, "cgroup.procs"));
}

/**
 * The cgroup that holds all processes of a task without isolation. It may not exist. Undefined if the agent cannot
 * create cgroups, or if the job names its own, which other processes may share.
 */
async function trackingGroup(task: TaskConfig): Promise<TrackingCgroup | undefined> {
  if (overrideFiles(task).length > 0) return undefined;
  // The hash keeps this group apart from that of an isolated task, and from those of other agents.
  const hash = createHash("sha256").update(task.stateDirectory).digest("hex").slice(0, 8);
  return await findTrackingCgroup(`${cgroupName(task.allocationId, task.taskName)}.${hash}`, task.resources);
}

function launchSettings(task: TaskConfig, group: Cgroup | undefined): LaunchSettings & { setLoader: string[] } {
  const { env, loader } = splitLoaderVariables(task.env);
  return {
    env,
    join: group ? { files: group.joinFiles, required: false } : { files: overrideFiles(task), required: true },
    oomScore: oomScore(new ConfigReader(task.config)),
    setLoader: loader.length > 0 ? ["/usr/bin/env", ...loader] : [],
  };
}

function removingGroup(options: SupervisedOptions, group: Cgroup | undefined): SupervisedOptions {
  const dispose = async (): Promise<void> => {
    await options.dispose?.();
    await group?.remove();
  };
  return { ...options, cgroup: group, dispose };
}

/** Starts a command under a supervisor, without isolation. */
export async function startUnisolated(
  task: TaskConfig,
  [program = "", ...args]: readonly string[],
  options: SupervisedOptions,
): Promise<TaskHandle> {
  const setsidPath = await findSetsid();
  if (setsidPath === undefined) throw errors.supervisorFailed({ reason: "setsid is not installed" });
  const found = await findCommand(program, task);
  const { enter, ids } = await enterAs(await networkPrefix(task), await userOf(task));
  const cgroup = await trackingGroup(task);
  const { setLoader, ...settings } = launchSettings(task, cgroup);
  const fields = { allocation: task.allocationId, task: task.taskName };
  if (!(await canCloseDescriptors()))
    options.logger.warn("a task inherits the agent's open files: install bash, which closes them", fields);
  await cgroup?.create().catch((error: unknown) => {
    const message = "a task gets no cgroup, so daemons that it starts can outlive it";
    options.logger.warn(message, { ...fields, error: errorMessage(error) });
  });
  const command = {
    ...settings,
    directory: task.stateDirectory,
    beforeLaunch: task.beforeLaunch,
    prefix: [],
    command: [...enter, setsidPath, ...setLoader, found, ...args],
    workingDirectory: workDirectoryOf(task),
    logs: task.logs,
    cgroup,
    ids,
  };
  return await startSupervised(command, removingGroup(options, cgroup));
}

/** Recovers a task that `startUnisolated` started. */
export async function recoverUnisolated(task: TaskConfig, options: SupervisedOptions): Promise<TaskHandle | undefined> {
  const group = await trackingGroup(task);
  const handle = await recoverSupervised(task.stateDirectory, removingGroup(options, group));
  if (handle && !handle.hadExited) await group?.adopt();
  return handle;
}

/** Runs a command in the context of a task that `startUnisolated` started. */
export async function execUnisolated(task: TaskConfig, request: ExecRequest): Promise<ExecProcess> {
  const [program = "", ...args] = request.command;
  const command = [await findCommand(program, task), ...args];
  const { enter, ids } = await enterAs(await networkPrefix(task), await userOf(task));
  const { setLoader, ...settings } = launchSettings(task, await trackingGroup(task));
  const context = { ...settings, workingDirectory: workDirectoryOf(task), prefix: [...enter, ...setLoader], user: ids };
  return await startExec({ ...request, command }, context);
}

/**
 * In the cluster network the task gets a mount namespace with its own /etc/hosts, as under `ip netns exec`. The prefix
 * ends with `nsenter`, to which `enterAs` may add flags.
 */
async function networkPrefix(task: TaskConfig): Promise<readonly string[]> {
  const enter = task.network?.enter ?? [];
  const hosts = await processHostsFile(task);
  if (hosts === undefined) return enter;
  const programs = await findPrograms(["unshare", "mount"]);
  if (typeof programs === "string") throw errors.supervisorFailed({ reason: programs });
  const script = '"$0" --bind "$1" /etc/hosts && shift && exec "$@"';
  const { unshare, mount } = programs;
  return [unshare, "--mount", "--propagation", "slave", "/bin/sh", "-c", script, mount, hosts, ...enter];
}

const userOf = async ({ user }: TaskConfig): Promise<TaskUser | undefined> =>
  user === "" ? undefined : await findUser(user);

function workDirectoryOf(task: TaskConfig): string {
  return path.resolve(task.taskDirectory, new ConfigReader(task.config).string("work_dir"));
}
