import { execFile } from "node:child_process";

import { ConfigReader } from "../config/config-reader.js";
import { assertFields } from "../config/fields.js";
import type { Driver, DriverFingerprint, HandleState, TaskConfig, TaskHandle } from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import type { IsolatedDriverOptions } from "./exec-driver.js";
import { findIsolationPrograms, Isolation } from "./isolation.js";
import { JAVA_TASK_FIELDS } from "./process-fields.js";
import { execUnisolated, recoverUnisolated, startUnisolated } from "./raw-exec.js";
import type { SupervisedOptions } from "./supervised-task.js";

const VERSION_TIMEOUT_MS = 20_000;

/** Runs Java programs, isolated like `exec` if this machine supports it, and otherwise as plain processes. */
export class JavaDriver implements Driver {
  readonly name = "java";
  readonly defaultKillSignal = "SIGINT";
  readonly inheritsHostVariables = false;
  readonly #options: IsolatedDriverOptions;
  #isolation: Isolation | undefined;

  constructor(options: IsolatedDriverOptions) {
    this.#options = options;
  }

  get isolated(): boolean {
    return this.#isolation !== undefined;
  }

  async fingerprint(): Promise<DriverFingerprint> {
    const { enabled, reason = "disabled", rules, clock, logger } = this.#options;
    const absent = { detected: false, healthy: false, attributes: {} };
    if (!enabled) return { ...absent, description: reason };
    const found = await javaVersion();
    if (found === undefined) return { ...absent, description: "java is not installed" };
    const programs = await findIsolationPrograms();
    // Without isolation, an agent that runs as root would run the task as root.
    if (typeof programs === "string" && process.getuid?.() === 0) return { ...absent, description: programs };
    const isolation = await Isolation.find(rules, clock, logger);
    this.#isolation = typeof isolation === "string" ? undefined : isolation;
    return {
      detected: true,
      healthy: true,
      description: "Healthy",
      attributes: {
        "driver.java": "true",
        "driver.java.version": found.version,
        "driver.java.runtime": found.runtime,
        "driver.java.vm": found.machine,
      },
    };
  }

  needsDirectories(): boolean {
    return true;
  }

  async start(task: TaskConfig): Promise<TaskHandle> {
    assertFields(this.name, task.config, JAVA_TASK_FIELDS);
    const command = commandOf(new ConfigReader(task.config));
    if (this.#isolation) return await this.#isolation.start(task, command);
    return await startUnisolated(task, command, this.#plain(task));
  }

  async recover(_state: HandleState | undefined, task: TaskConfig): Promise<TaskHandle | undefined> {
    if (this.#isolation) return await this.#isolation.recover(task);
    return await recoverUnisolated(task, this.#plain(task));
  }

  #plain(task: TaskConfig): SupervisedOptions {
    const { clock, logger } = this.#options;
    return { clock, logger, exec: (request) => execUnisolated(task, request) };
  }
}

function commandOf(reader: ConfigReader): string[] {
  const [jar, main, classPath] = [reader.string("jar_path"), reader.string("class"), reader.string("class_path")];
  if (jar === "" && main === "") throw errors.classMissing();
  return [
    "java",
    ...reader.strings("jvm_options"),
    ...(classPath === "" ? [] : ["-cp", classPath]),
    ...(jar === "" ? [main] : ["-jar", jar]),
    ...reader.strings("args"),
  ];
}

interface JavaVersion {
  readonly version: string;
  readonly runtime: string;
  readonly machine: string;
}

function javaVersion(): Promise<JavaVersion | undefined> {
  return new Promise((resolve) => {
    execFile("java", ["-version"], { timeout: VERSION_TIMEOUT_MS }, (error, stdout, stderr) =>
      resolve(error ? undefined : parseJavaVersion(`${stderr}${stdout}`)),
    );
  });
}

/** `java -version` prints three lines, after notes and warnings about the options in its environment. */
export function parseJavaVersion(output: string): JavaVersion {
  const [, version = "", runtime = "", machine = ""] = /^\S+ version "([^"]+)".*\n?(.*)\n?(.*)/m.exec(output) ?? [];
  return { version, runtime: runtime.trim(), machine: machine.trim() };
}
