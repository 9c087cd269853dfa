import { useMemo } from "preact/hooks";

import { Filters } from "../../components/filters.js";
import { Page } from "../../components/page.js";
import { Empty, NoneYet, WhenLoaded } from "../../components/states.js";
import { Status } from "../../components/status.js";
import { type Column, Table } from "../../components/table.js";
import { useLiveList } from "../../data/live.js";
import type { NodeRow } from "../../data/rows.js";
import { matchesQuery, megabytes, megahertz, number } from "../../format.js";
import { Link, paths, setQuery, useRoute } from "../../router.js";
import { nodesSpec } from "../../data/node-requests.js";

export function Nodes() {
  const nodes = useLiveList<NodeRow>(nodesSpec);
  return (
    <Page title="Nodes" fill aside={nodes.value && <span class="count">{number(nodes.value.length)}</span>}>
      <WhenLoaded live={nodes}>{(rows) => (rows.length === 0 ? <NoNodes /> : <NodeList rows={rows} />)}</WhenLoaded>
    </Page>
  );
}

export function NoNodes() {
  return (
    <NoneYet title="No node has joined yet">
      <p>Nodes are the machines that run jobs. Start an agent with the client enabled and a server's address:</p>
      <pre>
        <code>{'client {\n  enabled = true\n  servers = ["10.0.0.1:4646"]\n}'}</code>
      </pre>
    </NoneYet>
  );
}

function NodeList({ rows }: { rows: readonly NodeRow[] }) {
  const text = useRoute().query.get("q") ?? "";
  const shown = useMemo(
    () =>
      rows.filter((row) =>
        matchesQuery(text, row.Name, row.ID, row.Datacenter, row.NodeClass, row.NodePool, statusOf(row)),
      ),
    [rows, text],
  );
  return (
    <>
      <Filters of="the nodes" by="name, datacenter, class, status" text={text} onText={(next) => setQuery("q", next)} />
      <Table
        label="Nodes"
        rows={shown}
        columns={COLUMNS}
        fill
        keyOf={(row) => row.ID}
        to={(row) => paths.node(row.ID)}
        empty={<Empty title="No node matches">Remove a filter to see more.</Empty>}
      />
    </>
  );
}

/** A node's status in one word. It names the reason if the node accepts no allocations. */
export const statusOf = (row: Pick<NodeRow, "Status" | "Drain" | "SchedulingEligibility" | "LastDrain">): string => {
  if (row.Status !== "ready") return row.Status;
  if (row.Drain) return "draining";
  if (row.SchedulingEligibility === "eligible") return "ready";
  return row.LastDrain?.Status === "complete" ? "drained" : "ineligible";
};

const COLUMNS: readonly Column<NodeRow>[] = [
  {
    title: "Name",
    width: "minmax(120px, 2fr)",
    render: (row) => (
      <Link to={paths.node(row.ID)} class="strong">
        {row.Name}
      </Link>
    ),
    order: (row) => row.Name,
  },
  { title: "Status", width: "112px", render: (row) => <Status value={statusOf(row)} />, order: statusOf },
  {
    title: "Datacenter",
    width: "minmax(90px, 1fr)",
    render: (row) => row.Datacenter,
    order: (row) => row.Datacenter,
  },
  {
    title: "Class",
    width: "minmax(80px, 1fr)",
    render: (row) => row.NodeClass || <span class="muted">–</span>,
    order: (row) => row.NodeClass,
    wideOnly: true,
  },
  {
    title: "Pool",
    width: "minmax(80px, 1fr)",
    render: (row) => row.NodePool,
    order: (row) => row.NodePool,
    wideOnly: true,
  },
  {
    title: "CPU",
    width: "90px",
    align: "end",
    render: (row) => megahertz(row.NodeResources?.Cpu.CpuShares ?? 0),
    order: (row) => row.NodeResources?.Cpu.CpuShares ?? 0,
    wideOnly: true,
  },
  {
    title: "Memory",
    width: "90px",
    align: "end",
    render: (row) => megabytes(row.NodeResources?.Memory.MemoryMB ?? 0),
    order: (row) => row.NodeResources?.Memory.MemoryMB ?? 0,
    wideOnly: true,
  },
  {
    title: "Address",
    width: "minmax(100px, 1fr)",
    render: (row) => <code class="muted">{row.Address}</code>,
    wideOnly: true,
  },
];
