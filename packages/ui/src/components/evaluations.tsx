import type { Evaluation } from "@steppe/structs";
import type { ComponentChildren } from "preact";

import { shortId, camelCaseToWords, withLocalTimes } from "../format.js";
import { paths } from "../paths.js";
import { Link } from "../router.js";
import { Status } from "./status.js";
import { type Column, Table } from "./table.js";
import { Ago } from "./time.js";

interface EvaluationsProps {
  /** In the order in which they are shown. */
  readonly rows: readonly Evaluation[];
  /** The page that shows the table. A job's page has no job column. */
  readonly of: "job" | "cluster";
  readonly empty: ComponentChildren;
}

/** A table of evaluations, with their triggers and outcomes. */
export function Evaluations({ rows, of, empty }: EvaluationsProps) {
  return (
    <Table
      label="Evaluations"
      rows={rows}
      columns={of === "job" ? JOB_PAGE_COLUMNS : CLUSTER_COLUMNS}
      fill
      empty={empty}
      keyOf={(row) => row.ID}
      to={(row) => paths.evaluation(row.ID)}
    />
  );
}

const hasFailed = (row: Evaluation): boolean => Object.keys(row.FailedTGAllocs ?? {}).length > 0;

/** Summarizes an evaluation's outcome in one line. */
export function outcomeOf(row: Evaluation): string {
  const failed = Object.keys(row.FailedTGAllocs ?? {});
  if (failed.length > 0) return `cannot place ${failed.join(", ")}`;
  const updates = Object.entries(row.PlanAnnotations?.DesiredTGUpdates ?? {});
  const parts = updates.flatMap(([group, counts]) =>
    Object.entries(counts as unknown as Record<string, number>)
      .filter(([kind, count]) => count > 0 && kind !== "Ignore")
      .map(([kind, count]) => `${camelCaseToWords(kind)} ${count} of ${group}`),
  );
  return parts.join(", ") || withLocalTimes(row.StatusDescription ?? "");
}

const ID: Column<Evaluation> = {
  title: "ID",
  width: "86px",
  render: (row) => (
    <Link to={paths.evaluation(row.ID)} class="mono">
      {shortId(row.ID)}
    </Link>
  ),
};

const REST: readonly Column<Evaluation>[] = [
  {
    title: "Triggered by",
    width: "minmax(110px, 1.2fr)",
    render: (row) => row.TriggeredBy,
    order: (row) => row.TriggeredBy,
    wideOnly: true,
  },
  { title: "Status", width: "106px", render: (row) => <Status value={row.Status} />, order: (row) => row.Status },
  {
    title: "Result",
    width: "minmax(120px, 2fr)",
    render: (row) => <span class={hasFailed(row) ? "bad-text" : "muted"}>{outcomeOf(row)}</span>,
    wideOnly: true,
  },
  {
    title: "When",
    width: "100px",
    align: "end",
    render: (row) => (
      <span class="muted">
        <Ago time={row.ModifyTime} />
      </span>
    ),
    order: (row) => row.ModifyTime,
  },
];

const JOB_PAGE_COLUMNS: readonly Column<Evaluation>[] = [ID, ...REST];

const CLUSTER_COLUMNS: readonly Column<Evaluation>[] = [
  { ...ID, wideOnly: true },
  {
    title: "Job",
    width: "minmax(90px, 1.6fr)",
    render: (row) => <Link to={paths.job(row.JobID, row.Namespace)}>{row.JobID}</Link>,
    order: (row) => row.JobID,
  },
  ...REST,
];
