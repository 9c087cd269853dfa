import type { Identity } from "@steppe/pipeline";
import { csiPlugins, type ReadView, type TableName } from "@steppe/state";
import type { FuzzyMatch, Job } from "@steppe/structs";

import { CSI_LIST_CAPABILITY } from "../csi/ownership.js";

/** A row that a prefix search has found. */
export interface Candidate {
  readonly id: string;
  /** Empty if the row has no namespace. */
  readonly namespace: string;
}

/** A search context: one kind of object that can be searched. */
export interface SearchContext {
  readonly name: string;
  readonly tables: readonly TableName[];
  /** The capability that the caller needs, in the row's namespace if it has one. */
  readonly capability: string;
  /** The rows whose ID has the prefix, in order. Namespaced rows are limited to `namespace`, unless that is `*`. */
  readonly ids: (view: ReadView, prefix: string, namespace: string) => Iterable<Candidate>;
  /** Every name in the context, with its scope. Without it, a fuzzy search falls back to ID prefixes. */
  readonly names?: (view: ReadView, namespace: string) => Iterable<NamedCandidate>;
  /** A permission check per row, which replaces the check of the namespace. */
  readonly allowed?: (identity: Identity, id: string, namespace: string) => boolean;
}

export interface NamedCandidate {
  /** The context under which the match is listed. A job's groups and tasks have their own. */
  readonly context: string;
  readonly namespace: string;
  readonly match: FuzzyMatch;
}

const EVERYWHERE = "*";

/** Rows of a table keyed by `ID` that may have a namespace. */
function byID(table: "allocations" | "evaluations" | "deployments" | "nodes" | "hostVolumes") {
  return function* (view: ReadView, prefix: string, namespace: string): Generator<Candidate> {
    for (const row of view.scan(table, { prefix })) {
      const own = "Namespace" in row ? row.Namespace : "";
      if (own === "" || namespace === EVERYWHERE || own === namespace) yield { id: row.ID, namespace: own };
    }
  };
}

/** Rows of a table keyed by `Name`. */
function byName(table: "namespaces" | "nodePools", inNamespace: boolean) {
  return function* (view: ReadView, prefix: string): Generator<Candidate> {
    for (const row of view.scan(table, { prefix })) yield { id: row.Name, namespace: inNamespace ? row.Name : "" };
  };
}

function* jobsOf(view: ReadView, prefix: string, namespace: string): Generator<Job> {
  if (namespace !== EVERYWHERE) yield* view.scan("jobs", { prefix: `${namespace}\0${prefix}` });
  else for (const job of view.scan("jobs")) if (job.ID.startsWith(prefix)) yield job;
}

function* jobIDs(view: ReadView, prefix: string, namespace: string): Generator<Candidate> {
  for (const { ID: id, Namespace } of jobsOf(view, prefix, namespace)) yield { id, namespace: Namespace };
}

function* scalingPolicyIDs(view: ReadView, prefix: string, namespace: string): Generator<Candidate> {
  for (const job of jobsOf(view, "", namespace)) {
    for (const group of job.TaskGroups ?? []) {
      const id = group.Scaling?.ID;
      if (id?.startsWith(prefix)) yield { id, namespace: job.Namespace };
    }
  }
}

function* jobNames(view: ReadView, namespace: string): Generator<NamedCandidate> {
  for (const job of jobsOf(view, "", namespace)) {
    const found = (context: string, ID: string, ...Scope: string[]): NamedCandidate => ({
      context,
      namespace: job.Namespace,
      match: { ID, Scope: [job.Namespace, ...Scope] },
    });
    yield found("jobs", job.Name, job.ID);
    for (const group of job.TaskGroups ?? []) {
      yield found("groups", group.Name, job.ID);
      for (const service of group.Services ?? []) yield found("services", service.Name, job.ID, group.Name);
      for (const task of group.Tasks ?? []) {
        yield found("tasks", task.Name, job.ID, group.Name);
        for (const service of task.Services ?? []) yield found("services", service.Name, job.ID, group.Name, task.Name);
        for (const [field, context] of CONFIG_FIELDS) {
          const value: unknown = task.Config?.[field];
          if (typeof value === "string") yield found(context, value, job.ID, group.Name, task.Name);
        }
      }
    }
  }
}

