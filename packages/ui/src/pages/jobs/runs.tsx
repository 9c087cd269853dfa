import type { JobRun, JobRunsResponse } from "@steppe/structs";
import type { ComponentChildren } from "preact";

import { Dialog } from "../../components/dialog.js";
import { Card } from "../../components/page.js";
import { Loading } from "../../components/states.js";
import { Status, toneOf } from "../../components/status.js";
import { type Column, Table } from "../../components/table.js";
import { Ago } from "../../components/time.js";
import { WhenLoaded } from "../../components/when-loaded.js";
import { historySpecs } from "../../data/job-history.js";
import type { JobName } from "../../data/job-requests.js";
import { useLive } from "../../data/live.js";
import { duration, number, plural, shortTime } from "../../format.js";
import { paths } from "../../paths.js";
import { Link, useQuery } from "../../router.js";
import { durationOf, durationText, RunDetails } from "./run-details.js";

const BARS_MAX = 60;

const hasFailed = ({ Status: status }: JobRun): boolean => status === "failed";

/** What distinguishes a run from the others: a dispatch's metadata and the end of its ID, or else its time. */
function namesOf({ ID, Meta, SubmitTime }: JobRun): [name: string, detail: string] {
  const dispatch = /^dispatch-(.*?)\d+-([0-9a-f]{8})$/.exec(ID);
  if (dispatch === null) return [shortTime(SubmitTime), ID];
  const shortID = `${dispatch[1]}${dispatch[2]}`;
  const meta = Object.entries(Meta).map(([name, value]) => `${name}=${value}`);
  return meta.length > 0 ? [meta.join(" "), shortID] : [shortID, shortTime(SubmitTime)];
}

const NAME: Column<JobRun> = {
  title: "Run",
  width: "minmax(0, 3fr)",
  render: (run) => {
    const [name, detail] = namesOf(run);
    return (
      <span class="with-reason run-name" title={`${run.ID}\n${name}`}>
        <b>{name}</b>
        <small>{detail}</small>
      </span>
    );
  },
};

const statusColumn = (labelOf: (run: JobRun) => string): Column<JobRun> => ({
  title: "Status",
  width: "minmax(0, 2fr)",
  render: (run) => (
    <span class="with-reason" title={run.Reason}>
      <Status value={run.Status} label={labelOf(run)} />
      {run.Reason !== "" && <small>{run.Reason}</small>}
    </span>
  ),
});

const timeColumn = (title: string, timeOf: (run: JobRun) => number): Column<JobRun> => ({
  title,
  width: "130px",
  align: "end",
  wideOnly: true,
  order: timeOf,
  render: (run) => <Ago time={timeOf(run)} />,
});

const FINISHED_COLUMNS: readonly Column<JobRun>[] = [
  NAME,
  { ...statusColumn((run) => run.Status), order: (run) => run.Status },
  { title: "Took", width: "100px", align: "end", wideOnly: true, order: durationOf, render: durationText },
  timeColumn("Ended", (run) => run.FinishTime),
];

/** The runs of a periodic or parameterized job. */
export function Runs({ name }: { name: JobName }) {
  const runs = useLive<JobRunsResponse>(historySpecs.runs(name));
  return <WhenLoaded live={runs}>{(value) => <AllRuns runs={value} />}</WhenLoaded>;
}

/** The past runs of a batch job. The rest of its page shows the present one. */
export function PastRuns({ name }: { name: JobName }) {
  const finished = useLive<JobRunsResponse>(historySpecs.runs(name)).value?.Finished ?? [];
  return finished.length === 0 ? null : <Finished runs={finished} />;
}

/** The page of a job that does not exist. It shows the children unless the job, or its parent, remembers it. */
export function CollectedJob({ name, children }: { name: JobName; children: ComponentChildren }) {
  const parent = { ...name, id: name.id.slice(0, Math.max(0, name.id.lastIndexOf("/"))) };
  const own = useLive<JobRunsResponse>(historySpecs.runs(name));
  const ofParent = useLive<JobRunsResponse>(parent.id === "" ? undefined : historySpecs.runs(parent));
  const run = ofParent.value?.Finished.find(({ ChildID }) => ChildID === name.id);
  const runs = own.failure?.status !== 404 && own.value?.Finished.length ? own.value : undefined;
  if (own.value === undefined && own.failure === undefined) return <Loading />;
  if (run === undefined && runs === undefined) return <>{children}</>;
  return (
    <div class="stack">
      <p class="notice">
        This job has finished and was garbage-collected. This is what is remembered of it.{" "}
        {run && <Link to={paths.job(parent.id, name.namespace)}>See all runs of {parent.id}</Link>}
      </p>
      {run ? (
        <Card title="The run">
          <div class="inside">
            <RunDetails run={run} />
          </div>
        </Card>
      ) : (
        runs && <AllRuns runs={runs} />
      )}
    </div>
  );
}

