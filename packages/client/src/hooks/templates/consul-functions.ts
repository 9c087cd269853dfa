import { CONSUL_PREFIX } from "@steppe/api";
import { Mapping, type TemplateFunction, textOf, textOfBytes } from "@steppe/template";

import { encoded } from "../../servers/variables.js";
import type { ClusterData, Dependency } from "./template-data.js";

/** Where to look: `NAME?QUERY@DATACENTER~NEAR|FILTER`. Keys have the first three, and may have the other signs in their names. */
interface Place {
  readonly name: string;
  /** Of the request. */
  readonly parameters: readonly string[];
  readonly filter: string;
}

const KEY = /^\/?([^?@]*)(?:\?([^@]*))?(?:@([\w.-]+))?$/;
const CATALOG = /^([^?@~|]*)(?:\?([^@~|]*))?(?:@([\w.-]+))?(?:~([\w.-]+))?(?:\|([\w,]+))?$/;
/** What Consul Enterprise divides; there is one of each here. */
const DIVISION = /^(?:(?:ns|partition)=default)?$/;

/** What the API says of a key. */
interface KeyAnswer {
  readonly Key: string;
  readonly CreateIndex: number;
  readonly ModifyIndex: number;
  readonly LockIndex: number;
  readonly Flags: number;
  readonly Session?: string;
  /** In base64; null for an empty one. */
  readonly Value: string | null;
}
interface NodeAnswer {
  readonly ID: string;
  readonly Node: string;
  readonly Address: string;
  readonly Datacenter: string;
  readonly TaggedAddresses: unknown;
  readonly Meta: unknown;
}
interface NodeServiceAnswer {
  readonly ID: string;
  readonly Service: string;
  readonly Tags: readonly string[] | null;
  readonly Meta: unknown;
  readonly Address: string;
  readonly Port: number;
  readonly TaggedAddresses: unknown;
  readonly Weights: unknown;
  readonly EnableTagOverride: boolean;
}
interface InstanceAnswer {
  readonly Node: NodeAnswer;
  readonly Service: NodeServiceAnswer;
  readonly Checks: readonly { readonly CheckID: string; readonly Status: string }[];
}

interface Options extends ClusterData {
  /** The node that the task runs on. */
  readonly nodeName: string;
}

/** Functions that read the servers' Consul-compatible API (consul-template's documentation, "API Functions"). */
export function consulFunctions(options: Options): Record<string, TemplateFunction> {
  return { ...keyFunctions(options), ...catalogFunctions(options) };
}

function keyFunctions({ nodeName, read, require }: Options): Record<string, TemplateFunction> {
  const at = (path: unknown): Dependency => {
    const place = placeOf(path, KEY, nodeName);
    return dependency(`kv/${encoded(place.name)}`, place.parameters, `kv.block(${textOf(path)})`);
  };
  const find = (wanted: Dependency): Pair | undefined => {
    const [found] = (read(wanted) as KeyAnswer[] | null | undefined) ?? [];
    return found && pairOf(found, "");
  };
  /** The keys in a folder, or with `deep` in all below it too. `needed`: a template without any is not written. */
  const below = (path: unknown, { deep, needed }: { readonly deep: boolean; readonly needed: boolean }): Pair[] => {
    const { name, parameters } = placeOf(path, KEY, nodeName);
    const folder = name === "" || name.endsWith("/") ? name : `${name}/`;
    const wanted = dependency(`kv/${encoded(folder)}`, ["recurse=", ...parameters], `kv.list(${textOf(path)})`);
    const pairs = ((read(wanted) as KeyAnswer[] | null | undefined) ?? [])
      .map((row) => pairOf(row, folder))
      // A key that ends in a slash is a folder that somebody made to see it in Consul's interface.
      .filter(({ Key }) => Key !== "" && !Key.endsWith("/") && (deep || !Key.includes("/")));
    if (needed && pairs.length === 0) require(wanted);
    return pairs;
  };
  return {
    key: (path) => {
      const wanted = at(path);
      const found = find(wanted);
      if (found === undefined) require(wanted);
      return found?.Value ?? "";
    },
    keyExists: (path) => find(at(path)) !== undefined,
    // An empty value is none to consul-template.
    keyOrDefault: (path, fallback) => find(at(path))?.Value || fallback,
    ls: (path) => below(path, { deep: false, needed: false }),
    safeLs: (path) => below(path, { deep: false, needed: true }),
    tree: (path) => below(path, { deep: true, needed: false }),
    safeTree: (path) => below(path, { deep: true, needed: true }),
  };
}

