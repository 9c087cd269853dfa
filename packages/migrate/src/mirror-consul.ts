// The mirror between two Consul catalogs. Each catalog lists the other's instances on one external node.
import { MIRROR_CATALOG_NODE } from "@steppe/structs";

import { type ClusterApi, mapConcurrently } from "./clusters.js";
import { AGENT_CHECK } from "./consul-objects.js";
import { hashRevision } from "./originals.js";

/** A node needs an address, but every mirrored instance has its own. This one is reserved for documentation. */
const NODE = { Node: MIRROR_CATALOG_NODE, Address: "192.0.2.1" };
/** The agents of each side register themselves under these names, and must not find those of the other side. */
const AGENT_SERVICE = /^(consul|nomad|nomad-client|.+-steppe)$/;

interface Service {
  readonly ID: string;
  readonly Service: string;
  readonly Kind?: string;
  readonly Address: string;
  readonly Port: number;
  readonly Tags: readonly string[] | null;
  readonly Meta: Readonly<Record<string, string>> | null;
  readonly Weights?: object;
}

interface Instance {
  readonly Node: { readonly Node: string; readonly Address: string };
  readonly Service: Service;
  readonly Checks: readonly { readonly CheckID: string; readonly Status: string }[];
}

const instancesOf = (api: ClusterApi, name: string): Promise<Instance[]> =>
  api.list(`/v1/health/service/${encodeURIComponent(name)}`);

/** One catalog's instances, read again only when its indexes have changed. */
class Catalog {
  #indexes = "";
  instances: Instance[] = [];

  constructor(readonly api: ClusterApi) {}

  async read(): Promise<void> {
    const { api } = this;
    const paths = ["/v1/catalog/services", "/v1/health/state/critical"];
    const responses = await Promise.all(paths.map((path) => api.read(path)));
    const indexes = responses.map(({ headers }) => headers["x-consul-index"]).join();
    if (indexes === this.#indexes) return;
    const names = Object.keys(api.parse<object>(responses[0]?.text ?? "", "/v1/catalog/services"));
    const wanted = names.filter((name) => !AGENT_SERVICE.test(name));
    this.instances = (await mapConcurrently(wanted, (name) => instancesOf(api, name))).flat();
    this.#indexes = indexes;
  }
}

export class CatalogMirror {
  readonly #catalogs: readonly [Catalog, Catalog];
  readonly #nomadServices: () => Promise<readonly { ID: string }[]>;
  /** The catalog lags behind the registrations, so an ID stays here until it has left both. */
  #nomadIds = new Set<string>();

  /** `nomadServices` reads this cluster's services of Nomad's provider. */
  constructor(old: ClusterApi, here: ClusterApi, nomadServices: () => Promise<readonly { ID: string }[]>) {
    this.#catalogs = [new Catalog(old), new Catalog(here)];
    this.#nomadServices = nomadServices;
  }

  /** One round in both directions. Resolves with the number of mirrored instances. */
  async sync(): Promise<number> {
    const [old, here] = this.#catalogs;
    await Promise.all([old.read(), here.read()]);
    // Only Steppe lists services of Nomad's provider in Consul's catalog. In the old one they would join others.
    const stillListed = here.instances.map(({ Service }) => Service.ID).filter((id) => this.#nomadIds.has(id));
    this.#nomadIds = new Set([...stillListed, ...(await this.#nomadServices()).map(({ ID }) => ID)]);
    const ofConsul = here.instances.filter(({ Service }) => !this.#nomadIds.has(Service.ID));
    // A catalog that refuses a write must not keep the other from being updated.
    const counts = [publish(old.instances, here), publish(ofConsul, old)] as const;
    await Promise.allSettled(counts);
    return (await counts[0]) + (await counts[1]);
  }
}

const isMirrored = ({ Node }: Instance): boolean => Node.Node === MIRROR_CATALOG_NODE;
const addressOf = ({ Node, Service }: Instance): string => Service.Address || Node.Address;
const endpointOf = (one: Instance): string => `${one.Service.Service} ${addressOf(one)} ${one.Service.Port}`;

/** External services are copied, not mirrored. As in DNS, an instance with a warning counts as healthy. */
const isHealthyOwn = ({ Service, Checks }: Instance): boolean =>
  !Service.Kind &&
  Checks.some(({ CheckID }) => CheckID === AGENT_CHECK) &&
  Checks.every(({ Status }) => Status !== "critical");

async function publish(instances: readonly Instance[], to: Catalog): Promise<number> {
  const present = new Set(to.instances.filter((one) => !isMirrored(one)).map(endpointOf));
  const wanted = new Map<string, { Service: Service; Check: object }>();
  for (const instance of instances.filter((one) => isHealthyOwn(one) && !present.has(endpointOf(one)))) {
    const { Service, Port, Tags, Meta, Weights } = instance.Service;
    const fields = { Service, Address: addressOf(instance), Port, Tags, Meta, ...(Weights && { Weights }) };
    // The ID covers the content, so a changed instance is registered anew and the old entry is removed.
    const Status = instance.Checks.some((check) => check.Status === "warning") ? "warning" : "passing";
    const ID = `mirror-${hashRevision([fields, Status])}`;
    // Some load balancers, such as Fabio, route only to instances that have a check.
    const Check = { CheckID: `service:${ID}`, Name: "Health in the other cluster", ServiceID: ID, Status };
    wanted.set(ID, { Service: { ID, ...fields }, Check });
  }
  const listed = new Set(to.instances.filter(isMirrored).map(({ Service }) => Service.ID));
  await mapConcurrently(
    [...wanted.values()].filter(({ Service }) => !listed.has(Service.ID)),
    (entry) => to.api.send("PUT", "/v1/catalog/register", { ...NODE, ...entry }),
  );
  await mapConcurrently(
    [...listed].filter((id) => !wanted.has(id)),
    (ServiceID) => to.api.send("PUT", "/v1/catalog/deregister", { Node: MIRROR_CATALOG_NODE, ServiceID }),
  );
  return wanted.size;
}

/** Whether `to` lists every healthy instance that `from` has of this service. */
export async function isServiceMirrored(from: ClusterApi, to: ClusterApi, name: string): Promise<boolean> {
  const listed = new Set((await instancesOf(to, name)).map(endpointOf));
  return (await instancesOf(from, name)).filter(isHealthyOwn).every((one) => listed.has(endpointOf(one)));
}

/**
 * The services that programs have registered with the old Consul's agents, and that have no instance of their own here.
 */
export async function servicesOfAgents(old: ClusterApi, here: ClusterApi): Promise<string[]> {
  const catalog = new Catalog(old);
  await catalog.read();
  // Nomad's tasks register again when their jobs are switched.
  const ofAgents = catalog.instances.filter(
    ({ Service, Checks }) => !Service.ID.startsWith("_nomad-") && Checks.some(({ CheckID }) => CheckID === AGENT_CHECK),
  );
  const names = [...new Set(ofAgents.map(({ Service }) => Service.Service))].sort();
  const isMissing = await mapConcurrently(names, async (name) => (await instancesOf(here, name)).every(isMirrored));
  return names.filter((_, at) => isMissing[at]);
}

/** Removes all mirrored instances from a catalog. */
export const clearCatalog = (api: ClusterApi): Promise<unknown> =>
  api.send("PUT", "/v1/catalog/deregister", { Node: MIRROR_CATALOG_NODE });
