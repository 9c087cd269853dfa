import type { AccessControl, AuditLog, HttpServerOptions, PipelineOptions } from "@steppe/pipeline";
import type { ServerContext } from "./server-context.js";

/** What an API beside the main one is given: it has a listener of its own, and takes the main one's roads below a prefix. */
export interface SideApiOptions {
  readonly context: ServerContext;
  /** The one store of tokens. */
  readonly access: AccessControl;
  /** As the main API's pipeline has them, for paths below the prefix. */
  readonly callLeader: PipelineOptions["callLeader"];
  readonly forwardToRegion: PipelineOptions["forwardToRegion"];
  readonly leaderWaitMs?: number;
  readonly host: string;
  readonly port: number;
  /** How the agent's listeners are set up: certificates and limits. */
  readonly listener?: Pick<HttpServerOptions, "tls" | "limiter" | "bodyBytesMax" | "headers">;
  readonly audit?: AuditLog | undefined;
}
