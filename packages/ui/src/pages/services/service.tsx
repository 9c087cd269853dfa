import type { ServiceInstanceDetails, VisibleRows } from "@steppe/structs";

import { Instances } from "../../components/instances.js";
import { Page } from "../../components/page.js";
import { NoneVisible } from "../../components/states.js";
import { TagList } from "../../components/tags.js";
import { WhenLoaded } from "../../components/when-loaded.js";
import { consulSpecs } from "../../data/consul-requests.js";
import { useLive } from "../../data/live.js";
import { number } from "../../format.js";
import { paths, splitName } from "../../paths.js";
import { Link } from "../../router.js";

type InstanceList = VisibleRows<ServiceInstanceDetails>;

const CRUMBS = [["Services", paths.services]] as const;
const TAGS_MAX = 64;

/** The instances of a service. An address without a namespace, like those of Consul, shows all namespaces. */
export function Service({ name: segment }: { name: string }) {
  const { name, namespace } = segment.includes("@") ? splitName(segment) : { name: segment, namespace: "*" };
  const instances = useLive<InstanceList>(consulSpecs.instances({ service: name, namespace }));
  const rows = instances.value?.Rows ?? [];
  const tags = [...new Set(rows.flatMap(({ Tags }) => Tags))].slice(0, TAGS_MAX);
  return (
    <Page
      title={name}
      crumbs={CRUMBS}
      aside={
        <>
          <PassingCount rows={rows} />
          {namespace !== "*" && namespace !== "default" && <span class="tag">{namespace}</span>}
        </>
      }
      fill
    >
      {tags.length > 0 && <TagList tags={tags} />}
      <WhenLoaded live={instances}>
        {({ Rows, SeesAll }) => (
          <Instances
            rows={Rows}
            of="service"
            empty={<NoneVisible title="This service has no instances now" seesAll={SeesAll} />}
          />
        )}
      </WhenLoaded>
    </Page>
  );
}

function PassingCount({ rows }: { rows: readonly ServiceInstanceDetails[] }) {
  if (rows.length === 0) return null;
  return (
    <span class="count">
      {number(rows.filter(({ Status }) => Status === "passing").length)} of {number(rows.length)} passing
    </span>
  );
}

/** The instances on a node of the catalog, which need not be a node that runs jobs. */
export function CatalogNode({ name }: { name: string }) {
  const instances = useLive<InstanceList>(consulSpecs.instances({ node: name }));
  return (
    <Page
      title={`Services on ${name}`}
      crumbs={CRUMBS}
      aside={<PassingCount rows={instances.value?.Rows ?? []} />}
      actions={
        <Link to={paths.sessions(name)} class="button">
          View sessions
        </Link>
      }
      fill
    >
      <WhenLoaded live={instances}>
        {({ Rows, SeesAll }) => (
          <Instances
            rows={Rows}
            of="node"
            empty={<NoneVisible title="This node has no services" seesAll={SeesAll} />}
          />
        )}
      </WhenLoaded>
    </Page>
  );
}
