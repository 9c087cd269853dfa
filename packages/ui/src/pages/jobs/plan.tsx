import type { Job, JobDiff } from "@steppe/structs";

import { NoNode } from "../../components/datacenters.js";
import { JobDiffView } from "../../components/job-diff.js";
import type { AllocationMetric, JobPlan } from "../../data/job-requests.js";
import { plural } from "../../format.js";

/** A plan's allocation changes, placement failures and diff. */
export function PlanSummary({ plan, job }: { plan: JobPlan; job: Job }) {
  const updates = Object.entries(plan.Annotations?.DesiredTGUpdates ?? {});
  const failed = Object.entries(plan.FailedTGAllocs ?? {});
  return (
    <div class="stack">
      {plan.FailedRelease !== undefined && <FailedReleaseNotice {...plan.FailedRelease} />}
      {plan.Warnings !== "" && (
        <div class="notice wait">
          <strong>The job works, with a warning</strong>
          <p class="message">{plan.Warnings}</p>
        </div>
      )}
      {failed.map(([group, metric]) => (
        <div class="notice bad" key={group}>
          <strong>Group {group} would not be placed completely</strong>
          <p>
            {metric.NodesEvaluated > 0 ? (
              reasonsOf(metric)
            ) : (
              <NoNode datacenters={job.Datacenters ?? ["*"]} pool={job.NodePool || "default"} />
            )}{" "}
            It can be run all the same: it waits until there is room.
          </p>
        </div>
      ))}
      {updates.length > 0 && (
        <ul class="plan-updates">
          {updates.map(([group, counts]) => (
            <li key={group}>
              <b>{group}</b> {describeUpdates(counts)}
            </li>
          ))}
        </ul>
      )}
      {plan.NextPeriodicLaunch !== null && plan.NextPeriodicLaunch !== undefined && (
        <p>Next launch: {new Date(plan.NextPeriodicLaunch).toLocaleString()}</p>
      )}
      {plan.Diff !== null && <Differences diff={plan.Diff} />}
    </div>
  );
}

function FailedReleaseNotice({ Version, IsRetried }: NonNullable<JobPlan["FailedRelease"]>) {
  return (
    <div class="notice wait">
      <strong>The job is unchanged, but the deployment of version {Version} has failed</strong>
      <p>
        {IsRetried
          ? `Running it tries again, as version ${Version + 1}.`
          : "Running it does not try again: first revert to an earlier version."}
      </p>
    </div>
  );
}

/** The diff of a new job lists every field with its default, so it starts collapsed. */
function Differences({ diff }: { diff: JobDiff }) {
  if (diff.Type !== "Added") return <JobDiffView diff={diff} />;
  return (
    <details>
      <summary>All its fields, with the defaults</summary>
      <JobDiffView diff={diff} />
    </details>
  );
}

const LABELS: Readonly<Record<string, string>> = {
  Place: "to create",
  Stop: "to stop",
  Migrate: "to migrate",
  InPlaceUpdate: "to update in place",
  DestructiveUpdate: "to replace",
  Canary: "to create as canaries",
  RescheduleNow: "to reschedule now",
  RescheduleLater: "to reschedule later",
  Disconnect: "on disconnected nodes",
  Reconnect: "on nodes that have returned",
  Ignore: "unchanged",
  Preemptions: "that evict others",
};

function describeUpdates(counts: Readonly<Record<string, number>>): string {
  const said = Object.entries(counts)
    .filter(([, count]) => count > 0)
    .map(([kind, count]) => `${count} ${LABELS[kind] ?? kind}`);
  return said.length === 0 ? "nothing to do" : said.join(", ");
}

function reasonsOf(metric: AllocationMetric): string {
  const reasons = { ...metric.ConstraintFiltered, ...metric.DimensionExhausted };
  const said = Object.entries(reasons).map(([reason, count]) => `${reason} (${plural(count, "node")})`);
  return `None of ${plural(metric.NodesEvaluated, "node")} fits: ${said.join(", ")}.`;
}
