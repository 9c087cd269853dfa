import { jobEvaluation } from "@steppe/leader";
import type { ServerContext } from "@steppe/server-context";
import { SteppeError } from "@steppe/shared";
import { jobKey } from "@steppe/state";
import { type Engine, type EngineBuild, type Evaluation, EvalTrigger, type Job } from "@steppe/structs";

import { errors } from "../errors.js";
import type { ControllerDependencies } from "../dependencies.js";
import { jobOfEngine } from "./engine-job.js";
import { activeBuild } from "./engine-rows.js";

const ATTEMPTS = 5;

/** A change to an engine. It is computed from the current state, and again after a conflict with a concurrent write. */
export interface EngineChange {
  readonly engine: Engine;
  /** Builds that are new or changed. */
  readonly builds?: readonly EngineBuild[];
  readonly deletedBuildIDs?: readonly string[];
  /** Whether to apply the engine's instance count. Otherwise the job keeps the count that it was scaled to. */
  readonly appliesCount: boolean;
}

/** Atomically writes an engine, its builds and the job derived from them. Retries after a concurrent change. */
export async function writeEngine(
  context: ServerContext,
  deps: ControllerDependencies,
  engineID: string | undefined,
  change: (engine: Engine | undefined, builds: readonly EngineBuild[]) => EngineChange,
): Promise<{ engine: Engine; builds: readonly EngineBuild[] }> {
  for (let attempt = 1; ; attempt++) {
    const before = engineID === undefined ? undefined : context.state.get("engines", engineID);
    if (engineID !== undefined && before === undefined) throw errors.engineNotFound({ id: engineID });
    const known = before === undefined ? [] : context.state.byIndex("engineBuilds", "byEngine", before.ID);
    const { engine, builds = [], deletedBuildIDs = [], appliesCount } = change(before, known);
    try {
      await proposeEngine(context, deps, { engine, builds, deletedBuildIDs, appliesCount }, before, known);
      return { engine, builds };
    } catch (error) {
      const conflict = error instanceof SteppeError && error.code === "engineChanged";
      if (!conflict || attempt === ATTEMPTS) throw error;
    }
  }
}

async function proposeEngine(
  context: ServerContext,
  { settings }: ControllerDependencies,
  { engine, builds = [], deletedBuildIDs = [], appliesCount }: EngineChange,
  before: Engine | undefined,
  known: readonly EngineBuild[],
): Promise<void> {
  const nowMs = context.clock.nowMs();
  const changed = new Set(builds.map(({ ID }) => ID));
  const unchanged = known.filter(({ ID }) => !changed.has(ID) && !deletedBuildIDs.includes(ID));
  const active = activeBuild([...unchanged, ...builds], nowMs);
  const written = { ...engine, ActiveBuildID: active?.ID ?? "" };
  const job = active === undefined ? null : jobOfEngine(context, settings, written, active);
  await context.propose("engineWrite", {
    engine: written,
    expectedIndex: before?.ModifyIndex ?? 0,
    builds: [...builds],
    deletedBuildIDs: [...deletedBuildIDs],
    job,
    evaluation: evaluationOf(context, written, job),
    preserveCounts: !appliesCount,
    nowMs,
  });
}

/** The evaluation for registering `job`, or for stopping the engine's job if `job` is null. */
export function evaluationOf(context: ServerContext, engine: Engine, job: Job | null): Evaluation | null {
  const subject = job ?? context.state.get("jobs", jobKey(engine.Namespace, engine.ID));
  if (subject === undefined) return null;
  return jobEvaluation(context, subject, job === null ? EvalTrigger.jobDeregister : EvalTrigger.jobRegister);
}
