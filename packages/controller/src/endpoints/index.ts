import { type ControllerEndpoint, defineControllerEndpoints, expandPaths } from "./endpoint.js";
import { buildEndpoints, engineEndpoints } from "./engines.js";
import { hostEndpoints } from "./hosts.js";
import { instanceEndpoints } from "./instances.js";
import { launchEndpoints } from "./launches.js";
import { workEndpoints } from "./work.js";

export const referenceEndpoints = defineControllerEndpoints({
  getControllerOpenApi: {
    method: "GET",
    path: "/openapi.json",
    kind: "local",
    capability: "none",
    regional: false,
    summary: "This API as an OpenAPI 3.1 document.",
  },
});

/** Every endpoint of the Controller API. A missing handler is a compile error. */
export const controllerEndpoints = {
  ...hostEndpoints,
  ...instanceEndpoints,
  ...launchEndpoints,
  ...engineEndpoints,
  ...buildEndpoints,
  ...workEndpoints,
  ...referenceEndpoints,
} as const;

export type ControllerEndpoints = typeof controllerEndpoints;

/** One entry for each path and alias. */
export const controllerEndpointEntries: readonly (readonly [string, ControllerEndpoint])[] =
  expandPaths(controllerEndpoints);
