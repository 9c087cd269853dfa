import { InstancesSchema, LaunchesSchema } from "../schemas/engines.js";
import { defineControllerEndpoints } from "./endpoint.js";

const ofEngine = { method: "GET", kind: "read", blocking: true, idOf: "engine", capability: "read-job" } as const;
const ofHost = { method: "GET", kind: "read", blocking: true, capability: "host|node:read" } as const;

/** Lists of launches and instances, by engine and by host. These are Steppe's extensions to the API. */
export const launchEndpoints = defineControllerEndpoints({
  listEngineInstances: {
    ...ofEngine,
    path: "/engine/:id/instances",
    query: ["status", "filter", "page"],
    responseSchema: InstancesSchema,
    summary: "Lists the instances of an engine.",
  },
  listEngineLaunches: {
    ...ofEngine,
    path: "/engine/:id/launches",
    query: ["status", "filter", "page"],
    responseSchema: LaunchesSchema,
    summary: "Lists an engine's pending, running and finished launches.",
  },
  listHostInstances: {
    ...ofHost,
    path: "/host/:id/instances",
    query: ["status", "filter", "page"],
    responseSchema: InstancesSchema,
    summary: "Lists the engine instances on a host.",
  },
  listHostLaunches: {
    ...ofHost,
    path: "/host/:id/launches",
    query: ["status", "filter", "page"],
    responseSchema: LaunchesSchema,
    summary: "Lists the launches on a host.",
  },
});
