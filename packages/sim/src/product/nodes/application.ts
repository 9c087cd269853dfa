import type { ExitResult, TaskConfig } from "@steppe/drivers";

import { COMMENT, firstName, releaseName } from "../model/job-file.js";
import type { Copy } from "../model/observations.js";

/** A value with which the application runs, but fails its check. */
export const BAD_VALUE = "bad";
/** The template of every simulated job writes this file. */
export const CONFIG_FILE = "local/config";

/** Every simulated group has this task. Any others have a `lifecycle` block. */
export const MAIN_TASK = "app";

/** One start of a task. Its environment says how it behaves: see `steps/jobs.ts`. */
export class Application implements Copy {
  readonly allocationId: string;
  /** The allocation's name, such as `web.app[2]`. */
  readonly name: string;
  readonly namespace: string;
  readonly jobID: string;
  readonly group: string;
  readonly task: string;
  readonly nodeName: string;
  readonly nodeID: string;
  readonly startedMs: number;
  endedMs: number | undefined;
  readonly release: string;
  readonly ports: readonly number[];
  readonly volumes: readonly string[];
  /** What its configuration file had when it started. */
  readonly value: string | undefined;
  readonly env: TaskConfig["env"];
  readonly exited: Promise<ExitResult>;
  exit: ExitResult | undefined;
  isWarm = false;
  isStopping = false;
  /** A shutdown or its engine has stopped it. It then exits with 0, as programs with a graceful stop do. */
  isInterrupted = false;
  /** A fault makes it fail its check for a while. */
  isSick = false;
  readonly #nowMs: () => number;
  readonly #end = Promise.withResolvers<ExitResult>();

  constructor(task: TaskConfig, file: string | undefined, nodeID: string, nowMs: () => number) {
    this.#nowMs = nowMs;
    this.startedMs = nowMs();
    this.nodeID = nodeID;
    this.task = task.taskName;
    this.group = firstName(task.env["NOMAD_GROUP_NAME"] ?? "");
    this.env = task.env;
    this.allocationId = task.allocationId;
    this.name = firstName(this.env["NOMAD_ALLOC_NAME"] ?? "");
    this.namespace = task.namespace;
    this.jobID = task.jobID;
    this.nodeName = task.nodeName;
    this.release = releaseName({
      Env: task.env,
      Config: task.config,
      Resources: { CPU: task.resources.cpuShares, MemoryMB: task.resources.memoryMB },
      Templates: [{ EmbeddedTmpl: file ?? "" }],
    });
    this.ports = task.ports.map(({ hostPort }) => hostPort);
    this.volumes = task.mounts.map(({ hostPath }) => hostPath);
    this.value = file?.split(COMMENT)[0];
    this.exited = this.#end.promise;
  }

  get isRunning(): boolean {
    return this.exit === undefined;
  }

  get hasCrashed(): boolean {
    return this.exit?.exitCode === 1;
  }

  get hasFinished(): boolean {
    return this.exit?.exitCode === 0 && !this.isInterrupted;
  }

  /** Whether it would handle a request now. */
  get isServing(): boolean {
    const isSound = this.env["BUG"] !== "unhealthy" && this.value !== BAD_VALUE && !this.isSick;
    return this.isRunning && !this.isStopping && this.isWarm && isSound;
  }

  milliseconds(variable: "WARM_UP_MS" | "RUN_MS" | "STOP_MS" | "EXIT_REPORT_MS"): number {
    return Number(this.env[variable] ?? 0);
  }

  endWithEngine(): void {
    this.isInterrupted = true;
    this.exit = { exitCode: 0, signal: 0, oomKilled: false, isInterrupted: true };
    this.end(0);
  }

  end(exitCode: number, signal = 0): void {
    this.endedMs ??= this.#nowMs();
    this.#end.resolve((this.exit ??= { exitCode, signal, oomKilled: false }));
  }
}
