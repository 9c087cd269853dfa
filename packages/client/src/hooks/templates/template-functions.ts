import { readRegularFileSync } from "@steppe/linux";
import { Glob } from "@steppe/shared";
import {
  formatTime,
  Mapping,
  serviceFilterProblem,
  Stringer,
  scratchFunctions,
  requireString,
  templateErrors,
  type TemplateFunction,
  textOf,
  textOfBytes,
} from "@steppe/template";
import { type Node, reachesInstance } from "@steppe/structs";

import { encodePath, type VariableResponse } from "../../servers/variables.js";
import type { Dependency } from "../../servers/watched-queries.js";
import { consulFunctions } from "./consul-functions.js";
import { meshFunctions } from "./mesh-functions.js";
import type { ClusterData, ServiceResponse, VariableStub } from "./template-data.js";

/** The function `file` reads synchronously, and a task controls the size of its files. */
const FILE_BYTES_MAX = 16 * 1024 * 1024;

export interface ClusterFunctionsOptions extends ClusterData {
  readonly namespace: string;
  /** The name of the task's node in the catalog. */
  readonly nodeName: string;
  /** Lists of instances leave out those whose address this node has itself. */
  readonly node: Node;
  /** The task's environment variables and the node's attributes: `node.unique.name`, `attr.*`, `meta.*`. */
  readonly env: Readonly<Record<string, string>>;
  /** Resolves the path of a task's file on the host. @throws if it leads outside the allocation's directory */
  readonly fileOf: (path: string) => string;
  readonly nowMs: () => number;
  /** Evaluates a go-sockaddr template on this machine. */
  readonly sockaddr?: (expression: string) => string;
}

/** Parses `a/b@namespace`, as consul-template does. */
function splitNamespace(text: string, byDefault: string): { name: string; namespace: string } {
  const at = text.lastIndexOf("@");
  if (at < 0) return { name: text, namespace: byDefault };
  return { name: text.slice(0, at), namespace: text.slice(at + 1).split(".")[0] || byDefault };
}

const query = (namespace: string): string => `namespace=${encodeURIComponent(namespace)}`;

/**
 * The functions that read the task's environment and files, and the cluster (developer.hashicorp.com/nomad, job
 * specification, "template").
 */
export function clusterFunctions(options: ClusterFunctionsOptions): Record<string, TemplateFunction> {
  const { env, fileOf, nowMs, sockaddr } = options;
  return {
    ...variableFunctions(options),
    ...serviceFunctions(options),
    ...consulFunctions(options),
    ...meshFunctions(options),
    ...scratchFunctions(),
    ...REFUSED,
    env: (name) => env[textOf(name)] ?? "",
    sprig_env: (name) => env[textOf(name)] ?? "",
    sprig_expandenv: (text) =>
      textOf(text).replace(
        /\$(?:\{([^}]*)\}|(\w+))/g,
        (_, braced?: string, bare?: string) => env[braced ?? bare ?? ""] ?? "",
      ),
    mustEnv: (name) => {
      const value = env[textOf(name)];
      if (!value) throw new Error(`environment variable ${textOf(name)} is not set`);
      return value;
    },
    envOrDefault: (name, fallback) => env[textOf(name)] ?? requireString(fallback),
    file: (name) => (textOf(name) === "" ? "" : textOfBytes(readRegularFileSync(fileOf(textOf(name)), FILE_BYTES_MAX))),
    timestamp: (...layouts) => {
      if (layouts.length > 1) throw new Error(`expected 0 or 1 arguments, got ${layouts.length}`);
      return timestamp(nowMs(), layouts.length === 0 ? "2006-01-02T15:04:05Z07:00" : textOf(layouts[0]));
    },
    sockaddr: (...words) => sockaddr?.(words.map(textOf).join(" ")) ?? "",
  };
}

