import { CONSUL_PREFIX } from "@steppe/api";
import { Mapping, type TemplateFunction, textOf, textOfBytes } from "@steppe/template";
import { type Node, reachesCatalogInstance } from "@steppe/structs";

import { encodePath } from "../../servers/variables.js";
import type { Dependency } from "../../servers/watched-queries.js";
import type { ClusterData } from "./template-data.js";

/**
 * A parsed argument of the form `NAME?QUERY@DATACENTER~NEAR|FILTER`. Keys have only the first three parts, so `~` and
 * `|` can occur in their names.
 */
interface Target {
  readonly name: string;
  /** Query parameters for the request. */
  readonly parameters: readonly string[];
  readonly filter: string;
}

const KEY = /^\/?([^?@]*)(?:\?([^@]*))?(?:@([\w.-]+))?$/;
const CATALOG = /^([^?@~|]*)(?:\?([^@~|]*))?(?:@([\w.-]+))?(?:~([\w.-]+))?(?:\|([\w,]+))?$/;
/** Matches the only Consul Enterprise namespace and partition that exist here: `default`. */
const DEFAULT_TENANCY = /^(?:(?:ns|partition)=default)?$/;

/** A key in a response of the KV API. */
interface KeyResponse {
  readonly Key: string;
  readonly CreateIndex: number;
  readonly ModifyIndex: number;
  readonly LockIndex: number;
  readonly Flags: number;
  readonly Session?: string;
  /** In base64. Null for an empty value. */
  readonly Value: string | null;
}
interface NodeResponse {
  readonly ID: string;
  readonly Node: string;
  readonly Address: string;
  readonly Datacenter: string;
  readonly TaggedAddresses: unknown;
  readonly Meta: unknown;
}
interface NodeServiceResponse {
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
interface InstanceResponse {
  readonly Node: NodeResponse;
  readonly Service: NodeServiceResponse;
  readonly Checks: readonly { readonly CheckID: string; readonly Status: string }[];
}

interface Options extends ClusterData {
  /** The node that the task runs on. */
  readonly nodeName: string;
  readonly node: Node;
}

/** Functions that read Consul's API (consul-template's documentation, "API Functions"). */
export function consulFunctions(options: Options): Record<string, TemplateFunction> {
  return { ...keyFunctions(options), ...catalogFunctions(options) };
}

function keyFunctions({ nodeName, read, require }: Options): Record<string, TemplateFunction> {
  const at = (path: unknown): Dependency => {
    const target = parseTarget(path, KEY, nodeName);
    return dependency(`kv/${encodePath(target.name)}`, target.parameters, `kv.block(${textOf(path)})`);
  };
  const find = (wanted: Dependency): Pair | undefined => {
    const [found] = (read(wanted) as KeyResponse[] | null | undefined) ?? [];
    return found && pairOf(found, "");
  };
  /**
   * Lists the keys in a folder, and with `deep` those in subfolders. With `needed`, the template waits until there is
   * one.
   */
  const below = (path: unknown, { deep, needed }: { readonly deep: boolean; readonly needed: boolean }): Pair[] => {
    const { name, parameters } = parseTarget(path, KEY, nodeName);
    const folder = name === "" || name.endsWith("/") ? name : `${name}/`;
    const wanted = dependency(`kv/${encodePath(folder)}`, ["recurse=", ...parameters], `kv.list(${textOf(path)})`);
    const pairs = ((read(wanted) as KeyResponse[] | null | undefined) ?? [])
      .map((row) => pairOf(row, folder))
      // A key that ends in a slash is only a folder marker, as Consul's UI creates them.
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
    // Like consul-template, this treats an empty value as missing.
    keyOrDefault: (path, fallback) => find(at(path))?.Value || fallback,
    ls: (path) => below(path, { deep: false, needed: false }),
    safeLs: (path) => below(path, { deep: false, needed: true }),
    tree: (path) => below(path, { deep: true, needed: false }),
    safeTree: (path) => below(path, { deep: true, needed: true }),
  };
}

function catalogFunctions({ nodeName, node, read }: Options): Record<string, TemplateFunction> {
  const rows = <T>(path: string, parameters: readonly string[], label: string): readonly T[] =>
    (read(dependency(path, parameters, label)) as T[] | null | undefined) ?? [];
  /** `"TAG.NAME"`, with an optional health filter after `|` or as a second argument. */
  const instances =
    (kind: "service" | "connect"): TemplateFunction =>
    (...args) => {
      const text = args.map(textOf).join("|");
      const { name: full, parameters, filter } = parseTarget(text, CATALOG, nodeName);
      const statuses = statusesIn(filter);
      const dot = full.lastIndexOf(".");
      if (full.length === dot + 1) throw new Error(`${kind} needs the name of a service`);
      const tag = dot < 0 ? [] : [`tag=${encodeURIComponent(full.slice(0, dot))}`];
      const healthy = statuses === undefined ? ["passing=true"] : [];
      const path = `health/${kind}/${encodeURIComponent(full.slice(dot + 1))}`;
      return rows<InstanceResponse>(path, [...healthy, ...tag, ...parameters], `health.${kind}(${text})`)
        .filter((entry) => reachesCatalogInstance(node, entry))
        .map(instanceOf)
        .filter(({ Status }) => statuses === undefined || statuses.includes("any") || statuses.includes(Status));
    };
  return {
    service: instances("service"),
    /** The addresses at which the service accepts connections of the mesh. */
    connect: instances("connect"),
    services: (target = "") => {
      const { parameters } = parseTarget(target, CATALOG, nodeName);
      const wanted = dependency("catalog/services", parameters, `catalog.services(${textOf(target)})`);
      const found = (read(wanted) as Record<string, string[]> | null | undefined) ?? {};
      const names = Object.keys(found).sort();
      return names.map((Name) => ({ Name, Tags: sorted(found[Name]) }));
    },
    /** The named node, by default the task's own. Null if it does not exist. */
    node: (target = "") => {
      const { name, parameters } = parseTarget(target, CATALOG, nodeName);
      const path = `catalog/node-services/${encodeURIComponent(name || nodeName)}`;
      const wanted = dependency(path, parameters, `catalog.node(${textOf(target)})`);
      const found = read(wanted) as
        { Node: NodeResponse | null; Services: NodeServiceResponse[] | null } | null | undefined;
      return found?.Node ? { Node: nodeOf(found.Node), Services: (found.Services ?? []).map(nodeServiceOf) } : null;
    },
    nodes: (target = "") => {
      const { parameters } = parseTarget(target, CATALOG, nodeName);
      return rows<NodeResponse>("catalog/nodes", parameters, `catalog.nodes(${textOf(target)})`).map(nodeOf);
    },
    datacenters: () => rows<string>("catalog/datacenters", [], "catalog.datacenters"),
  };
}

/** @throws if the argument is invalid */
function parseTarget(target: unknown, shape: RegExp, nodeName: string): Target {
  const text = textOf(target);
  const match = shape.exec(text);
  if (match === null) throw new Error(`${JSON.stringify(text)} is not of the form NAME[@DATACENTER]`);
  const [, name = "", query = "", datacenter, near, filter = ""] = match;
  const tenancy = query.split("&").find((part) => !DEFAULT_TENANCY.test(part));
  if (tenancy !== undefined)
    throw new Error(`there are no Consul namespaces, partitions and peers here: leave ${JSON.stringify(tenancy)} out`);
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
  /** The full key. */
  readonly Path: string;
  /** The key relative to the requested folder. */
  readonly Key: string;
  readonly Value: string;
  readonly CreateIndex: number;
  readonly ModifyIndex: number;
  readonly LockIndex: number;
  readonly Flags: KeyResponse["Flags"];
  readonly Session: string;
}

function pairOf(
  { Key: Path, CreateIndex, ModifyIndex, LockIndex, Flags, Session = "", Value }: KeyResponse,
  folder: string,
): Pair {
  const [Key, text] = [Path.slice(folder.length), textOfBytes(Buffer.from(Value ?? "", "base64"))];
  return { Path, Key, Value: text, CreateIndex, ModifyIndex, LockIndex, Flags, Session };
}

/** Wraps an object of the API, so that templates can range over its keys. */
const mapOf = (value: unknown): Mapping => new Mapping(new Map(Object.entries(value ?? {})));

const nodeOf = ({ ID, Node, Address, Datacenter, TaggedAddresses, Meta }: NodeResponse) => ({
  ID,
  Node,
  Address,
  Datacenter,
  TaggedAddresses: mapOf(TaggedAddresses),
  Meta: mapOf(Meta),
});

const nodeServiceOf = ({ Tags, ID, Service, Meta, Port, Address, EnableTagOverride }: NodeServiceResponse) => ({
  ID,
  Service,
  Tags: sorted(Tags),
  Meta: mapOf(Meta),
  Port,
  Address,
  EnableTagOverride,
});

const sorted = (tags: readonly string[] | null | undefined): string[] => [...(tags ?? [])].sort();

/** A service instance as templates see it: its address, health and node. */
function instanceOf({ Node: node, Service: service, Checks }: InstanceResponse) {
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

/** The status of the worst check. Maintenance mode of the service or node takes precedence. */
function statusOf(checks: InstanceResponse["Checks"]): string {
  if (checks.some(({ CheckID }) => MAINTENANCE.test(CheckID))) return "maintenance";
  return STATUSES.find((status) => checks.some((check) => check.Status === status)) ?? "passing";
}

/**
 * Parses a health filter. Undefined for an empty one, which selects passing instances. @throws for an unknown status
 */
function statusesIn(filter: string): string[] | undefined {
  if (filter === "") return undefined;
  const words = filter.split(",");
  const unknown = words.find((word) => !["any", "maintenance", ...STATUSES].includes(word));
  if (unknown !== undefined) throw new Error(`${JSON.stringify(unknown)} is not a service status`);
  return words;
}