/** The searchable fields of a task's configuration, each with its context. */
const CONFIG_FIELDS = [
  ["image", "images"],
  ["command", "commands"],
  ["class", "classes"],
] as const;

function* allocNames(view: ReadView, namespace: string): Generator<NamedCandidate> {
  for (const { ID, Name, Namespace } of view.scan("allocations")) {
    if (namespace === EVERYWHERE || Namespace === namespace)
      yield { context: "allocs", namespace: Namespace, match: { ID: Name, Scope: [Namespace, ID] } };
  }
}

function* nodeNames(view: ReadView): Generator<NamedCandidate> {
  for (const { ID, Name } of view.scan("nodes"))
    yield { context: "nodes", namespace: "", match: { ID: Name, Scope: [ID] } };
}

function plainNames(table: "namespaces" | "nodePools", context: string) {
  return function* (view: ReadView): Generator<NamedCandidate> {
    for (const { Name } of view.scan(table))
      yield { context, namespace: table === "namespaces" ? Name : "", match: { ID: Name, Scope: [] } };
  };
}

function* variablePaths(view: ReadView, prefix: string, namespace: string): Generator<Candidate> {
  const rows = namespace === EVERYWHERE ? view.scan("variables") : view.scan("variables", { prefix: `${namespace}\0` });
  for (const { Namespace, Path } of rows) if (Path.startsWith(prefix)) yield { id: Path, namespace: Namespace };
}

function* variableNames(view: ReadView, namespace: string): Generator<NamedCandidate> {
  for (const { id: ID, namespace: own } of variablePaths(view, "", namespace))
    yield { context: "vars", namespace: own, match: { ID, Scope: [own, ID] } };
}

function* pluginIDs(view: ReadView, prefix: string): Generator<Candidate> {
  for (const id of csiPlugins(view).keys()) if (id.startsWith(prefix)) yield { id, namespace: "" };
}

function* pluginNames(view: ReadView): Generator<NamedCandidate> {
  for (const ID of csiPlugins(view).keys()) yield { context: "plugins", namespace: "", match: { ID, Scope: [] } };
}

function* volumeIDs(view: ReadView, prefix: string, namespace: string): Generator<Candidate> {
  for (const { ID, Namespace } of view.scan("csiVolumes", namespace === EVERYWHERE ? {} : { prefix: `${namespace}\0` }))
    if (ID.startsWith(prefix)) yield { id: ID, namespace: Namespace };
}

/** All search contexts, in the order in which error messages list them. */
export const SEARCH_CONTEXTS: readonly SearchContext[] = [
  { name: "allocs", tables: ["allocations"], capability: "read-job", ids: byID("allocations"), names: allocNames },
  { name: "jobs", tables: ["jobs"], capability: "read-job", ids: jobIDs, names: jobNames },
  { name: "nodes", tables: ["nodes"], capability: "node:read", ids: byID("nodes"), names: nodeNames },
  {
    name: "node_pools",
    tables: ["nodePools"],
    capability: "nodepool:read",
    ids: byName("nodePools", false),
    names: plainNames("nodePools", "node_pools"),
  },
  { name: "evals", tables: ["evaluations"], capability: "read-job", ids: byID("evaluations") },
  { name: "deployment", tables: ["deployments"], capability: "read-job", ids: byID("deployments") },
  { name: "plugins", tables: ["jobs", "nodes"], capability: "plugin:list", ids: pluginIDs, names: pluginNames },
  { name: "volumes", tables: ["csiVolumes"], capability: CSI_LIST_CAPABILITY, ids: volumeIDs },
  { name: "scaling_policy", tables: ["jobs"], capability: "read-job", ids: scalingPolicyIDs },
  {
    name: "vars",
    tables: ["variables"],
    capability: "variables:list",
    ids: variablePaths,
    names: variableNames,
    allowed: (identity, path, namespace) => identity.allowsVariable("list", namespace, path),
  },
  {
    name: "namespaces",
    tables: ["namespaces"],
    capability: "list-jobs",
    ids: byName("namespaces", true),
    names: plainNames("namespaces", "namespaces"),
  },
  { name: "host_volumes", tables: ["hostVolumes"], capability: "host-volume-read", ids: byID("hostVolumes") },
];
