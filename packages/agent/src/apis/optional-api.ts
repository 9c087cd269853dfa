import { type ApiRequest, withChanges } from "@steppe/pipeline";
import type { SideApiOptions } from "@steppe/server-context";
import { SteppeError } from "@steppe/shared";

import type { ApiListener } from "../configuration/index.js";
import type { AgentParts } from "../parts.js";

/** What the main API's pipeline has, too. */
export type Roads = Pick<SideApiOptions, "context" | "access" | "callLeader" | "forwardToRegion">;

/** What an API beside the main one is made with: its requests take the main one's roads, below its prefix. */
export function sideApiOptions(
  { listener, audit }: AgentParts,
  { host, port }: ApiListener,
  { context, access, callLeader, forwardToRegion }: Roads,
  { prefix, leaderWaitMs }: { prefix: string; leaderWaitMs: number },
): SideApiOptions {
  const below = (request: ApiRequest): ApiRequest => withChanges(request, { path: prefix + request.path });
  return {
    context,
    access,
    leaderWaitMs,
    host,
    port,
    listener,
    audit,
    callLeader: (request) => callLeader(below(request)),
    forwardToRegion: (request, region) => forwardToRegion(below(request), region),
  };
}

/**
 * Starts an API beside the main one. Where nobody asked for it and its port is taken, the agent goes on without: it may not be the only one
 * on a developer's machine. False then.
 */
export async function startOptional(
  { logger }: AgentParts,
  api: { start(): Promise<void>; stop(): Promise<void> },
  { optional, port }: ApiListener,
  name: string,
  key: string,
): Promise<boolean> {
  try {
    await api.start();
    return true;
  } catch (error) {
    if (!(optional && error instanceof SteppeError && error.code === "portInUse")) throw error;
    await api.stop();
    logger.warn(`The ${name} API is not served: port ${port} is in use (set ${key}.port)`);
    return false;
  }
}
