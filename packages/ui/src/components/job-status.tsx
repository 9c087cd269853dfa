import type { JobHealth } from "@steppe/structs";

import { Status } from "./status.js";

/** A job's health as the server computes it, the same as in `steppe job status`. */
export const JobStatus = ({ health }: { health: JobHealth }) => <Status value={health.State} />;

/** States that are normal or intended, and need no explanation. */
const NORMAL_STATES: ReadonlySet<string> = new Set(["healthy", "deploying", "complete", "stopped"]);

/** Why a job is unhealthy; "" in a normal state, unless an allocation has a problem. */
export const reasonOf = ({ State, Description, Problems: problems = [] }: JobHealth): string =>
  NORMAL_STATES.has(State) && problems.length === 0 ? "" : Description;

/**
 * The status with its reason below, for lists. A row has room only for the cause: a crashing job's last failure, or the
 * problem of the first allocation that has one.
 */
export function JobStatusWithReason({ health }: { health: JobHealth }) {
  const reason =
    (health.State === "crashing" && health.LastFailure?.Message) || health.Problems?.[0]?.Message || reasonOf(health);
  return (
    <span class="with-reason" title={health.Description}>
      <JobStatus health={health} />
      {reason !== "" && <small>{reason}</small>}
    </span>
  );
}

/** The worst first. */
export const HEALTH_STATES = [
  "failed",
  "crashing",
  "degraded",
  "pending",
  "waits for promotion",
  "deploying",
  "healthy",
  "complete",
  "stopped",
] as const satisfies readonly JobHealth["State"][];

const RANKS: ReadonlyMap<string, number> = new Map(HEALTH_STATES.map((state, rank) => [state, rank]));

export const rankOf = ({ State }: JobHealth): number => RANKS.get(State) ?? HEALTH_STATES.length;
