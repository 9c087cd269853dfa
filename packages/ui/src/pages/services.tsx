import type { ServiceRegistration } from "@steppe/structs";
import { useMemo } from "preact/hooks";

import { Filters } from "../components/filters.js";
import { Page } from "../components/page.js";
import { Empty, NoneYet, WhenLoaded } from "../components/states.js";
import { type Column, Table } from "../components/table.js";
import { useLive } from "../data/live.js";
import { session } from "../data/session.js";
import { useStore } from "../data/store.js";
import { matchesQuery, shortId } from "../format.js";
import { Link, paths, splitName, useQuery } from "../router.js";

interface NamespaceServices {
  readonly Namespace: string;
  readonly Services: readonly { readonly ServiceName: string; readonly Tags: readonly string[] | null }[];
}

interface ServiceRow {
  readonly name: string;
  readonly namespace: string;
  readonly tags: readonly string[];
}

/** The list of registered services. */
export function Services() {
  const { namespace } = useStore(session);
  const [text, setText] = useQuery("q");
  const services = useLive<NamespaceServices[]>({
    path: `/v1/services?namespace=${encodeURIComponent(namespace)}`,
    topics: ["Service"],
  });
  const rows = useMemo(() => (services.value ?? []).flatMap(flat), [services.value]);
  const shown = rows.filter((row) => matchesQuery(text, row.name, row.namespace, row.tags.join(" ")));
  return (
    <Page title="Services" fill>
      <WhenLoaded live={services}>
        {() =>
          rows.length === 0 ? (
            <NoServices />
          ) : (
            <>
              <Filters of="the services" by="name or tag" text={text} onText={setText} />
              <Table
                label="Services"
                rows={shown}
                columns={COLUMNS}
                fill
                keyOf={(row) => `${row.namespace} ${row.name}`}
                to={(row) => paths.service(row.name, row.namespace)}
                empty={<Empty title="No service matches" />}
              />
            </>
          )
        }
      </WhenLoaded>
    </Page>
  );
}

const flat = ({ Namespace: namespace, Services: services }: NamespaceServices): ServiceRow[] =>
  services.map(({ ServiceName: name, Tags: tags }) => ({ name, namespace, tags: tags ?? [] }));

function NoServices() {
  return (
    <NoneYet title="There are no services">
      <p>Add a service block to a job's group. Its running allocations then appear here with their addresses:</p>
      <pre>
        <code>{'service {\n  name     = "web"\n  port     = "http"\n  provider = "nomad"\n}'}</code>
      </pre>
    </NoneYet>
  );
}

const COLUMNS: readonly Column<ServiceRow>[] = [
  {
    title: "Name",
    width: "minmax(140px, 2fr)",
    render: (row) => (
      <Link to={paths.service(row.name, row.namespace)} class="strong">
        {row.name}
      </Link>
    ),
    order: (row) => row.name,
  },
  { title: "Namespace", width: "minmax(90px, 1fr)", render: (row) => row.namespace, order: (row) => row.namespace },
  { title: "Tags", width: "minmax(100px, 2fr)", render: (row) => <Tags tags={row.tags} />, wideOnly: true },
];

function Tags({ tags }: { tags: readonly string[] }) {
  return (
    <span class="row tight">
      {tags.map((tag) => (
        <span key={tag} class="tag">
          {tag}
        </span>
      ))}
    </span>
  );
}

/** The page of a service, with the addresses of its instances. */
export function Service({ name: segment }: { name: string }) {
  const { name, namespace } = splitName(segment);
  const instances = useLive<ServiceRegistration[]>({
    path: `/v1/service/${encodeURIComponent(name)}?namespace=${encodeURIComponent(namespace)}`,
    topics: ["Service"],
    about: name,
  });
  return (
    <Page title={name} crumbs={[["Services", "/services"]]} aside={<span class="tag">{namespace}</span>} fill>
      <WhenLoaded live={instances}>
        {(rows) => (
          <Table
            label="Instances"
            rows={rows}
            columns={INSTANCE_COLUMNS}
            fill
            keyOf={(row) => row.ID}
            empty={<Empty title="This service has no instances now" />}
          />
        )}
      </WhenLoaded>
    </Page>
  );
}

const INSTANCE_COLUMNS: readonly Column<ServiceRegistration>[] = [
  {
    title: "Address",
    width: "minmax(150px, 1.4fr)",
    render: (row) => (
      <code>
        {row.Address}
        {row.Port ? `:${row.Port}` : ""}
      </code>
    ),
    order: (row) => row.Address,
  },
  {
    title: "Job",
    width: "minmax(90px, 1.2fr)",
    render: (row) => <Link to={paths.job(row.JobID, row.Namespace)}>{row.JobID}</Link>,
    order: (row) => row.JobID,
  },
  {
    title: "Allocation",
    width: "86px",
    render: (row) => (
      <Link to={paths.allocation(row.AllocID)} class="mono">
        {shortId(row.AllocID)}
      </Link>
    ),
  },
  { title: "Tags", width: "minmax(90px, 1.2fr)", render: (row) => <Tags tags={row.Tags ?? []} />, wideOnly: true },
  {
    title: "Node",
    width: "100px",
    render: (row) => (
      <Link to={paths.node(row.NodeID)} class="mono">
        {shortId(row.NodeID)}
      </Link>
    ),
    wideOnly: true,
  },
];
