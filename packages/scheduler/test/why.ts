import type { Job } from "@steppe/structs";

import { explain, type Explanation } from "../src/index.js";
import type { TestState } from "./fixtures.js";

/** What `job why` would say about the stored job. */
export function why(state: TestState, job: Job): Explanation {
  const evaluation = state.evaluation(job);
  const stored = state.store.get("jobs", `default\0${job.ID}`)!;
  const context = { nowMs: state.nowMs, random: state.random };
  const steps = explain(state.store.snapshotView(), stored, evaluation, context, { maxNodes: 3 });
  for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value;
}
