import type { HostActionLaunch } from "../schemas/hosts.js";

/** The container or process of one launch. */
export interface RunningLaunch {
  /** The container's ID, or a made-up ID for a process. */
  readonly id: string;
  readonly launchID: string;
  readonly engineID: string;
  /** Bytes; 0 where it is not known. */
  readonly memoryUsed: number;
  /** The last part of its output. */
  readonly logTail: string;
  /** Set if it has exited by itself. */
  readonly end?: Exit;
}

export interface Exit {
  readonly succeeded: boolean;
  /** For example "exit code 3". */
  readonly how: string;
}

/** Starts and stops launches on a host, as containers or as plain processes. */
export interface Runner {
  /** Resolves if the runner is usable. Otherwise rejects with a message that tells the operator what to do. */
  check(): Promise<void>;
  /** Rejects if the launch cannot be started. Idempotent: a repeated call does not start it again. */
  launch(launch: HostActionLaunch, environment: Readonly<Record<string, string>>): Promise<void>;
  /**
   * Includes launches that have exited by themselves. They stay listed, and are not started again, until `terminate`.
   */
  list(): Promise<readonly RunningLaunch[]>;
  /** Stops a launch, kills it after `STOP_TIMEOUT_MS`, and removes it. Succeeds if it no longer exists. */
  terminate(id: string): Promise<void>;
  /** Called when the agent exits. Stops launches that cannot outlive it. */
  close(): Promise<void>;
}

/** How long a launch may take to stop before it is killed. */
export const STOP_TIMEOUT_MS = 10_000;
export const LOG_TAIL_CHARS = 4096;
