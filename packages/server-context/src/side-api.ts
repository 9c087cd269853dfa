import type { AccessControl, AuditLog, HttpServerOptions, PipelineOptions } from "@steppe/pipeline";
import type { ServerContext } from "./server-context.js";

/**
 * Options for a secondary API, such as the Consul API. It has its own listener, and forwards requests to the leader and
 * to other regions through the main API, under a path prefix.
 */
export interface SideApiOptions {
  readonly context: ServerContext;
  /** The token store that all APIs share. */
  readonly access: AccessControl;
  /** The main API's forwarding functions, for paths under the prefix. */
  readonly callLeader: PipelineOptions["callLeader"];
  readonly forwardToRegion: PipelineOptions["forwardToRegion"];
  readonly leaderWaitMs?: number;
  readonly host: string;
  readonly port: number;
  /** The certificates and limits that all of the agent's listeners use. */
  readonly listener?: Pick<HttpServerOptions, "tls" | "limiter" | "bodyBytesMax" | "headers">;
  readonly audit?: AuditLog | undefined;
}
