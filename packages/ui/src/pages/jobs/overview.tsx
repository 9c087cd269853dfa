import { NS_PER_MS } from "@steppe/shared/clock";
import type { Job, JobHealth, JobSummary, TaskGroup } from "@steppe/structs";
import { nextPeriodicLaunch } from "@steppe/structs/periodic";
import { useRef, useState } from "preact/hooks";

import { Allocations } from "../../components/allocations.js";
import { Checks, hasChecks } from "../../components/checks.js";
import { ActionDialog, useAction } from "../../components/dialog.js";
import { Card, Facts } from "../../components/page.js";
import { Problem } from "../../components/states.js";
import { StatusBar } from "../../components/status.js";
import { Ago } from "../../components/time.js";
import { type Deployment, type JobName, jobSpecs, newestFirst, scaleGroup } from "../../data/job-requests.js";
import { useLive, useLiveList } from "../../data/live.js";
import { usePermissions } from "../../data/permissions.js";
import { type AllocationRow, countsOf, currentCounts, withUnhealthy } from "../../data/rows.js";
import { useAt } from "../../data/timer-hooks.js";
import { dateTime, isWebUrl, plural } from "../../format.js";
import { lazy } from "../../lazy.js";
import { paths } from "../../paths.js";
import { Link } from "../../router.js";
import { DeploymentCard } from "../deployments.js";
import { Domains, hasDomains } from "./https.js";
import { Images } from "./images.js";
import { LastFailure } from "./last-failure.js";
import { Problems } from "./problems.js";
import { PastRuns, Runs } from "./runs.js";
import { TaskActions } from "./task-actions.js";
import { JobUsage } from "./usage.js";
import { Why } from "./why.js";

const NEWEST_MAX = 8;

interface OverviewProps {
  readonly name: JobName;
  readonly job: Job;
  readonly summary: JobSummary | undefined;
  readonly health: JobHealth | undefined;
}

export function Overview({ name, job, summary, health }: OverviewProps) {
  const [deployment] = newestFirst(useLive<Deployment[]>(jobSpecs.deployments(name)).value ?? []);
  const isParent = job.Periodic !== null || (job.ParameterizedJob !== null && !job.Dispatched);
  const queued = Object.values(summary?.Summary ?? {}).reduce((sum, group) => sum + group.Queued, 0);
  const newest = useLiveList<AllocationRow>(isParent ? undefined : jobSpecs.newestAllocations(name, NEWEST_MAX)).value;
  const problems = health?.Problems ?? [];
  // The page shows the checks of an allocation that is still starting, unless a problem already names the failing one.
  const starting = problems.some(({ Kind }) => Kind === "check")
    ? undefined
    : newest?.find((row) => row.healthy !== true && isActive(row) && hasChecks(job, row.TaskGroup));
  const isPendingWithoutProblem = job.Status === "pending" && summary !== undefined && problems.length === 0;
  const waiting = !job.Stop && !isParent && (queued > 0 || isPendingWithoutProblem);
  const rolling =
    deployment !== undefined && deployment.JobVersion === job.Version && deployment.Status !== "successful";
  return (
    <div class="stack">
      {job.UI !== null && <UiBlock ui={job.UI} />}
      <Problems job={job} problems={problems} />
      {health !== undefined && <LastFailure job={job} health={health} />}
      {starting !== undefined && <Checks id={starting.ID} title={`Health checks of ${starting.Name}`} />}
      {waiting && <Why name={name} />}
      {rolling && <DeploymentCard deployment={deployment} />}
      {hasDomains(job) && <Domains name={name} />}
      {!isParent && (
        <Card title="Allocations">
          <div class="inside">
            <StatusBar wide counts={summary === undefined ? {} : countsOf(job, summary, health)} />
          </div>
          <Groups name={name} job={job} summary={summary} health={health} />
        </Card>
      )}
      {!isParent && <JobUsage name={name} job={job} summary={summary} />}
      {newest !== undefined && <TaskActions job={job} rows={newest} />}
      {job.Periodic !== null && <Schedule job={job} periodic={job.Periodic} />}
      {isParent ? <Runs name={name} /> : <Newest name={name} rows={newest} />}
      {!isParent && job.ParentID === "" && job.Type.endsWith("batch") && <PastRuns name={name} />}
      <Card title="About">
        <div class="inside">
          <About job={job} />
        </div>
      </Card>
    </div>
  );
}

const Markdown = lazy(() => import("../../components/markdown.js").then((module) => module.Markdown));

/** Shows the job's `ui` block. */
function UiBlock({ ui: { Description: description, Links: links } }: { ui: NonNullable<Job["UI"]> }) {
  const shown = (links ?? []).filter(({ URL: url }) => isWebUrl(url));
  if (description === "" && shown.length === 0) return null;
  return (
    <div class="row from-authors">
      {description !== "" && <Markdown text={description} />}
      {shown.map(({ Label: label, URL: url }) => (
        <a key={`${label} ${url}`} href={url} target="_blank" rel="noreferrer">
          {label || url} ↗
        </a>
      ))}
    </div>
  );
}

function Schedule({ job, periodic }: { job: Job; periodic: NonNullable<Job["Periodic"]> }) {
  const [, redraw] = useState(0);
  const nextMs = nextPeriodicLaunch(job, Date.now());
  const nextNs = nextMs === undefined ? undefined : nextMs * NS_PER_MS;
  useAt(nextNs, () => redraw((count) => count + 1));
  return (
    <Card title="Schedule">
      <div class="inside">
        <Facts
          facts={[
            ["Cron", <code>{[periodic.Spec, ...(periodic.Specs ?? [])].filter(Boolean).join("; ")}</code>],
            ["Time zone", periodic.TimeZone || "UTC"],
            ["Next launch", nextNs === undefined ? "none" : <Ago time={nextNs} />],
            ["In your time zone", dateTime(nextNs)],
            ["Runs may overlap", periodic.ProhibitOverlap ? "no" : "yes"],
          ]}
        />
      </div>
    </Card>
  );
}