function variableFunctions(options: ClusterFunctionsOptions): Record<string, TemplateFunction> {
  const { namespace: own, read, require } = options;
  const dependency = (path: unknown): Dependency => {
    const { name, namespace } = splitNamespace(textOf(path), own);
    return { path: `/v1/var/${encodePath(name)}?${query(namespace)}`, label: `nomad.var.block(${name}@${namespace})` };
  };
  const list = (prefix: unknown, needed: boolean): Stringer[] => {
    const { name, namespace } = splitNamespace(textOf(prefix), own);
    const path = `/v1/vars?prefix=${encodeURIComponent(name)}&${query(namespace)}`;
    const wanted = { path, label: `nomad.var.list(${name}@${namespace})` };
    const rows = (read(wanted) as VariableStub[] | null | undefined) ?? [];
    if (needed && rows.length === 0) require(wanted);
    return rows.map((row) => new Stringer(row.Path, { ...row }, metadataOf(row)));
  };
  return {
    nomadVar: (path) => {
      const wanted = dependency(path);
      const found = read(wanted) as VariableResponse | null | undefined;
      if (!found) {
        require(wanted);
        return new Mapping(new Map());
      }
      return itemsOf(found);
    },
    nomadVarExists: (path) => Boolean(read(dependency(path))),
    nomadVarList: (prefix = "") => list(prefix, false),
    // The template waits until the list is not empty.
    nomadVarListSafe: (prefix = "") => list(prefix, true),
  };
}

/** A variable's metadata, in the key order of its JSON form. */
const metadataOf = ({ Namespace, Path, CreateIndex, ModifyIndex, CreateTime, ModifyTime }: VariableStub): object => ({
  Namespace,
  Path,
  CreateIndex,
  ModifyIndex,
  CreateTime,
  ModifyTime,
});

function itemsOf(variable: VariableResponse): Mapping {
  const { Items: items, ...metadata } = variable;
  const item = ([key, value]: [string, string]): Stringer =>
    new Stringer(value, { Key: key, Value: value, K: key, V: value });
  const pairs = Object.entries(items).sort(([a], [b]) => (a < b ? -1 : 1));
  const named = new Map(pairs.map((pair) => [pair[0], item(pair)]));
  return new Mapping(named, {
    Keys: pairs.map(([key]) => key),
    Values: pairs.map(([, value]) => value),
    Tuples: pairs.map(item),
    Items: new Mapping(named),
    ItemsMap: new Mapping(new Map(pairs)),
    Metadata: metadata,
    Parent: { ...metadata, Items: new Mapping(named) },
    Path: metadata.Path,
    Namespace: metadata.Namespace,
  });
}

/** Parses `name@region`. The default is the task's own region. */
function splitRegion(text: string): { name: string; region: string } {
  const [name = "", region = ""] = text.split("@");
  return { name, region: region === "" ? "" : `&region=${encodeURIComponent(region)}` };
}

/** The servers get the tag too, because they choose the best instances among those that the query matches. */
function healthQuery(filters: readonly string[], tag: string): string {
  if (filters.length === 0) return "";
  const health = filters.join("|");
  const problem = serviceFilterProblem(filters);
  if (problem !== undefined) throw new Error(problem);
  return `&health=${health}${tag === "" ? "" : `&filter=${encodeURIComponent(`${JSON.stringify(tag)} in Tags`)}`}`;
}

/** The highest count that the parameter `choose` takes. */
const ALL_INSTANCES = "999999999";

