import type { ComponentChildren } from "preact";

import { useIsBefore } from "../data/timer-hooks.js";
import type { AllocationRow } from "../data/rows.js";
import { megabytes, megahertz, shortId } from "../format.js";
import { paths } from "../paths.js";
import { Link } from "../router.js";
import { NodeLink } from "./node-link.js";
import { Status } from "./status.js";
import { type Column, Table } from "./table.js";
import { Ago } from "./time.js";

interface AllocationsProps {
  readonly rows: readonly AllocationRow[];
  /** The page that shows the table. A job's page has a node column, and a node's page has a job column. */
  readonly of: "job" | "node";
  readonly empty: ComponentChildren;
  readonly fill?: boolean;
}

/** A table of allocations, the newest first. */
export function Allocations({ rows, of, empty, fill = false }: AllocationsProps) {
  return (
    <Table
      label="Allocations"
      rows={rows}
      columns={of === "job" ? JOB_PAGE_COLUMNS : NODE_PAGE_COLUMNS}
      fill={fill}
      empty={empty}
      keyOf={(row) => row.ID}
      to={(row) => paths.allocation(row.ID)}
    />
  );
}

/** An allocation's client status, refined to "stopping", "crashing" or "unhealthy" if one of those applies. */
export function AllocationStatus({
  row,
}: {
  row: Pick<AllocationRow, "ClientStatus" | "DesiredStatus" | "crashingUntil" | "healthy">;
}) {
  const isCrashing = useIsBefore(row.crashingUntil);
  const isActive = row.ClientStatus === "running" || row.ClientStatus === "pending";
  if (isActive && row.DesiredStatus !== "run") return <Status value="draining" label="stopping" />;
  if (isActive && isCrashing) return <Status value="crashing" />;
  return <Status value={row.ClientStatus === "running" && row.healthy === false ? "unhealthy" : row.ClientStatus} />;
}

function Health({ row }: { row: AllocationRow }) {
  const canary = row.canary ? <span class="tag">canary</span> : null;
  if (row.healthy === null) return <>{canary}</>;
  return (
    <span class="row tight">
      {canary}
      <Status value={row.healthy ? "healthy" : "unhealthy"} />
    </span>
  );
}

const ID: Column<AllocationRow> = {
  title: "ID",
  width: "86px",
  render: (row) => (
    <Link to={paths.allocation(row.ID)} class="mono">
      {shortId(row.ID)}
    </Link>
  ),
};
const STATUS: Column<AllocationRow> = {
  title: "Status",
  width: "112px",
  render: (row) => <AllocationStatus row={row} />,
  order: (row) => row.ClientStatus,
};
const NAME: Column<AllocationRow> = {
  title: "Group",
  width: "minmax(90px, 1.4fr)",
  render: (row) => (
    <>
      <bdi>{row.TaskGroup}</bdi>
      {/\[\d+\]$/.exec(row.Name)?.[0]}
    </>
  ),
  order: (row) => row.Name,
};
const VERSION: Column<AllocationRow> = {
  title: "Version",
  width: "70px",
  align: "end",
  render: (row) => row.JobVersion,
  order: (row) => row.JobVersion,
  wideOnly: true,
};
const CHANGED: Column<AllocationRow> = {
  title: "Changed",
  width: "104px",
  align: "end",
  render: (row) => (
    <span class="muted">
      <Ago time={row.ModifyTime} />
    </span>
  ),
  order: (row) => row.ModifyTime,
  wideOnly: true,
};

const JOB_PAGE_COLUMNS: readonly Column<AllocationRow>[] = [
  ID,
  NAME,
  STATUS,
  { title: "Health", width: "minmax(150px, 1fr)", render: (row) => <Health row={row} />, wideOnly: true },
  {
    title: "Node",
    width: "minmax(90px, 1.4fr)",
    render: (row) => <NodeLink id={row.NodeID} name={row.NodeName} />,
    order: (row) => row.NodeName,
    wideOnly: true,
  },
  {
    title: "Restarts",
    width: "74px",
    align: "end",
    render: (row) => row.restarts,
    order: (row) => row.restarts,
    wideOnly: true,
  },
  VERSION,
  CHANGED,
];

const NODE_PAGE_COLUMNS: readonly Column<AllocationRow>[] = [
  ID,
  {
    title: "Job",
    width: "minmax(100px, 2fr)",
    render: (row) => <Link to={paths.job(row.JobID, row.Namespace)}>{row.JobID}</Link>,
    order: (row) => row.JobID,
  },
  { ...NAME, wideOnly: true },
  STATUS,
  {
    title: "CPU",
    width: "90px",
    align: "end",
    render: (row) => megahertz(row.cpu),
    order: (row) => row.cpu,
    wideOnly: true,
  },
  {
    title: "Memory",
    width: "90px",
    align: "end",
    render: (row) => megabytes(row.memoryMB),
    order: (row) => row.memoryMB,
    wideOnly: true,
  },
  CHANGED,
];
