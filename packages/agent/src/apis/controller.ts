import { CONTROLLER_PREFIX, ControllerApi } from "@steppe/controller";
import { must } from "@steppe/shared";

import { type SharedApiDependencies, sideApiOptions, startOptional } from "./optional-api.js";
import type { AgentParts } from "../parts.js";

/** Creates this server's Controller API, if it is enabled. */
export function makeControllerApi(
  parts: AgentParts,
  shared: SharedApiDependencies,
  leaderWaitMs: number,
): ControllerApi | undefined {
  const { controllerApi } = parts.configuration;
  if (controllerApi === undefined) return undefined;
  return new ControllerApi({
    ...sideApiOptions(parts, controllerApi, shared, { prefix: CONTROLLER_PREFIX, leaderWaitMs }),
    settings: controllerApi.settings,
  });
}

export function startControllerApi(api: ControllerApi, parts: AgentParts): Promise<boolean> {
  const address = must(parts.configuration.controllerApi, "it was made");
  return startOptional(parts, api, address, "Controller", "controller_api");
}