function serviceFunctions({ namespace: own, read, node }: ClusterFunctionsOptions): Record<string, TemplateFunction> {
  return {
    /**
     * `nomadService "TAG.NAME@REGION|HEALTH"`, or `nomadService COUNT KEY "NAME"`, which picks a stable subset for each
     * key.
     */
    nomadService: (...args) => {
      if (args.length !== 1 && args.length !== 3)
        throw new Error("expected arguments <service> or <count> <key> <service>");
      const [count, key] = args.length === 3 ? [textOf(args[0]), textOf(args[1])] : ["", ""];
      const [target = "", ...filters] = textOf(args.at(-1)).split("|");
      const { name: full, region } = splitRegion(target);
      const dot = full.indexOf(".");
      const [tag, name] = dot < 0 ? ["", full] : [full.slice(0, dot), full.slice(dot + 1)];
      const instances = (limit: string): ServiceResponse[] => {
        const choose = limit === "" ? "" : `&choose=${encodeURIComponent(`${limit}|${key}`)}`;
        const parameters = `${query(own)}${region}${choose}${healthQuery(filters, tag)}`;
        const path = `/v1/service/${encodeURIComponent(name)}?${parameters}`;
        return (read({ path, label: `nomad.service(${full})` }) as ServiceResponse[] | null | undefined) ?? [];
      };
      const isReached = (row: ServiceResponse): boolean => reachesInstance(node, row);
      const chosen = instances(count);
      // The servers choose without knowing the node. The next in their order replace those that it cannot reach.
      const rows =
        count === "" || chosen.every(isReached)
          ? chosen.filter(isReached)
          : instances(ALL_INSTANCES).filter(isReached).slice(0, Number(count));
      return rows.filter(({ Tags: tags }) => tag === "" || (tags ?? []).includes(tag)).map(serviceOf);
    },
    nomadServices: (target = "") => {
      const path = `/v1/services?${query(own)}${splitRegion(textOf(target)).region}`;
      const rows = read({ path, label: "nomad.services" }) as
        { Services: { ServiceName: string; Tags: string[] | null }[] | null }[] | null | undefined;
      return (rows ?? [])
        .flatMap(({ Services: services }) => services ?? [])
        .map(({ ServiceName: name, Tags: tags }) => ({ Name: name, Tags: [...(tags ?? [])].sort() }))
        .sort((a, b) => (a.Name < b.Name ? -1 : 1))
        .map((service) => new Stringer(service.Name, service, service));
    },
  };
}

function serviceOf(row: ServiceResponse): Stringer {
  const { ID, ServiceName: Name, NodeID: Node, Address, Port, Datacenter, JobID, AllocID } = row;
  const service = { ID, Name, Node, Address, Port, Datacenter, Tags: [...(row.Tags ?? [])].sort(), JobID, AllocID };
  return new Stringer(`${Address}:${Port}`, { ...row, ...service }, service);
}

/** Unsupported functions of consul-template. They fail with an explanation instead of rendering an empty file. */
const REFUSED: Record<string, TemplateFunction> = Object.fromEntries([
  ...["peerings", "partitions", "exportedServices"].map((name) => [
    name,
    refuse(name, "Consul's peering or its Enterprise edition", "find the service itself with service or nomadService"),
  ]),
  ...["secret", "secrets", "pkiCert", "pkiSign"].map((name) => [
    name,
    refuse(name, "Vault", "keep it in a variable, which is encrypted, and read it with nomadVar"),
  ]),
]) as Record<string, TemplateFunction>;

function refuse(name: string, from: string, instead: string): TemplateFunction {
  return () => {
    throw templateErrors.unsupported({ name, from, instead });
  };
}

/** Formats a time in UTC with a Go layout. The layout `unix` gives seconds. */
function timestamp(nowMs: number, layout: string): string {
  return layout === "unix" ? String(Math.floor(nowMs / 1000)) : formatTime(nowMs, layout);
}

/** Replaces denied functions with ones that fail. Patterns can contain `*`, as in `sprig_*`. */
export function withoutDenied(
  functions: Readonly<Record<string, TemplateFunction>>,
  patterns: readonly string[],
): Readonly<Record<string, TemplateFunction>> {
  if (patterns.length === 0) return functions;
  const denied = patterns.map((pattern) => new Glob(pattern));
  const isDenied = (name: string): boolean => denied.some((glob) => glob.matches(name));
  const deny = (name: string) => (): never => {
    throw new Error(`this node does not allow the function ${name}`);
  };
  return Object.fromEntries(
    Object.entries(functions).map(([name, call]) => [name, isDenied(name) ? deny(name) : call]),
  );
}
