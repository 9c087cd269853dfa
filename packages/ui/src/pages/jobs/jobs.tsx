import { useMemo, useState } from "preact/hooks";

import { Filters } from "../../components/filters.js";
import { IfAllowed } from "../../components/if-allowed.js";
import { HEALTH_STATES, JobStatusWithReason, rankOf } from "../../components/job-status.js";
import { Page } from "../../components/page.js";
import { Select } from "../../components/select.js";
import { Empty, NoneYet } from "../../components/states.js";
import { StatusBar } from "../../components/status.js";
import { type Column, Table } from "../../components/table.js";
import { Ago } from "../../components/time.js";
import { WhenLoaded } from "../../components/when-loaded.js";
import { HEALTH_TOPICS } from "../../data/job-requests.js";
import { useLiveList } from "../../data/live.js";
import { usePermissions } from "../../data/permissions.js";
import type { JobRow } from "../../data/rows.js";
import { session } from "../../data/session.js";
import { useStore } from "../../data/store.js";
import { useAt } from "../../data/timer-hooks.js";
import { matchesQuery, number, plural } from "../../format.js";
import { paths } from "../../paths.js";
import { Link, setQuery, useRoute } from "../../router.js";
import { ClusterProblems } from "../problems.js";
import { SelectedJobs } from "./selected-jobs.js";

/** The health states that the "broken" filter matches. */
const BROKEN = new Set(["failed", "crashing", "degraded", "pending"]);
const STATES = ["broken", ...HEALTH_STATES];

const isIn = (state: string, { Health: { State } }: JobRow): boolean =>
  state === "" || (state === "broken" ? BROKEN.has(State) : State === state);

const KINDS: Readonly<Record<string, (row: JobRow) => boolean>> = {
  service: (row) => row.Type === "service",
  batch: (row) => row.Type === "batch",
  system: (row) => row.Type === "system" || row.Type === "sysbatch",
  periodic: (row) => row.periodic,
  parameterized: (row) => row.parameterized,
};

export function Jobs() {
  const { namespace } = useStore(session);
  const jobs = useLiveList<JobRow>({
    path: `/v1/jobs/statuses?brief=true&include_children=true&namespace=${encodeURIComponent(namespace)}`,
    list: "jobs",
    topics: HEALTH_TOPICS,
  });
  const validUntil = (jobs.value ?? []).reduce(
    (first, { Health }) => Math.min(first, Health.ValidUntil ?? first),
    Infinity,
  );
  useAt(validUntil, jobs.refresh);
  return (
    <Page
      title="Jobs"
      fill
      aside={jobs.value && <span class="count">{number(jobs.value.filter(isListed).length)}</span>}
      actions={
        <IfAllowed do="registerJob" in={namespace}>
          <Link to={paths.newJob} class="button primary">
            Run a job
          </Link>
        </IfAllowed>
      }
    >
      <ClusterProblems />
      <WhenLoaded live={jobs}>{(rows) => (rows.length === 0 ? <NoJobs /> : <JobList rows={rows} />)}</WhenLoaded>
    </Page>
  );
}

/** Child jobs are hidden from the list. They appear on their parent's page and in search results. */
const isListed = (row: JobRow): boolean => row.ParentID === "";

const keyOf = (row: JobRow): string => `${row.Namespace}\0${row.ID}`;

const worstFirst = (a: JobRow, b: JobRow): number =>
  rankOf(a.Health) - rankOf(b.Health) || (a.Name < b.Name ? -1 : a.Name > b.Name ? 1 : 0);

function NoJobs() {
  return (
    <NoneYet title="Nothing runs here yet" listedBy="listJobStatuses">
      <p>Write a job here, or in a terminal:</p>
      <pre>
        <code>{"steppe job init\nsteppe job run example.nomad.hcl"}</code>
      </pre>
      <IfAllowed do="registerJob">
        <Link to={paths.newJob} class="button primary">
          Run your first job
        </Link>
      </IfAllowed>
    </NoneYet>
  );
}

const NONE: ReadonlySet<string> = new Set();

