import type { HandlersOf } from "@steppe/server-context";

import type { ControllerEndpoints, referenceEndpoints } from "../endpoints/index.js";
import { controllerOpenApi } from "../openapi.js";
import type { ControllerDependencies } from "../dependencies.js";
import { buildHandlers } from "./builds.js";
import { engineHandlers } from "./engines.js";
import { hostHandlers } from "./hosts.js";
import { instanceHandlers } from "./instances.js";
import { launchHandlers } from "./launches.js";
import { workHandlers } from "./work.js";

let document: string | undefined;

const referenceHandlers: HandlersOf<typeof referenceEndpoints> = {
  getControllerOpenApi: ({ config }) => {
    document ??= JSON.stringify(controllerOpenApi(config.version));
    return { text: document, contentType: "application/json" };
  },
};

/** One handler for each endpoint of the Controller API. */
export function controllerHandlers(deps: ControllerDependencies): HandlersOf<ControllerEndpoints> {
  return {
    ...hostHandlers(deps),
    ...instanceHandlers(deps),
    ...launchHandlers,
    ...engineHandlers(deps),
    ...buildHandlers(deps),
    ...workHandlers(deps),
    ...referenceHandlers,
  };
}
