import type { InstanceStatus, ServiceInstanceDetails } from "@steppe/structs";
import { withoutErrorPage } from "@steppe/structs/check-output";
import type { ComponentChildren } from "preact";
import { useMemo } from "preact/hooks";

import { addressOf } from "../data/consul-requests.js";
import { compareNames, matchesQuery, plural, shortId } from "../format.js";
import { paths } from "../paths.js";
import { Link, useQuery } from "../router.js";
import { Filters } from "./filters.js";
import { NodeLink } from "./node-link.js";
import { Select } from "./select.js";
import { Empty } from "./states.js";
import { Status } from "./status.js";
import { type Column, Table } from "./table.js";

/** The worst first. */
export const INSTANCE_STATUSES: readonly InstanceStatus[] = ["critical", "warning", "passing"];

/** A status with its reason below. Without checks, a service counts as passing although nothing has tested it. */
export function HealthWithReason({ status, reason }: { status: string; reason: string }) {
  return (
    <span class="with-reason" title={reason}>
      <Status value={status} />
      {reason !== "" && <small>{reason}</small>}
    </span>
  );
}

export function StatusChoice({ status, onChange }: { status: string; onChange: (status: string) => void }) {
  return <Select label="Health" blank="Any health" options={INSTANCE_STATUSES} value={status} onChange={onChange} />;
}

export function InstanceNode({ instance: { Owner, Node } }: { instance: ServiceInstanceDetails }) {
  return Owner === null ? <Link to={paths.catalogNode(Node)}>{Node}</Link> : <NodeLink id={Owner.NodeID} name={Node} />;
}

interface InstancesProps {
  readonly rows: readonly ServiceInstanceDetails[];
  /** The page that shows the table. The column that would repeat its title is left out. */
  readonly of: keyof typeof COLUMNS;
  readonly empty: ComponentChildren;
}

const rankOf = (row: ServiceInstanceDetails): number => INSTANCE_STATUSES.indexOf(row.Status);
const pathOf = (row: ServiceInstanceDetails): string => paths.instance(row.Name, row.Node, row.ID);

/** A table of service instances with filters, the worst first. */
export function Instances({ rows, of, empty }: InstancesProps) {
  const [text, setText] = useQuery("q");
  const [status, setStatus] = useQuery("health");
  const sorted = useMemo(
    () =>
      rows.toSorted((a, b) => rankOf(a) - rankOf(b) || compareNames(a.Name, b.Name) || compareNames(a.Node, b.Node)),
    [rows],
  );
  const shown = useMemo(
    () =>
      sorted.filter(
        (row) =>
          (status === "" || row.Status === status) &&
          matchesQuery(text, row.Name, row.ID, row.Node, addressOf(row), ...row.Tags),
      ),
    [sorted, text, status],
  );
  if (rows.length === 0) return <>{empty}</>;
  return (
    <>
      <Filters of="the instances" by="address, node, tag" text={text} onText={setText}>
        <StatusChoice status={status} onChange={setStatus} />
      </Filters>
      <Table
        label="Instances"
        rows={shown}
        columns={COLUMNS[of]}
        fill
        keyOf={(row) => `${row.Node}\0${row.ID}`}
        to={pathOf}
        empty={<Empty title="No instance matches">Remove a filter to see more.</Empty>}
      />
    </>
  );
}

function describeChecks({ Checks: checks }: ServiceInstanceDetails): string {
  const [worst] = checks;
  if (worst !== undefined && worst.Status !== "passing")
    return [worst.Name, withoutErrorPage(worst.Output)].filter(Boolean).join(": ");
  const own = checks.filter(({ OfNode }) => !OfNode);
  return own.length === 0 ? "no checks" : plural(own.length, "check");
}

type InstanceColumn = Column<ServiceInstanceDetails>;

const SERVICE: InstanceColumn = {
  title: "Service",
  width: "minmax(110px, 1.4fr)",
  render: (row) => (
    <Link to={paths.service(row.Name, row.Owner?.Namespace)} class="strong">
      {row.Name}
    </Link>
  ),
  order: (row) => row.Name,
};
const ADDRESS: InstanceColumn = {
  title: "Address",
  width: "minmax(150px, 1.2fr)",
  render: (row) => (
    <Link to={pathOf(row)} class="mono">
      {addressOf(row) || row.ID}
    </Link>
  ),
  order: addressOf,
};
const HEALTH: InstanceColumn = {
  title: "Health",
  width: "minmax(120px, 3fr)",
  render: (row) => <HealthWithReason status={row.Status} reason={describeChecks(row)} />,
  order: rankOf,
};
const NODE: InstanceColumn = {
  title: "Node",
  width: "minmax(90px, 1fr)",
  render: (row) => <InstanceNode instance={row} />,
  order: (row) => row.Node,
  wideOnly: true,
};
const JOB: InstanceColumn = {
  title: "Job",
  width: "minmax(90px, 1fr)",
  render: ({ Owner }) =>
    Owner === null ? (
      <span class="muted">–</span>
    ) : (
      <Link to={paths.job(Owner.JobID, Owner.Namespace)}>{Owner.JobID}</Link>
    ),
  order: (row) => row.Owner?.JobID ?? "",
  wideOnly: true,
};
const ALLOCATION: InstanceColumn = {
  title: "Allocation",
  width: "86px",
  render: ({ Owner }) =>
    Owner === null ? (
      <span class="muted">–</span>
    ) : (
      <Link to={paths.allocation(Owner.AllocID)} class="mono">
        {shortId(Owner.AllocID)}
      </Link>
    ),
  wideOnly: true,
};
const WIDE_ADDRESS: InstanceColumn = { ...ADDRESS, wideOnly: true };

const COLUMNS = {
  service: [ADDRESS, HEALTH, NODE, JOB, ALLOCATION],
  job: [SERVICE, HEALTH, WIDE_ADDRESS, NODE, ALLOCATION],
  node: [SERVICE, HEALTH, WIDE_ADDRESS, JOB, ALLOCATION],
} as const;