function JobList({ rows }: { rows: readonly JobRow[] }) {
  const { query } = useRoute();
  const text = query.get("q") ?? "";
  const state = query.get("state") ?? "";
  const kind = query.get("kind") ?? "";
  const several = useMemo(() => new Set(rows.map((row) => row.Namespace)).size > 1, [rows]);
  const shown = useMemo(
    () =>
      rows
        .filter(
          (row) =>
            (isListed(row) || text !== "") &&
            isIn(state, row) &&
            (KINDS[kind]?.(row) ?? true) &&
            (text === "" || matchesQuery(text, row.Name, row.ID, row.Namespace, row.NodePool, row.Type)),
        )
        .sort(worstFirst),
    [rows, text, state, kind],
  );
  const { can } = usePermissions();
  const [keys, setKeys] = useState<ReadonlySet<string>>(NONE);
  // Selected rows that the filter hides are not acted on.
  const selected = shown.filter((row) => keys.has(keyOf(row)));
  const selection = { keys, nameOf: (row: JobRow) => row.Name, onChange: setKeys };
  return (
    <>
      <Filters of="the jobs" by="name, namespace, pool" text={text} onText={(next) => setQuery("q", next)}>
        <Select
          label="State"
          blank="Any state"
          onChange={(next) => setQuery("state", next)}
          value={state}
          options={STATES}
        />
        <Select
          label="Kind"
          blank="Any kind"
          onChange={(next) => setQuery("kind", next)}
          value={kind}
          options={Object.keys(KINDS)}
        />
        <span class="muted" role="status">
          {text === "" && state === "" && kind === "" ? "" : `${plural(shown.length, "job")} shown`}
        </span>
      </Filters>
      {selected.length > 0 && <SelectedJobs rows={selected} onClear={() => setKeys(NONE)} />}
      <Table
        label="Jobs"
        rows={shown}
        columns={several ? COLUMNS : SINGLE_NAMESPACE_COLUMNS}
        keyOf={keyOf}
        selection={can("deregisterJob") || can("registerJob") ? selection : undefined}
        to={(row) => paths.job(row.ID, row.Namespace)}
        fill
        empty={<Empty title="No job matches">Remove a filter to see more.</Empty>}
      />
    </>
  );
}

const NAMESPACE: Column<JobRow> = {
  title: "Namespace",
  width: "minmax(84px, 0.6fr)",
  render: (row) => row.Namespace,
  order: (row) => row.Namespace,
  wideOnly: true,
};

const COLUMNS: readonly Column<JobRow>[] = [
  {
    title: "Name",
    width: "minmax(110px, 1.5fr)",
    render: (row) => (
      <Link to={paths.job(row.ID, row.Namespace)} class="strong">
        {row.Name}
      </Link>
    ),
    order: (row) => row.Name,
  },
  {
    title: "Status",
    width: "minmax(130px, 4.4fr)",
    render: (row) => <JobStatusWithReason health={row.Health} />,
    order: (row) => rankOf(row.Health),
  },
  NAMESPACE,
  {
    title: "Type",
    width: "96px",
    render: (row) => <span class="muted">{kindOf(row)}</span>,
    order: (row) => kindOf(row),
    wideOnly: true,
  },
  {
    title: "Allocations",
    width: "minmax(104px, 0.5fr)",
    render: (row) => <Running row={row} />,
    order: (row) => row.counts["Running"] ?? 0,
    wideOnly: true,
  },
  {
    title: "Restarts",
    width: "60px",
    align: "end",
    render: (row) => row.Health.Restarts > 0 && <span class="figures">{number(row.Health.Restarts)}</span>,
    order: (row) => row.Health.Restarts,
    wideOnly: true,
  },
  {
    title: "Submitted",
    width: "104px",
    align: "end",
    render: (row) => (
      <span class="muted">
        <Ago time={row.SubmitTime} />
      </span>
    ),
    order: (row) => row.SubmitTime,
    wideOnly: true,
  },
];

/** The columns if all jobs are in one namespace. */
const SINGLE_NAMESPACE_COLUMNS = COLUMNS.filter((one) => one !== NAMESPACE);

const kindOf = (row: JobRow): string => (row.periodic ? "periodic" : row.parameterized ? "parameterized" : row.Type);

/** The number of healthy running allocations or children, with the other counts beside it. */
function Running({ row: { children, counts, wanted } }: { row: JobRow }) {
  const { Pending = 0, Running = 0, Dead = 0 } = children ?? {};
  return (
    <span class="running">
      <span class="figures">
        {children === null ? `${number(counts["Running"] ?? 0)}/${number(wanted)}` : number(Running)}
      </span>
      <StatusBar counts={children === null ? counts : { Running, Queued: Pending, Complete: Dead }} />
    </span>
  );
}
