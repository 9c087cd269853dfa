import type { Clock, Random } from "@steppe/shared";
import type { DataDirectory } from "@steppe/storage";
import type { Logger } from "winston";

import type { AgentTls } from "@steppe/peers";
import type { AuditLog, HttpServerOptions } from "@steppe/pipeline";

import type { Configuration } from "./configuration/index.js";
import type { CertificateRenewal } from "./machines/certificate-renewal.js";

/** The dependencies that all parts of an agent share. */
export interface AgentParts {
  readonly configuration: Configuration;
  readonly logger: Logger;
  readonly clock: Clock;
  /** The clock for Raft, RPC and membership. It is always the system's, even if a test controls `clock`. */
  readonly wireClock: Clock;
  readonly random: Random;
  readonly directory: DataDirectory;
  /** When the data directory was locked, by `wireClock`. */
  readonly lockedAtMs: number;
  /** The agent's certificates. Undefined if TLS is off. */
  readonly tls: AgentTls | undefined;
  /** Undefined without `tls.managed`. */
  readonly renewal: CertificateRenewal | undefined;
  /** Undefined if the audit log is off. */
  readonly audit: AuditLog | undefined;
  /** The certificates, limits and headers of all HTTP listeners. */
  readonly listener: Pick<HttpServerOptions, "tls" | "limiter" | "bodyBytesMax" | "headers">;
  /** The server addresses that an operator has set at runtime. They take precedence over the configured ones. */
  readonly chosenServers: { current: readonly string[] };
  /** Reads the configuration files again and applies what can change. If it rejects, nothing has changed. */
  readonly reload: () => Promise<void>;
  /** Leaves the cluster and exits the process. */
  readonly leave: () => void;
  /** Called on a fatal error (a disk error, a broken invariant). The process should exit. */
  readonly onFatal: (error: Error) => void;
}

/** How an agent is stopped. */
export interface StopOptions {
  /** Whether to announce to the other servers that this one leaves for good. */
  readonly leave: boolean;
  /**
   * Whether to kill the tasks, which otherwise outlive the agent. Default: true in development mode or with
   * `stop_tasks_on_shutdown`.
   */
  readonly killTasks?: boolean;
  /** Whether a leader first transfers leadership. Default: true. Use false when all servers stop at once. */
  readonly handOver?: boolean;
}
