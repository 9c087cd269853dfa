import { shownNodeStatus } from "@steppe/structs/status";
import { useMemo } from "preact/hooks";

import { AgentCell } from "../../components/agent-cell.js";
import { Filters } from "../../components/filters.js";
import { MixedBuilds, useMembers } from "../../components/mixed-builds.js";
import { Page } from "../../components/page.js";
import { Empty, NoneYet } from "../../components/states.js";
import { WhenLoaded } from "../../components/when-loaded.js";
import { Status } from "../../components/status.js";
import { type Column, Table } from "../../components/table.js";
import { useLiveList } from "../../data/live.js";
import { type Load, noLoad, useNodeLoads } from "../../data/node-loads.js";
import { useNodeUsage } from "../../data/node-usage.js";
import type { NodeRow } from "../../data/rows.js";
import { compareNames, matchesQuery, megabytes, megahertz, number } from "../../format.js";
import { paths } from "../../paths.js";
import { Link, setQuery, useRoute } from "../../router.js";
import { nodesSpec } from "../../data/node-requests.js";

export function Nodes() {
  const nodes = useLiveList<NodeRow>(nodesSpec);
  const members = useMembers();
  return (
    <Page title="Nodes" fill aside={nodes.value && <span class="count">{number(nodes.value.length)}</span>}>
      <MixedBuilds members={members.value} />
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

/** A node with its load, if that is known. */
type LoadedNode = NodeRow & { readonly load: Load | undefined };

function NodeList({ rows }: { rows: readonly NodeRow[] }) {
  const text = useRoute().query.get("q") ?? "";
  const loads = useNodeLoads();
  const sorted = useMemo(() => rows.toSorted((a, b) => compareNames(a.Name, b.Name)), [rows]);
  const shown = useMemo(
    () =>
      sorted
        .filter((row) =>
          matchesQuery(
            text,
            row.Name,
            row.ID,
            row.Datacenter,
            row.NodeClass,
            row.NodePool,
            row.Build ?? "",
            statusOf(row),
          ),
        )
        .map((row): LoadedNode => ({ ...row, load: loads && (loads.get(row.ID) ?? noLoad()) })),
    [sorted, loads, text],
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
export const statusOf = (
  row: Pick<NodeRow, "Status" | "SilentSince" | "Drain" | "SchedulingEligibility" | "LastDrain">,
): string => {
  if (shownNodeStatus(row) !== "ready") return shownNodeStatus(row);
  if (row.Drain) return "draining";
  if (row.SchedulingEligibility === "eligible") return "ready";
  return row.LastDrain?.Status === "complete" ? "drained" : "ineligible";
};

/** The column of a resource: the share that allocations have reserved, and the node's total. */
function loadColumn(
  title: string,
  width: string,
  used: (load: Load) => number,
  total: (row: NodeRow) => number,
  format: (value: number) => string,
): Column<LoadedNode> {
  const percent = (row: LoadedNode): number =>
    row.load === undefined ? 0 : Math.round((100 * used(row.load)) / (total(row) || 1));
  return {
    title: `${title} reserved`,
    width,
    align: "end",
    render: (row) => (
      <span class="two-lines">
        {row.load !== undefined && `${percent(row)}% `}
        <span class="muted">
          {row.load !== undefined && "of "}
          {format(total(row))}
        </span>
      </span>
    ),
    order: percent,
    wideOnly: true,
  };
}

/** What the machine uses, including processes that are no tasks. */
function Used({ node: { ID, Status, NodeResources } }: { node: NodeRow }) {
  const usage = useNodeUsage(Status === "ready" ? ID : undefined);
  if (usage === undefined || !NodeResources) return <span class="muted">–</span>;
  const percent = (used: number | null, total: number): string =>
    `${Math.min(100, Math.round((100 * (used ?? 0)) / (total || 1)))}%`;
  return (
    <span class="two-lines">
      <span>
        <span class="muted">CPU</span> {percent(usage.cpuMHz, NodeResources.Cpu.CpuShares)}
      </span>{" "}
      <span>
        <span class="muted">memory</span> {percent(usage.memoryBytes, NodeResources.Memory.MemoryMB * 1024 * 1024)}
      </span>
    </span>
  );
}

const COLUMNS: readonly Column<LoadedNode>[] = [
  {
    title: "Name",
    width: "minmax(100px, 2fr)",
    render: (row) => (
      <Link to={paths.node(row.ID)} class="strong">
        {row.Name}
      </Link>
    ),
    order: (row) => row.Name,
  },
  { title: "Status", width: "108px", render: (row) => <Status value={statusOf(row)} />, order: statusOf },
  {
    title: "Datacenter",
    width: "minmax(76px, 1fr)",
    render: (row) => row.Datacenter,
    order: (row) => row.Datacenter,
    wideOnly: true,
  },
  {
    title: "Class",
    width: "minmax(56px, 1fr)",
    render: (row) => row.NodeClass || <span class="muted">–</span>,
    order: (row) => row.NodeClass,
    wideOnly: true,
  },
  {
    title: "Pool",
    width: "minmax(56px, 1fr)",
    render: (row) => row.NodePool,
    order: (row) => row.NodePool,
    wideOnly: true,
  },
  {
    title: "Address, build",
    width: "minmax(100px, 1fr)",
    render: (row) => <AgentCell address={row.Address} build={row.Build} />,
    wideOnly: true,
  },
  {
    title: "Allocations",
    width: "80px",
    align: "end",
    render: (row) => (row.load === undefined ? <span class="muted">–</span> : number(row.load.count)),
    order: (row) => row.load?.count ?? 0,
  },
  loadColumn(
    "CPU",
    "96px",
    ({ cpu }) => cpu,
    (row) => row.NodeResources?.Cpu.CpuShares ?? 0,
    megahertz,
  ),
  loadColumn(
    "Memory",
    "116px",
    ({ memoryMB }) => memoryMB,
    (row) => row.NodeResources?.Memory.MemoryMB ?? 0,
    megabytes,
  ),
  { title: "Used", width: "84px", align: "end", render: (row) => <Used node={row} />, wideOnly: true },
];
