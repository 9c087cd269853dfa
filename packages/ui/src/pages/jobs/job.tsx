import type { Job as JobData, JobHealth, JobSummary } from "@steppe/structs";
import { useState } from "preact/hooks";

import { usePermissions } from "../../data/permissions.js";
import { JobStatus, reasonOf } from "../../components/job-status.js";
import { Page, Tabs } from "../../components/page.js";
import { Problem } from "../../components/states.js";
import { WhenLoaded } from "../../components/when-loaded.js";
import { type JobName, jobSpecs } from "../../data/job-requests.js";
import { useLive } from "../../data/live.js";
import { useAt } from "../../data/timer-hooks.js";
import type { BriefJob } from "../../data/rows.js";
import { paths, splitName } from "../../paths.js";
import { Link } from "../../router.js";
import { DispatchDialog, LaunchDialog, StartDialog, StopDialog } from "./actions.js";
import { JobAllocations, JobDeployments, JobEvaluations } from "./lists.js";
import { JobLogs } from "./logs.js";
import { Overview } from "./overview.js";
import { RebalanceDialog } from "./rebalance.js";
import { JobServices, JobTerminal, JobVariables } from "./related.js";
import { RestartButton } from "./restart.js";
import { Definition } from "./definition.js";
import { CollectedJob } from "./runs.js";
import { Timeline } from "./timeline.js";
import { Versions } from "./versions.js";

const TABS = [
  ["", "Overview"],
  ["allocations", "Allocations"],
  ["logs", "Logs"],
  ["timeline", "Timeline"],
  ["services", "Services"],
  ["variables", "Variables"],
  ["deployments", "Deployments"],
  ["versions", "Versions"],
  ["evaluations", "Evaluations"],
  ["definition", "Definition"],
] as const;

/** The page of a job. */
export function Job({ name: segment, tab }: { name: string; tab: string }) {
  const { name: id, namespace } = splitName(segment);
  const job = useLive<JobData>(jobSpecs.job({ id, namespace }));
  const statuses = useLive<BriefJob[]>(jobSpecs.health({ id, namespace }));
  const status = statuses.value?.[0];
  useAt(status?.Health.ValidUntil, statuses.refresh);
  const [health, summary] = [status?.Health, status?.JobSummary ?? undefined];
  const { can } = usePermissions(namespace);
  const name = { id, namespace };
  if (job.failure?.status === 404)
    return (
      <Page title={id} crumbs={[["Jobs", paths.jobs]]}>
        <CollectedJob name={name}>
          <Problem failure={job.failure} />
        </CollectedJob>
      </Page>
    );
  return (
    <Page
      title={job.value?.Name ?? id}
      fill={tab === "allocations" || tab === "services" || tab === "evaluations" || tab === "logs"}
      crumbs={
        job.value?.ParentID
          ? [
              ["Jobs", paths.jobs],
              [job.value.ParentID, paths.job(job.value.ParentID, namespace)],
            ]
          : [["Jobs", paths.jobs]]
      }
      aside={job.value && <Aside job={job.value} health={health} />}
      note={health === undefined ? "" : reasonOf(health)}
      actions={job.value && <Actions job={job.value} name={name} />}
    >
      <WhenLoaded live={job}>
        {(value) => (
          <>
            <Tabs
              label="Views of the job"
              current={tab}
              tabs={TABS.filter(([tabName]) => tabName !== "logs" || can("streamJobLogs")).map(([tabName, title]) => [
                tabName,
                title,
                paths.job(id, namespace, tabName),
              ])}
            />
            <Tab tab={tab} name={name} job={value} summary={summary} health={health} />
          </>
        )}
      </WhenLoaded>
    </Page>
  );
}

interface TabProps {
  readonly tab: string;
  readonly name: JobName;
  readonly job: JobData;
  readonly summary: JobSummary | undefined;
  readonly health: JobHealth | undefined;
}

function Tab({ tab, name, job, summary, health }: TabProps) {
  if (tab === "allocations") return <JobAllocations name={name} />;
  if (tab === "logs") return <JobLogs name={name} job={job} />;
  if (tab === "timeline") return <Timeline name={name} />;
  if (tab === "services") return <JobServices job={job} />;
  if (tab === "variables") return <JobVariables job={job} />;
  if (tab === "exec") return <JobTerminal name={name} />;
  if (tab === "deployments") return <JobDeployments name={name} />;
  if (tab === "versions") return <Versions name={name} job={job} />;
  if (tab === "evaluations") return <JobEvaluations name={name} />;
  if (tab === "definition") return <Definition name={name} job={job} />;
  return <Overview name={name} job={job} summary={summary} health={health} />;
}

function Aside({ job, health }: Pick<TabProps, "job" | "health">) {
  return (
    <>
      {health !== undefined && <JobStatus health={health} />}
      <span class="tag">{job.Type}</span>
      {job.Namespace !== "default" && <span class="tag">{job.Namespace}</span>}
    </>
  );
}

function Actions({ job, name }: { job: JobData; name: JobName }) {
  const [dialog, setDialog] = useState<"stop" | "start" | "dispatch" | "launch" | "rebalance">();
  const close = (): void => setDialog(undefined);
  const { can } = usePermissions(name.namespace);
  return (
    <>
      {can("dispatchJob") && job.ParameterizedJob !== null && !job.Dispatched && (
        <button type="button" onClick={() => setDialog("dispatch")}>
          Dispatch
        </button>
      )}
      {can("forcePeriodicJob") && job.Periodic !== null && !job.Stop && (
        <button type="button" onClick={() => setDialog("launch")}>
          Launch now
        </button>
      )}
      <RestartButton job={job} name={name} />
      {can("rebalance") && job.Type === "service" && !job.Stop && (
        <button type="button" onClick={() => setDialog("rebalance")}>
          Rebalance
        </button>
      )}
      {can("registerJob") && (
        <Link to={paths.job(name.id, name.namespace, "edit")} class="button">
          Edit
        </Link>
      )}
      {can(job.Stop ? "registerJob" : "deregisterJob") && (
        <button type="button" class={job.Stop ? "" : "danger"} onClick={() => setDialog(job.Stop ? "start" : "stop")}>
          {job.Stop ? "Start" : "Stop"}
        </button>
      )}
      {dialog === "stop" && <StopDialog job={job} name={name} onClose={close} />}
      {dialog === "start" && <StartDialog job={job} onClose={close} />}
      {dialog === "dispatch" && <DispatchDialog job={job} name={name} onClose={close} />}
      {dialog === "rebalance" && <RebalanceDialog name={name} onClose={close} />}
      {dialog === "launch" && <LaunchDialog name={name} onClose={close} />}
    </>
  );
}
