import { jobEvaluation } from "@steppe/leader";
import type { ServerContext } from "@steppe/access";
import { SteppeError } from "@steppe/shared";
import { jobKey } from "@steppe/state";
import { type Engine, type EngineBuild, type Evaluation, EvalTrigger, type Job } from "@steppe/structs";

import { errors } from "../errors.js";
import type { ControllerParts } from "../parts.js";
import { jobOfEngine } from "./engine-job.js";
import { activeBuild } from "./engine-rows.js";

const ATTEMPTS = 5;

/** What is to become of an engine; made from what is there now, and anew where somebody else was faster. */
export interface EngineChange {
  readonly engine: Engine;
  /** Builds that are new or changed. */
  readonly builds?: readonly EngineBuild[];
  readonly deletedBuildIDs?: readonly string[];
  /** Run as many instances as the engine says, rather than what its job has been scaled to. */
  readonly scales: boolean;
}

/** Writes an engine with its builds and the job that follows from them; all or none. */
export async function writeEngine(
  context: ServerContext,
  parts: ControllerParts,
  engineID: string | undefined,
  change: (engine: Engine | undefined, builds: readonly EngineBuild[]) => EngineChange,
): Promise<{ engine: Engine; builds: readonly EngineBuild[] }> {
  for (let attempt = 1; ; attempt++) {
    const before = engineID === undefined ? undefined : context.state.get("engines", engineID);
    if (engineID !== undefined && before === undefined) throw errors.engineNotFound({ id: engineID });
    const known = before === undefined ? [] : context.state.byIndex("engineBuilds", "byEngine", before.ID);
    const { engine, builds = [], deletedBuildIDs = [], scales } = change(before, known);
    try {
      await proposeEngine(context, parts, { engine, builds, deletedBuildIDs, scales }, before, known);
      return { engine, builds };
    } catch (error) {
      const outrun = error instanceof SteppeError && error.code === "engineChanged";
      if (!outrun || attempt === ATTEMPTS) throw error;
    }
  }
}

async function proposeEngine(
  context: ServerContext,
  { settings }: ControllerParts,
  { engine, builds = [], deletedBuildIDs = [], scales }: EngineChange,
  before: Engine | undefined,
  known: readonly EngineBuild[],
): Promise<void> {
  const nowMs = context.clock.nowMs();
  const changed = new Set(builds.map(({ ID }) => ID));
  const kept = known.filter(({ ID }) => !changed.has(ID) && !deletedBuildIDs.includes(ID));
  const active = activeBuild([...kept, ...builds], nowMs);
  const written = { ...engine, ActiveBuildID: active?.ID ?? "" };
  const job = active === undefined ? null : jobOfEngine(context, settings, written, active);
  await context.propose("engineWrite", {
    engine: written,
    expectedIndex: before?.ModifyIndex ?? 0,
    builds: [...builds],
    deletedBuildIDs: [...deletedBuildIDs],
    job,
    evaluation: evaluationOf(context, written, job),
    preserveCounts: !scales,
    nowMs,
  });
}

/** For the job that is to run, or for the one that is to stop. */
export function evaluationOf(context: ServerContext, engine: Engine, job: Job | null): Evaluation | null {
  const subject = job ?? context.state.get("jobs", jobKey(engine.Namespace, engine.ID));
  if (subject === undefined) return null;
  return jobEvaluation(context, subject, job === null ? EvalTrigger.jobDeregister : EvalTrigger.jobRegister);
}
