import type { HandlersOf, ServerContext } from "@steppe/server-context";
import type { WriteResult } from "@steppe/pipeline";
import type { ReadView } from "@steppe/state";
import { BuildState, decode, decodeInput, type Engine, type EngineBuild } from "@steppe/structs";

import type { buildEndpoints } from "../endpoints/engines.js";
import { buildRow, buildView } from "../engines/engine-rows.js";
import { writeEngine } from "../engines/engine-writes.js";
import { errors } from "../errors.js";
import type { ControllerDependencies } from "../dependencies.js";
import { type BuildDetail, BuildDetailSchema, BuildReplaceSchema } from "../schemas/engines.js";
import { engineOf, rowContext } from "./engines.js";
import { filterOf, page } from "./pages.js";

const BUILDS_MAX = 1000;

/** Builds: the versions of an engine. The newest active one runs. */
export function buildHandlers(deps: ControllerDependencies): HandlersOf<typeof buildEndpoints> {
  /** Changes one build of its engine. */
  const change = async (context: ServerContext, id: string, detail: BuildDetail): Promise<WriteResult> => {
    const { EngineID: engineID } = buildOf(context.state, id);
    const { builds } = await writeEngine(context, deps, engineID, (engine, known) => {
      const before = existing(known, id);
      return {
        engine: { ...(engine as Engine) },
        builds: [buildRow(detail, engine as Engine, before.Version, before, rowContext(context, deps))],
        appliesCount: false,
      };
    });
    return { data: buildView(builds[0] as EngineBuild) };
  };
  const setState = (context: ServerContext, id: string, buildState: BuildState) => change(context, id, { buildState });

  return {
    createBuild: async (context, { params, body }) => {
      const detail = decodeInput(BuildDetailSchema, body ?? {}) as BuildDetail;
      const { builds } = await writeEngine(context, deps, engineOf(context.state, params.id).ID, (engine, known) => {
        if (known.length >= BUILDS_MAX)
          throw errors.tooMany({ what: "builds", count: known.length, limit: BUILDS_MAX });
        const version = known.map((build) => build.Version).reduce((most, each) => Math.max(most, each), 0) + 1;
        const row = buildRow(detail, engine as Engine, version, undefined, rowContext(context, deps));
        if (context.state.get("engineBuilds", row.ID) !== undefined)
          throw errors.invalid({ field: "buildID", expected: "one that is not in use: update the build instead" });
        return { engine: { ...(engine as Engine) }, builds: [row], appliesCount: known.length === 0 };
      });
      return { status: 201, data: buildView(builds[0] as EngineBuild) };
    },

    listBuilds: (view, { params, query }) => {
      const engine = engineOf(view, params.id);
      const builds = view.byIndex("engineBuilds", "byEngine", engine.ID).sort((a, b) => a.Version - b.Version);
      const cursorOf = ({ Version }: EngineBuild): string => String(Version).padStart(10, "0");
      const include = filterOf(query, Object.values(BuildState), buildView, ({ State }: EngineBuild) => State);
      const found = page({ rows: () => builds, cursorOf, include }, query);
      return { data: { ...found, result: found.result.map(buildView) }, index: view.tableIndex("engineBuilds") };
    },

    getBuild: (view, { params }) => {
      const build = buildOf(view, params.id);
      return { data: buildView(build), index: build.ModifyIndex };
    },

    updateBuild: (context, { params, body }) =>
      change(context, params.id, decodeInput(BuildDetailSchema, body ?? {}) as BuildDetail),

    pauseBuild: (context, { params }) => setState(context, params.id, BuildState.paused),
    resumeBuild: (context, { params }) => setState(context, params.id, BuildState.active),

    replaceBuild: async (context, { params, body }) => {
      const { replacementBuildID } = decode(BuildReplaceSchema, body);
      if (replacementBuildID === "") throw errors.missing({ what: "replacementBuildID" });
      return replace(context, deps, buildOf(context.state, params.id), replacementBuildID);
    },

    deleteBuild: (context, { params }) => remove(context, deps, params.id),
    deleteBuildByAction: (context, { params }) => remove(context, deps, params.id),
  };
}

/** Activates the build `replacementID`, and marks `build` and all newer active builds as replaced. */
async function replace(
  context: ServerContext,
  deps: ControllerDependencies,
  build: EngineBuild,
  replacementID: string,
): Promise<WriteResult> {
  const { builds } = await writeEngine(context, deps, build.EngineID, (engine, known) => {
    const replacement = existing(known, replacementID);
    if (replacement.ID === build.ID) throw errors.invalid({ field: "replacementBuildID", expected: "another build" });
    const ModifiedAtMs = context.clock.nowMs();
    const newer = known.filter(({ ID, Version, State }) => {
      return ID === build.ID || (Version > replacement.Version && State === BuildState.active);
    });
    const replaced = newer.map((each) => ({ ...each, State: BuildState.replaced, ModifiedAtMs }));
    return {
      engine: { ...(engine as Engine) },
      builds: [{ ...replacement, State: BuildState.active, ModifiedAtMs }, ...replaced],
      appliesCount: false,
    };
  });
  return { data: buildView(builds[0] as EngineBuild) };
}

async function remove(context: ServerContext, deps: ControllerDependencies, id: string): Promise<WriteResult> {
  const build = buildOf(context.state, id);
  await writeEngine(context, deps, build.EngineID, (engine) => ({
    engine: { ...(engine as Engine) },
    deletedBuildIDs: [build.ID],
    appliesCount: false,
  }));
  return { data: { success: true } };
}

function existing(builds: readonly EngineBuild[], id: string): EngineBuild {
  const build = builds.find(({ ID }) => ID === id.toLowerCase());
  if (build === undefined) throw errors.buildNotFound({ id });
  return build;
}

function buildOf(view: Pick<ReadView, "get">, id: string): EngineBuild {
  const build = view.get("engineBuilds", id.toLowerCase());
  if (build === undefined) throw errors.buildNotFound({ id });
  return build;
}