function catalogFunctions({ nodeName, read }: Options): Record<string, TemplateFunction> {
  const rows = <T>(path: string, parameters: readonly string[], label: string): readonly T[] =>
    (read(dependency(path, parameters, label)) as T[] | null | undefined) ?? [];
  return {
    /** `service "TAG.NAME"`, with what must be true of its health after a bar or as a second argument. */
    service: (...args) => {
      const text = args.map(textOf).join("|");
      const { name: full, parameters, filter } = placeOf(text, CATALOG, nodeName);
      const statuses = statusesIn(filter);
      const dot = full.lastIndexOf(".");
      if (full.length === dot + 1) throw new Error("service needs the name of one");
      const tag = dot < 0 ? [] : [`tag=${encodeURIComponent(full.slice(0, dot))}`];
      const healthy = statuses === undefined ? ["passing=true"] : [];
      const path = `health/service/${encodeURIComponent(full.slice(dot + 1))}`;
      return rows<InstanceAnswer>(path, [...healthy, ...tag, ...parameters], `health.service(${text})`)
        .map(instanceOf)
        .filter(({ Status }) => statuses === undefined || statuses.includes("any") || statuses.includes(Status));
    },
    services: (place = "") => {
      const { parameters } = placeOf(place, CATALOG, nodeName);
      const wanted = dependency("catalog/services", parameters, `catalog.services(${textOf(place)})`);
      const found = (read(wanted) as Record<string, string[]> | null | undefined) ?? {};
      const names = Object.keys(found).sort();
      return names.map((Name) => ({ Name, Tags: sorted(found[Name]) }));
    },
    /** The task's own node, or another one; nothing where there is none. */
    node: (place = "") => {
      const { name, parameters } = placeOf(place, CATALOG, nodeName);
      const path = `catalog/node-services/${encodeURIComponent(name || nodeName)}`;
      const wanted = dependency(path, parameters, `catalog.node(${textOf(place)})`);
      const found = read(wanted) as { Node: NodeAnswer; Services: NodeServiceAnswer[] } | null | undefined;
      return found ? { Node: nodeOf(found.Node), Services: found.Services.map(nodeServiceOf) } : null;
    },
    nodes: (place = "") => {
      const { parameters } = placeOf(place, CATALOG, nodeName);
      return rows<NodeAnswer>("catalog/nodes", parameters, `catalog.nodes(${textOf(place)})`).map(nodeOf);
    },
    datacenters: () => rows<string>("catalog/datacenters", [], "catalog.datacenters"),
  };
}

/** @throws what is wrong with it */
function placeOf(place: unknown, shape: RegExp, nodeName: string): Place {
  const text = textOf(place);
  const match = shape.exec(text);
  if (match === null) throw new Error(`${JSON.stringify(text)} is no name with @DATACENTER after it`);
  const [, name = "", query = "", datacenter, near, filter = ""] = match;
  const division = query.split("&").find((part) => !DIVISION.test(part));
  if (division !== undefined)
    throw new Error(`there are no Consul namespaces, partitions and peers here: leave ${JSON.stringify(division)} out`);
  const parameters = [
    ...(datacenter === undefined ? [] : [`dc=${datacenter}`]),
    ...(near === undefined ? [] : [`near=${near === "_agent" ? nodeName : near}`]),
  ];
  return { name, parameters, filter };
}

function dependency(path: string, parameters: readonly string[], label: string): Dependency {
  const query = parameters.length === 0 ? "" : `?${parameters.join("&")}`;
  return { path: `${CONSUL_PREFIX}/v1/${path}${query}`, label };
}

interface Pair {
  /** The whole name. */
  readonly Path: string;
  /** The name below the path that was asked for. */
  readonly Key: string;
  readonly Value: string;
  readonly CreateIndex: number;
  readonly ModifyIndex: number;
  readonly LockIndex: number;
  readonly Flags: KeyAnswer["Flags"];
  readonly Session: string;
}

function pairOf(
  { Key: Path, CreateIndex, ModifyIndex, LockIndex, Flags, Session = "", Value }: KeyAnswer,
  folder: string,
): Pair {
  const [Key, text] = [Path.slice(folder.length), textOfBytes(Buffer.from(Value ?? "", "base64"))];
  return { Path, Key, Value: text, CreateIndex, ModifyIndex, LockIndex, Flags, Session };
}

/** A map of the API's, which templates range over by its keys. */
const mapOf = (value: unknown): Mapping => new Mapping(new Map(Object.entries(value ?? {})));

const nodeOf = ({ ID, Node, Address, Datacenter, TaggedAddresses, Meta }: NodeAnswer) => ({
  ID,
  Node,
  Address,
  Datacenter,
  TaggedAddresses: mapOf(TaggedAddresses),
  Meta: mapOf(Meta),
});

const nodeServiceOf = ({ Tags, ID, Service, Meta, Port, Address, EnableTagOverride }: NodeServiceAnswer) => ({
  ID,
  Service,
  Tags: sorted(Tags),
  Meta: mapOf(Meta),
  Port,
  Address,
  EnableTagOverride,
});

const sorted = (tags: readonly string[] | null | undefined): string[] => [...(tags ?? [])].sort();

/** An instance of a service as templates see it: where it is reached, whether it is well, and its node. */
function instanceOf({ Node: node, Service: service, Checks }: InstanceAnswer) {
  return {
    Node: node.Node,
    NodeID: node.ID,
    NodeAddress: node.Address,
    NodeDatacenter: node.Datacenter,
    NodeTaggedAddresses: mapOf(node.TaggedAddresses),
    NodeMeta: mapOf(node.Meta),
    ServiceMeta: mapOf(service.Meta),
    Address: service.Address || node.Address,
    ServiceTaggedAddresses: mapOf(service.TaggedAddresses),
    ID: service.ID,
    Name: service.Service,
    Tags: sorted(service.Tags),
    Checks,
    Status: statusOf(Checks),
    Port: service.Port,
    Weights: service.Weights,
  };
}

const MAINTENANCE = /^_(?:node|service)_maintenance/;
const STATUSES = ["critical", "warning", "passing"];

/** That of the worst check; somebody who works on the service or its node counts before all. */
function statusOf(checks: InstanceAnswer["Checks"]): string {
  if (checks.some(({ CheckID }) => MAINTENANCE.test(CheckID))) return "maintenance";
  return STATUSES.find((status) => checks.some((check) => check.Status === status)) ?? "passing";
}

/** The words of a filter; undefined for none, which asks for what is well. @throws for a word that is no status */
function statusesIn(filter: string): string[] | undefined {
  if (filter === "") return undefined;
  const words = filter.split(",");
  const unknown = words.find((word) => !["any", "maintenance", ...STATUSES].includes(word));
  if (unknown !== undefined) throw new Error(`${JSON.stringify(unknown)} is no status of a service`);
  return words;
}
