import { constants } from "node:fs";
import { access } from "node:fs/promises";
import * as path from "node:path";

import { findSetsid, findUser } from "@steppe/linux";
import type { Clock, Logger } from "@steppe/shared";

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
import { findCommand } from "./find-command.js";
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
    const cgroups = await cgroupPrefix(new ConfigReader(task.config));
    const command = commandLine(task.config, this.name);
    return await startUnisolated(this.#withoutDenied(task), command, this.#supervised(task), cgroups);
  }

  recover(_state: HandleState | undefined, task: TaskConfig): Promise<TaskHandle | undefined> {
    return recoverSupervised(task.stateDirectory, this.#supervised(task));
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

/** Builds the command prefix that joins the job's cgroups and sets `oom_score_adj`. @throws `cgroupFailed` */
async function cgroupPrefix(reader: ConfigReader): Promise<readonly string[]> {
  const unified = reader.string("cgroup_v2_override");
  const split = Object.entries(reader.map("cgroup_v1_override"));
  const groups = [
    ...(unified === "" ? [] : [path.resolve(CGROUPS, unified)]),
    ...split.map(([controller, group]) => path.resolve(CGROUPS, controller, group)),
  ];
  const files = groups.map((group) => path.join(group, "cgroup.procs"));
  for (const file of files)
    await access(file, constants.W_OK).catch((error: unknown) => {
      throw errors.cgroupFailed({ reason: `the task cannot join ${path.dirname(file)}` }, error);
    });
  const score = oomScore(reader);
  if (files.length === 0 && score === 0) return [];
  const join = 'while [ "$1" != -- ]; do echo 0 >"$1"; shift; done; shift; exec "$@"';
  const script = score > 0 ? `echo ${score} >/proc/self/oom_score_adj; ${join}` : join;
  return ["/bin/sh", "-c", script, "steppe-join", ...files, "--"];
}

/** Starts a command under a supervisor, without isolation. */
export async function startUnisolated(
  task: TaskConfig,
  [program = "", ...args]: readonly string[],
  options: SupervisedOptions,
  cgroups: readonly string[] = [],
): Promise<TaskHandle> {
  const setsidPath = await findSetsid();
  if (setsidPath === undefined) throw errors.supervisorFailed({ reason: "setsid is not installed" });
  return await startSupervised(
    {
      directory: task.stateDirectory,
      enter: [...cgroups, ...(task.network?.enter ?? [])],
      prefix: [],
      command: [setsidPath, await findCommand(program, task), ...args],
      env: task.env,
      workingDirectory: workDirectoryOf(task),
      stdoutPath: task.logs?.stdoutPath,
      stderrPath: task.logs?.stderrPath,
      user: task.user === "" ? undefined : await findUser(task.user),
    },
    options,
  );
}

/** Runs a command in the context of a task that `startUnisolated` started. */
export async function execUnisolated(task: TaskConfig, request: ExecRequest): Promise<ExecProcess> {
  const [program = "", ...args] = request.command;
  const command = [await findCommand(program, task), ...args];
  const user = task.user === "" ? undefined : await findUser(task.user);
  const { enter: prefix, ids } = await enterAs(task.network?.enter ?? [], user);
  const context = { env: task.env, workingDirectory: workDirectoryOf(task), prefix, user: ids };
  return await startExec({ ...request, command }, context);
}

function workDirectoryOf(task: TaskConfig): string {
  return path.resolve(task.taskDirectory, new ConfigReader(task.config).string("work_dir"));
}
