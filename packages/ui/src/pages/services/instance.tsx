import type { InstanceCheck, ServiceInstanceDetails, VisibleRows } from "@steppe/structs";

import { useCheckResults } from "../../components/checks.js";
import { InstanceNode } from "../../components/instances.js";
import { Card, Facts, Page } from "../../components/page.js";
import { NoneVisible } from "../../components/states.js";
import { Status } from "../../components/status.js";
import { TagList } from "../../components/tags.js";
import { WhenLoaded } from "../../components/when-loaded.js";
import { addressOf, consulSpecs } from "../../data/consul-requests.js";
import { useLive } from "../../data/live.js";
import { ON_CONSUL_PORT } from "../../data/session.js";
import { shortId, withLocalTimes } from "../../format.js";
import { paths } from "../../paths.js";
import { Link, useRoute } from "../../router.js";

/** One instance of a service, with the output of its checks and of its node's. */
export function Instance({ name }: { name: string }) {
  const { query } = useRoute();
  const [node, id] = [query.get("node") ?? "", query.get("id") ?? ""];
  const found = useLive<VisibleRows<ServiceInstanceDetails>>(consulSpecs.instances({ service: name, node, id }));
  const instance = found.value?.Rows[0];
  return (
    <Page
      title={`${name} on ${node}`}
      crumbs={[
        ["Services", paths.services],
        [name, paths.service(name, instance?.Owner?.Namespace)],
      ]}
      aside={instance && <Status value={instance.Status} />}
    >
      <WhenLoaded live={found}>
        {({ SeesAll }) =>
          instance === undefined ? (
            <NoneVisible title="This instance is not registered now" seesAll={SeesAll} />
          ) : (
            <div class="stack">
              <InstanceChecks instance={instance} />
              <About instance={instance} />
            </div>
          )
        }
      </WhenLoaded>
    </Page>
  );
}

function InstanceChecks({ instance: { Checks: checks, Owner: owner } }: { instance: ServiceInstanceDetails }) {
  // The servers do not store the output of a job's passing checks, but the allocation's node has it.
  const latest = useCheckResults(ON_CONSUL_PORT ? undefined : owner?.AllocID);
  const outputOf = ({ ID, Output, Status: status }: InstanceCheck): string =>
    Output || (status === "passing" && latest?.[ID]?.Status === "success" ? latest[ID].Output : "");
  return (
    <Card title="Health checks">
      {checks.length === 0 && <p class="inside muted">It has no checks, so it counts as passing.</p>}
      <ul class="checks">
        {checks.map((check) => (
          <li key={check.ID}>
            <Status value={check.Status} />
            <span>
              <b>{check.Name || check.ID}</b> {check.Notes !== "" && <span class="muted">{check.Notes}</span>}
              <span class="message">{withLocalTimes(outputOf(check))}</span>
            </span>
            <span class="muted">{check.OfNode ? "node" : check.Type}</span>
          </li>
        ))}
      </ul>
    </Card>
  );
}

function About({ instance }: { instance: ServiceInstanceDetails }) {
  const { Owner: owner, Tags: tags } = instance;
  const ofJob =
    owner === null
      ? ([["ID", instance.ID]] as const)
      : ([
          ["Job", <Link to={paths.job(owner.JobID, owner.Namespace)}>{owner.JobID}</Link>],
          [
            "Allocation",
            <Link to={paths.allocation(owner.AllocID)} class="mono">
              {shortId(owner.AllocID)}
            </Link>,
          ],
          ["Provider", owner.Provider],
        ] as const);
  return (
    <Card title="About">
      <div class="inside stack">
        <Facts
          facts={[
            ["Address", <code>{addressOf(instance)}</code>],
            ["Node", <InstanceNode instance={instance} />],
            ...ofJob,
            ...Object.entries(instance.Meta).map(([key, value]) => [`meta.${key}`, value] as const),
          ]}
        />
        {tags.length > 0 && <TagList tags={tags} />}
      </div>
    </Card>
  );
}
