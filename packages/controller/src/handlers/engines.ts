import type { HandlersOf, ServerContext } from "@steppe/server-context";
import type { Identity, ParsedRequest, WriteResult } from "@steppe/pipeline";
import type { ReadView } from "@steppe/state";
import { decode, decodeInput, type Engine, type EngineInstance, EngineState } from "@steppe/structs";

import type { engineEndpoints } from "../endpoints/engines.js";
import { engineRow, engineView } from "../engines/engine-rows.js";
import { evaluationOf, writeEngine } from "../engines/engine-writes.js";
import { errors } from "../errors.js";
import type { ControllerDependencies } from "../dependencies.js";
import { type EngineDetail, EngineDetailSchema, EngineReplaceSchema } from "../schemas/engines.js";
import { filterOf, type Page, page } from "./pages.js";

/** Engines: the definitions of what runs, each with a work queue. */
export function engineHandlers(deps: ControllerDependencies): HandlersOf<typeof engineEndpoints> {
  const update = async (context: ServerContext, id: string, detail: EngineDetail): Promise<WriteResult> => {
    const { engine } = await writeEngine(context, deps, id.toLowerCase(), (before) => ({
      engine: engineRow(detail, before, rowContext(context, deps)),
      appliesCount: detail.instances !== undefined,
    }));
    return { data: engineView(engine) };
  };
  const setState = (context: ServerContext, id: string, state: EngineState, replacementEngineID = "") =>
    update(context, id, { engineState: state, replacementEngineID });

  return {
    createEngine: async (context, { body, query, identity }) => {
      const detail = decodeInput(EngineDetailSchema, body ?? {}) as EngineDetail;
      const namespace = detail.namespace || query.get("namespace");
      const row = engineRow({ ...detail, ...(namespace && { namespace }) }, undefined, rowContext(context, deps));
      if (!allowsIn(identity, "submit-job", row.Namespace)) throw errors.permissionDenied({ capability: "submit-job" });
      if (context.state.get("namespaces", row.Namespace) === undefined)
        throw errors.invalid({ field: "namespace", expected: `one that exists, not ${row.Namespace}` });
      const { engine } = await writeEngine(context, deps, undefined, () => ({
        engine: { ...row },
        appliesCount: true,
      }));
      return { status: 201, data: engineView(engine) };
    },

    listEngines: (view, request) => ({ ...enginesPage(view, request, engineView), index: view.tableIndex("engines") }),

    getEngine: (view, { params }) => {
      const engine = engineOf(view, params.id);
      return { data: engineView(engine), index: engine.ModifyIndex };
    },

    getEngineOrInstance: (view, { params }) => {
      const instance = view.get("engineInstances", params.id.toLowerCase());
      if (instance !== undefined) return { data: instanceView(instance), index: instance.ModifyIndex };
      const engine = view.get("engines", params.id.toLowerCase());
      if (engine === undefined) throw errors.instanceNotFound({ id: params.id });
      return { data: engineView(engine), index: engine.ModifyIndex };
    },

    updateEngine: (context, { params, body }) =>
      update(context, params.id, decodeInput(EngineDetailSchema, body ?? {}) as EngineDetail),

    pauseEngine: (context, { params }) => setState(context, params.id, EngineState.paused),
    resumeEngine: (context, { params }) => setState(context, params.id, EngineState.active),

    replaceEngine: (context, { params, body }) => {
      const { replacementEngineID: replacement } = decode(EngineReplaceSchema, body);
      if (replacement === "") throw errors.missing({ what: "replacementEngineID" });
      const other = engineOf(context.state, replacement);
      const { ID, Namespace } = engineOf(context.state, params.id);
      if (other.ID === ID || other.Namespace !== Namespace)
        throw errors.invalid({ field: "replacementEngineID", expected: `another engine of namespace ${Namespace}` });
      return setState(context, params.id, EngineState.replace, other.ID);
    },

    deleteEngine: (context, { params }) => remove(context, params.id),
    deleteEngineByAction: (context, { params }) => remove(context, params.id),
  };
}

/** A page of the engines that the caller may list, each rendered by `render`. */
export function enginesPage(
  view: ReadView,
  { query, identity }: Pick<ParsedRequest, "query" | "identity">,
  render: (engine: Engine) => object,
): { data: Page<object> } {
  const mayList = ({ Namespace }: Engine): boolean => allowsIn(identity, "list-jobs", Namespace);
  const matches = filterOf(query, Object.values(EngineState), render, ({ State }: Engine) => State);
  const include = (engine: Engine): boolean => mayList(engine) && matches?.(engine) !== false;
  const found = page({ rows: () => view.scan("engines"), cursorOf: ({ ID }) => ID, include }, query);
  return { data: { ...found, result: found.result.map(render) } };
}

/** The path names no namespace, so the handler checks the capability in each engine's own namespace. */
const allowsIn = (identity: Identity, capability: string, namespace: string): boolean =>
  identity.management || identity.allows(capability, namespace);

export const rowContext = (context: ServerContext, { settings }: ControllerDependencies) => ({
  nowMs: context.clock.nowMs(),
  makeID: () => context.random.uuid(),
  namespace: settings.namespace,
});

/** @throws `engineNotFound` */
export function engineOf(view: Pick<ReadView, "get">, id: string): Engine {
  const engine = view.get("engines", id.toLowerCase());
  if (engine === undefined) throw errors.engineNotFound({ id });
  return engine;
}

async function remove(context: ServerContext, id: string): Promise<WriteResult> {
  const engine = engineOf(context.state, id);
  const nowMs = context.clock.nowMs();
  await context.propose("engineDelete", {
    engineID: engine.ID,
    evaluation: evaluationOf(context, engine, null),
    nowMs,
  });
  return { data: { success: true } };
}

/** An instance's `EngineInstanceInfo`: what it reported, overridden by what the servers know. */
export function instanceView(instance: EngineInstance): Record<string, unknown> {
  return {
    ...instance.Info,
    engineInstanceID: instance.ID,
    engineID: instance.EngineID,
    hostID: instance.HostID,
    launchID: instance.LaunchID,
    launchStatus: instance.Status === "active" ? "running" : "complete",
    launchStatusInfo: instance.EndReason || (instance.Info["launchStatusInfo"] ?? ""),
    runtimeExpirationSeconds: Math.round((instance.ExpiresAtMs - instance.RegisteredAtMs) / 1000),
    startupTimestamp: instance.Info["startupTimestamp"] || Math.floor(instance.RegisteredAtMs / 1000),
    status: instance.Status,
  };
}
