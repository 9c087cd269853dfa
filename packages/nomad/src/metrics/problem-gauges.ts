import { type Problem, PROBLEM_KINDS, SEVERITIES } from "@steppe/structs";

import type { LabelledGauge } from "./metrics-registry.js";

/** Every kind and severity has a series, so that a sum is 0 and not absent while all is well. */
export function problemGauges(problems: readonly Problem[]): LabelledGauge[] {
  const groups = Map.groupBy(problems, ({ Kind, Severity }) => `${Kind} ${Severity}`);
  return Object.keys(PROBLEM_KINDS).flatMap((kind) =>
    SEVERITIES.map((severity) => {
      const value = groups.get(`${kind} ${severity}`)?.length ?? 0;
      return { name: "steppe.problems", labels: { kind, severity }, value };
    }),
  );
}