/** What is left of a job's output after its runs have been collected. */
export function LastFailedRun({ name }: { name: JobName }) {
  const failure = useLive<JobRunsResponse>(historySpecs.runs(name)).value?.Finished.find(hasFailed);
  return failure ? <FailureCard run={failure} /> : null;
}

function FailureCard({ run }: { run: JobRun }) {
  return (
    <Card title="The last failed run" actions={<Ago time={run.FinishTime} />}>
      <div class="inside">
        <RunDetails run={run} />
      </div>
    </Card>
  );
}

/** The last failure leads the page only until a later run has ended. */
function AllRuns({ runs }: { runs: JobRunsResponse }) {
  const failure = runs.Finished.find(hasFailed);
  const isNewest = failure === runs.Finished[0];
  const failureCard = failure && <FailureCard run={failure} />;
  return (
    <>
      {isNewest && failureCard}
      {runs.RunningCount + runs.WaitingCount > 0 && <Unfinished runs={runs} />}
      <Finished runs={runs.Finished} />
      {!isNewest && failureCard}
    </>
  );
}

function Unfinished({ runs: { Running, RunningCount, Waiting, WaitingCount } }: { runs: JobRunsResponse }) {
  const rows = [...Running, ...Waiting];
  const labelOf = (run: JobRun): string =>
    Waiting.includes(run) ? `waiting, no. ${Waiting.indexOf(run) + 1}` : run.Status;
  const listed = rows.length < RunningCount + WaitingCount ? `; the first ${rows.length} are listed` : "";
  return (
    <Card
      title="Current runs"
      actions={<span class="muted">{`${number(RunningCount)} running, ${number(WaitingCount)} waiting${listed}`}</span>}
    >
      <Table
        label="Current runs, in their order"
        rows={rows}
        columns={[NAME, statusColumn(labelOf), timeColumn("Submitted", (run) => run.SubmitTime)]}
        keyOf={(run) => run.ID}
        to={(run) => paths.job(run.ChildID || run.JobID, run.Namespace)}
      />
    </Card>
  );
}

function Finished({ runs }: { runs: readonly JobRun[] }) {
  const [openID, open] = useQuery("run");
  const opened = runs.find(({ ID }) => ID === openID);
  const counts = `${plural(runs.length, "run")} remembered, ${number(runs.filter(hasFailed).length)} failed`;
  return (
    <Card title="Past runs" actions={runs.length > 0 && <span class="muted">{counts}</span>}>
      {runs.length > 1 && <Durations runs={runs.slice(0, BARS_MAX).reverse()} onOpen={open} />}
      <Table
        label="Past runs, the newest first"
        rows={runs}
        columns={FINISHED_COLUMNS}
        keyOf={(run) => run.ID}
        onOpen={(run) => open(run.ID)}
        empty={<p class="inside muted">No run has finished yet.</p>}
      />
      {opened && (
        <Dialog title={`Run ${namesOf(opened)[0]}`} wide onClose={() => open("")}>
          <RunDetails run={opened} />
        </Dialog>
      )}
    </Card>
  );
}

/** One bar for each run, the oldest first. The table below has the same for the keyboard and for screen readers. */
function Durations({ runs, onOpen }: { runs: readonly JobRun[]; onOpen: (id: string) => void }) {
  const longest = Math.max(...runs.map(durationOf));
  const label = `Durations of ${plural(runs.length, "run")}: the longest took ${duration(longest)}, and ${runs.filter(hasFailed).length} failed`;
  return (
    <div class="inside run-chart" role="img" aria-label={label}>
      <span class="muted">{duration(longest)}</span>
      <div class="run-bars">
        {runs.map((run) => (
          <div
            key={run.ID}
            class={toneOf(run.Status)}
            title={`${namesOf(run)[0]}: ${run.Status}, ${durationText(run)}`}
            onClick={() => onOpen(run.ID)}
          >
            <span style={{ height: `${(100 * durationOf(run)) / (longest || 1)}%` }} />
          </div>
        ))}
      </div>
      <div class="run-axis muted">
        <span>{shortTime(runs[0]?.FinishTime ?? 0)}</span>
        <span>{shortTime(runs.at(-1)?.FinishTime ?? 0)}</span>
      </div>
    </div>
  );
}
