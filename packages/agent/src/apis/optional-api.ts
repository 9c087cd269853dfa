import { type ApiRequest, withChanges } from "@steppe/pipeline";
import type { SideApiOptions } from "@steppe/server-context";
import { SteppeError } from "@steppe/shared";

import type { ApiListener } from "../configuration/index.js";
import type { AgentParts } from "../parts.js";

/** The dependencies that the other APIs share with the Nomad API's pipeline. */
export type SharedApiDependencies = Pick<SideApiOptions, "context" | "access" | "callLeader" | "forwardToRegion">;

/** The options of the Consul or Controller API. It forwards requests like the Nomad API, under its own path prefix. */
export function sideApiOptions(
  { listener, audit }: AgentParts,
  { host, port }: ApiListener,
  { context, access, callLeader, forwardToRegion }: SharedApiDependencies,
  { prefix, leaderWaitMs }: { prefix: string; leaderWaitMs: number },
): SideApiOptions {
  const withPrefix = (request: ApiRequest): ApiRequest => withChanges(request, { path: prefix + request.path });
  return {
    context,
    access,
    leaderWaitMs,
    host,
    port,
    listener,
    audit,
    callLeader: (request) => callLeader(withPrefix(request)),
    forwardToRegion: (request, region) => forwardToRegion(withPrefix(request), region),
  };
}

/**
 * Starts an optional API. If it was not enabled explicitly and its port is in use, as with several agents on a
 * developer's machine, this logs a warning and returns false.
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
