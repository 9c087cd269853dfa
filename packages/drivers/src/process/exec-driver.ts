import type { Clock, Logger } from "@steppe/shared";

import { commandLine } from "../config/config-reader.js";
import { assertFields } from "../config/fields.js";
import type { Driver, DriverFingerprint, HandleState, TaskConfig, TaskHandle } from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import { Isolation, type IsolationRules } from "./isolation.js";
import { EXEC_TASK_FIELDS } from "./process-fields.js";

export interface IsolatedDriverOptions {
  readonly enabled: boolean;
  /** Why the driver is disabled. */
  readonly reason?: string;
  readonly rules: IsolationRules;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Runs commands isolated from the host and from each other: see `Isolation`. Not detected on hosts that cannot isolate.
 */
export class ExecDriver implements Driver {
  readonly name = "exec";
  readonly defaultKillSignal = "SIGINT";
  readonly inheritsHostVariables = false;
  readonly isolated = true;
  readonly #options: IsolatedDriverOptions;
  #isolation: Promise<Isolation | string> | undefined;

  constructor(options: IsolatedDriverOptions) {
    this.#options = options;
  }

  async fingerprint(): Promise<DriverFingerprint> {
    const absent = { detected: false, healthy: false, attributes: {} };
    if (!this.#options.enabled) return { ...absent, description: this.#options.reason ?? "disabled" };
    const isolation = await this.#find();
    if (typeof isolation === "string") return { ...absent, description: isolation };
    return { detected: true, healthy: true, description: "Healthy", attributes: { "driver.exec": "true" } };
  }

  needsDirectories(): boolean {
    return true;
  }

  async start(task: TaskConfig): Promise<TaskHandle> {
    assertFields(this.name, task.config, EXEC_TASK_FIELDS);
    return await (await this.#isolate()).start(task, commandLine(task.config, this.name));
  }

  async recover(_state: HandleState | undefined, task: TaskConfig): Promise<TaskHandle | undefined> {
    return await (await this.#isolate()).recover(task);
  }

  #find(): Promise<Isolation | string> {
    const { rules, clock, logger } = this.#options;
    return (this.#isolation ??= Isolation.find(rules, clock, logger));
  }

  async #isolate(): Promise<Isolation> {
    const isolation = await this.#find();
    if (typeof isolation === "string") throw errors.supervisorFailed({ reason: isolation });
    return isolation;
  }
}
