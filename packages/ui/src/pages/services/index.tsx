import type { ServiceOverview, VisibleRows } from "@steppe/structs";
import { useMemo } from "preact/hooks";

import { Filters } from "../../components/filters.js";
import { HealthWithReason, StatusChoice } from "../../components/instances.js";
import { Page } from "../../components/page.js";
import { Empty, NoneVisible } from "../../components/states.js";
import { StatusBar } from "../../components/status.js";
import { type Column, Table } from "../../components/table.js";
import { TagLine } from "../../components/tags.js";
import { WhenLoaded } from "../../components/when-loaded.js";
import { consulSpecs } from "../../data/consul-requests.js";
import { useLive } from "../../data/live.js";
import { session } from "../../data/session.js";
import { useStore } from "../../data/store.js";
import { compareNames, matchesQuery, number, plural } from "../../format.js";
import { paths } from "../../paths.js";
import { Link, useQuery } from "../../router.js";

/** The services of jobs, with either provider, and those that others have registered in the catalog. */
export function Services() {
  const { namespace } = useStore(session);
  const services = useLive<VisibleRows<ServiceOverview>>(consulSpecs.services(namespace));
  return (
    <Page
      title="Services"
      fill
      aside={services.value && <span class="count">{number(services.value.Rows.length)}</span>}
    >
      <WhenLoaded live={services}>
        {({ Rows, SeesAll }) => (Rows.length === 0 ? <NoServices seesAll={SeesAll} /> : <ServiceList rows={Rows} />)}
      </WhenLoaded>
    </Page>
  );
}

function NoServices({ seesAll }: { seesAll: boolean }) {
  return (
    <NoneVisible title="There are no services" seesAll={seesAll}>
      <p>Add a service block to a job's group. Its running allocations then appear here with their addresses:</p>
      <pre>
        <code>{'service {\n  name = "web"\n  port = "http"\n}'}</code>
      </pre>
    </NoneVisible>
  );
}

const totalOf = ({ Counts }: ServiceOverview): number => Counts.passing + Counts.warning + Counts.critical;

/** A service is critical if no instance can serve, and degraded if only some can. */
function healthOf(row: ServiceOverview): string {
  if (row.Counts.critical > 0) return row.Counts.critical === totalOf(row) ? "critical" : "degraded";
  return row.Counts.warning > 0 ? "warning" : "passing";
}

const WORST_FIRST = ["critical", "degraded", "warning", "passing"];
const rankOf = (row: ServiceOverview): number => WORST_FIRST.indexOf(healthOf(row));
const pathOf = (row: ServiceOverview): string => paths.service(row.Name, row.Namespace || "default");

function ServiceList({ rows }: { rows: readonly ServiceOverview[] }) {
  const [text, setText] = useQuery("q");
  const [status, setStatus] = useQuery("health");
  const sorted = useMemo(() => rows.toSorted((a, b) => rankOf(a) - rankOf(b) || compareNames(a.Name, b.Name)), [rows]);
  const shown = useMemo(
    () =>
      sorted.filter(
        (row) =>
          (status === "" || row.Counts[status as keyof ServiceOverview["Counts"]] > 0) &&
          matchesQuery(text, row.Name, row.Namespace, ...row.Sources, ...row.Tags),
      ),
    [sorted, text, status],
  );
  const hasNamespaces = rows.some(({ Namespace }) => Namespace !== "" && Namespace !== "default");
  return (
    <>
      <Filters of="the services" by="name, tag, source" text={text} onText={setText}>
        <StatusChoice status={status} onChange={setStatus} />
        <span class="muted" role="status">
          {text === "" && status === "" ? "" : `${plural(shown.length, "service")} shown`}
        </span>
      </Filters>
      <Table
        label="Services"
        rows={shown}
        columns={hasNamespaces ? COLUMNS : SINGLE_NAMESPACE_COLUMNS}
        fill
        keyOf={(row) => `${row.Namespace}\0${row.Name}`}
        to={pathOf}
        empty={<Empty title="No service matches">Remove a filter to see more.</Empty>}
      />
    </>
  );
}

const NAMESPACE: Column<ServiceOverview> = {
  title: "Namespace",
  width: "minmax(84px, 0.8fr)",
  render: (row) => row.Namespace || <span class="muted">–</span>,
  order: (row) => row.Namespace,
  wideOnly: true,
};

const COLUMNS: readonly Column<ServiceOverview>[] = [
  {
    title: "Name",
    width: "minmax(100px, 1.5fr)",
    render: (row) => (
      <Link to={pathOf(row)} class="strong" title={row.Name}>
        {row.Name}
      </Link>
    ),
    order: (row) => row.Name,
  },
  {
    title: "Health",
    width: "minmax(100px, 3fr)",
    render: (row) => (
      <HealthWithReason status={healthOf(row)} reason={row.Reason || (row.HasChecks ? "" : "no checks")} />
    ),
    order: rankOf,
  },
  {
    title: "Passing",
    width: "minmax(84px, 1fr)",
    render: (row) => (
      <span class="running">
        <span class="figures">
          {number(row.Counts.passing)}/{number(totalOf(row))}
        </span>
        <StatusBar
          counts={{ Passing: row.Counts.passing, Warning: row.Counts.warning, Critical: row.Counts.critical }}
        />
      </span>
    ),
    order: totalOf,
  },
  NAMESPACE,
  {
    title: "Source",
    width: "minmax(70px, 0.8fr)",
    render: (row) => <span class="muted">{row.Sources.join(", ")}</span>,
    order: (row) => row.Sources.join(),
    wideOnly: true,
  },
  { title: "Tags", width: "minmax(100px, 230px)", render: (row) => <TagLine tags={row.Tags} />, wideOnly: true },
];

const SINGLE_NAMESPACE_COLUMNS = COLUMNS.filter((column) => column !== NAMESPACE);
