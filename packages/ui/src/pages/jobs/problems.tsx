import type { AllocationProblem, Job } from "@steppe/structs";

import { Card } from "../../components/page.js";
import { Status } from "../../components/status.js";
import { withLocalTimes } from "../../format.js";
import { paths, withQuery } from "../../paths.js";
import { Link } from "../../router.js";
import { RescheduleButton } from "./restart.js";

/** The status that gives each kind of problem its colour, and its label. */
const KINDS: Readonly<Record<string, readonly [status: string, label: string]>> = {
  waiting: ["pending", "waiting"],
  check: ["critical", "check fails"],
  restarting: ["crashing", "restarting"],
  failed: ["failed", "failed"],
  unhealthy: ["unhealthy", "unhealthy"],
};

/** Explains why allocations that have been placed do not work, with a link to where each problem can be solved. */
export function Problems({ job, problems }: { job: Job; problems: readonly AllocationProblem[] }) {
  if (problems.length === 0) return null;
  return (
    <Card title="Allocations with problems">
      <ul class="checks">
        {problems.map((problem) => {
          const [status, label] = KINDS[problem.Kind] ?? ["unhealthy", problem.Kind];
          const [action, to] = nextStep(job, problem);
          return (
            <li key={problem.AllocID}>
              <Status value={status} label={label} />
              <span>
                <Link to={paths.allocation(problem.AllocID)} class="strong">
                  {problem.AllocName}
                </Link>
                <span class="message">{withLocalTimes(problem.Message)}</span>
              </span>
              <Link to={to}>{action}</Link>
            </li>
          );
        })}
      </ul>
      {problems.some(({ Kind }) => Kind === "failed") && <RescheduleButton job={job} />}
    </Card>
  );
}

function nextStep(
  { ID, Namespace }: Job,
  { Kind, Message, AllocID, Task }: AllocationProblem,
): [action: string, to: string] {
  if (Kind === "check") return ["View services", paths.job(ID, Namespace, "services")];
  if (Kind === "restarting" || Kind === "failed")
    return ["View log", withQuery(paths.allocation(AllocID, "logs"), { task: Task })];
  if (Message.includes("nomad.var.")) return ["View variables", paths.job(ID, Namespace, "variables")];
  return ["View events", paths.allocation(AllocID)];
}
