import {
  BuildDetailSchema,
  BuildReplaceSchema,
  BuildsSchema,
  EngineDetailSchema,
  EngineReplaceSchema,
  EnginesSchema,
} from "../schemas/engines.js";
import { SuccessSchema } from "../schemas/hosts.js";
import { defineControllerEndpoints } from "./endpoint.js";

const engine = { idOf: "engine", responseSchema: EngineDetailSchema } as const;
const write = { method: "PUT", kind: "write", capability: "submit-job" } as const;
const read = { method: "GET", kind: "read" } as const;
const remove = { kind: "write", capability: "submit-job", responseSchema: SuccessSchema } as const;

export const engineEndpoints = defineControllerEndpoints({
  createEngine: {
    ...write,
    path: "/engine/create",
    aliases: ["/engines"],
    body: "required",
    bodySchema: EngineDetailSchema,
    responseSchema: EngineDetailSchema,
    target: { namespace: ["namespace", "?namespace"] },
    summary: "Creates an engine. 201.",
  },
  listEngines: {
    ...read,
    path: "/engines",
    capability: "list-jobs",
    query: ["filter", "page"],
    responseSchema: EnginesSchema,
    summary: "Lists the engines.",
  },
  getEngine: {
    ...read,
    ...engine,
    path: "/engine/:id",
    capability: "read-job",
    summary: "An engine.",
  },
  getEngineOrInstance: {
    ...read,
    path: "/engine/:id/detail",
    aliases: ["/engine_instance/:id/detail", "/engine/instance/:id/detail"],
    idOf: "instance or engine",
    capability: "instance|read-job",
    summary: "An engine or an engine instance, whichever has that ID.",
  },
  updateEngine: {
    ...write,
    ...engine,
    path: "/engine/:id/update",
    aliases: ["/engine/:id"],
    body: "required",
    bodySchema: EngineDetailSchema,
    summary: "Updates the given fields of an engine.",
  },
  pauseEngine: {
    ...write,
    ...engine,
    path: "/engine/:id/pause",
    body: "optional",
    summary: "Pauses an engine's queue. Its instances keep running and wait.",
  },
  resumeEngine: {
    ...write,
    ...engine,
    path: "/engine/:id/resume",
    body: "optional",
    summary: "Ends a pause or a replacement.",
  },
  replaceEngine: {
    ...write,
    ...engine,
    path: "/engine/:id/replace",
    body: "required",
    bodySchema: EngineReplaceSchema,
    summary: "Redirects an engine's work to the instances of another engine.",
  },
  deleteEngine: {
    ...remove,
    method: "DELETE",
    path: "/engine/:id",
    idOf: "engine",
    summary: "Deletes an engine with its builds, its job and its work.",
  },
  deleteEngineByAction: {
    ...remove,
    method: "PUT",
    path: "/engine/:id/delete",
    idOf: "engine",
    body: "optional",
    summary: "The same, as an action.",
  },
});

const build = { idOf: "build", responseSchema: BuildDetailSchema } as const;

export const buildEndpoints = defineControllerEndpoints({
  createBuild: {
    ...write,
    path: "/engine/:id/build/create",
    aliases: ["/engine/:id/builds"],
    idOf: "engine",
    body: "required",
    bodySchema: BuildDetailSchema,
    responseSchema: BuildDetailSchema,
    summary: "Creates a build, the engine's next version, and moves its instances to it. 201.",
  },
  listBuilds: {
    ...read,
    path: "/engine/:id/builds",
    idOf: "engine",
    capability: "read-job",
    query: ["filter", "page"],
    responseSchema: BuildsSchema,
    summary: "Lists the builds of an engine, the oldest first.",
  },
  getBuild: {
    ...read,
    ...build,
    path: "/build/:id/detail",
    aliases: ["/build/:id"],
    capability: "read-job",
    summary: "A build.",
  },
  updateBuild: {
    ...write,
    ...build,
    path: "/build/:id/update",
    aliases: ["/build/:id"],
    body: "required",
    bodySchema: BuildDetailSchema,
    summary: "Updates the given fields of a build.",
  },
  pauseBuild: {
    ...write,
    ...build,
    path: "/build/:id/pause",
    body: "optional",
    summary: "Pauses a build. The newest remaining active build runs instead, if there is one.",
  },
  resumeBuild: {
    ...write,
    ...build,
    path: "/build/:id/resume",
    body: "optional",
    summary: "Activates a build again.",
  },
  replaceBuild: {
    ...write,
    ...build,
    path: "/build/:id/replace",
    body: "required",
    bodySchema: BuildReplaceSchema,
    summary: "Replaces this build with another build of the engine.",
  },
  deleteBuild: { ...remove, method: "DELETE", path: "/build/:id", idOf: "build", summary: "Deletes a build." },
  deleteBuildByAction: {
    ...remove,
    method: "PUT",
    path: "/build/:id/delete",
    idOf: "build",
    body: "optional",
    summary: "The same, as an action.",
  },
});