/** The settings that change how the job starts, moves and stops, and that Nomad does not have. */
function featureFacts({ Periodic, ParameterizedJob, TaskGroups }: Job): (readonly [string, string])[] {
  const tasks = TaskGroups.flatMap(({ Tasks }) => Tasks);
  const names = (all: readonly { Name: string }[]): string => all.map(({ Name }) => Name).join(", ");
  const isRolling = (block: { ChangeMode: string } | null): boolean => block?.ChangeMode === "rolling";
  const facts = [
    ["Runs at once", String(Periodic?.MaxRunning ?? ParameterizedJob?.MaxRunning ?? "")],
    ["Replacement starts first", names(TaskGroups.filter(({ Migrate }) => Migrate?.StartFirst))],
    ["Rolling restarts", names(tasks.filter(({ Vault, Templates }) => isRolling(Vault) || Templates?.some(isRolling)))],
    ["Command before the stop", names(tasks.filter(({ PreStop }) => PreStop))],
  ] as const;
  return facts.filter(([, value]) => value !== "");
}

function About({ job }: { job: Job }) {
  const meta = Object.entries(job.Meta ?? {});
  return (
    <Facts
      facts={[
        ["Version", job.Version],
        ["Submitted", <Ago time={job.SubmitTime} />],
        ["Priority", job.Priority],
        ["Datacenters", (job.Datacenters ?? []).join(", ")],
        ["Node pool", job.NodePool],
        ["Namespace", job.Namespace],
        ...featureFacts(job),
        ...meta.map(([key, value]) => [`meta.${key}`, value] as const),
      ]}
    />
  );
}

function Groups({ name, job, summary, health }: OverviewProps) {
  const countsIn = ({ Name, Count }: TaskGroup): Record<string, number> => {
    const group = summary?.Summary[Name];
    return group === undefined ? {} : withUnhealthy(currentCounts(job, [group], Count), health?.Unhealthy?.[Name]);
  };
  return (
    <ul class="groups">
      {(job.TaskGroups ?? []).map((group) => (
        <li key={group.Name}>
          <div class="group-name">
            <b>{group.Name}</b>
            <span class="muted">{(group.Tasks ?? []).map((task) => `${task.Name} (${task.Driver})`).join(", ")}</span>
            <Images group={group} />
          </div>
          <StatusBar counts={countsIn(group)} />
          {job.Type === "service" || job.Type === "batch" ? (
            <Scale name={name} group={group.Name} count={group.Count} disabled={job.Stop} />
          ) : (
            <span class="muted">on every node</span>
          )}
        </li>
      ))}
    </ul>
  );
}

interface ScaleProps {
  readonly name: JobName;
  readonly group: string;
  readonly count: number;
  readonly disabled: boolean;
}

/** Scales a group: by one with the buttons, or to a typed number. Scaling to zero needs a confirmation. */
function Scale({ name, group, count, disabled }: ScaleProps) {
  const [typed, setTyped] = useState<string>();
  const [emptying, setEmptying] = useState(false);
  const wanted = useRef(count);
  const { busy, failure, start } = useAction(() => scaleGroup(name, group, wanted.current));
  const scaleTo = (next: number): void => {
    setTyped(undefined);
    if (!Number.isInteger(next) || next < 0 || next === count) return;
    wanted.current = next;
    if (next === 0) setEmptying(true);
    else start();
  };
  const off = disabled || busy;
  if (!usePermissions(name.namespace).can("scaleJob"))
    return <span class="figures">{plural(count, "allocation")} wanted</span>;
  return (
    <div class="scale">
      <button type="button" aria-label={`One less of ${group}`} disabled={off} onClick={() => scaleTo(count - 1)}>
        −
      </button>
      <input
        aria-label={`Count of ${group}`}
        inputMode="numeric"
        value={typed ?? String(count)}
        disabled={disabled}
        onInput={(event) => setTyped(event.currentTarget.value)}
        onBlur={() => setTyped(undefined)}
        onKeyDown={(event) => event.key === "Enter" && scaleTo(Number(event.currentTarget.value))}
      />
      <button type="button" aria-label={`One more of ${group}`} disabled={off} onClick={() => scaleTo(count + 1)}>
        +
      </button>
      {failure !== undefined && <Problem failure={failure} title="The group was not scaled" />}
      {emptying && (
        <ActionDialog
          title={`Scale ${group} to zero?`}
          action="Scale to 0"
          danger
          run={() => scaleGroup(name, group, 0)}
          onClose={() => setEmptying(false)}
        >
          <p>All allocations of the group stop. You can scale it up again.</p>
        </ActionDialog>
      )}
    </div>
  );
}

const isActive = ({ ClientStatus: status, DesiredStatus: desired }: AllocationRow): boolean =>
  desired === "run" && (status === "running" || status === "pending");

function Newest({ name, rows }: { name: JobName; rows: readonly AllocationRow[] | undefined }) {
  if (rows === undefined) return null;
  return (
    <Card
      title="Newest allocations"
      actions={<Link to={paths.job(name.id, name.namespace, "allocations")}>See all</Link>}
    >
      <Allocations rows={rows} of="job" empty={<p class="inside muted">None yet.</p>} />
    </Card>
  );
}
