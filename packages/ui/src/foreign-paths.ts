import { paths, splitName, withQuery } from "./paths.js";

/** Translates the addresses of Nomad's and Consul's web interfaces, which bookmarks, alerts and their commands use. */

type Segments = readonly string[];
type Translation = (rest: Segments, query: URLSearchParams) => string | undefined;

const JOB_TABS =
  /^(allocations|logs|timeline|services|variables|deployments|versions|evaluations|definition|edit|exec)$/;
const ALLOCATION_TABS = /^(logs|files|exec)$/;
const ACCESS_PAGES = /^(tokens|roles|policies|namespaces)$/;

/** Nomad names a job's namespace after `@`, or in older addresses in the query. */
function jobOf(segment: string, query: URLSearchParams): { name: string; namespace: string } {
  const namespace = query.get("namespace") ?? "*";
  return segment.includes("@") || namespace === "*" ? splitName(segment) : { name: segment, namespace };
}

const job: Translation = ([segment, tab = "", service], query) => {
  if (segment === undefined) return undefined;
  if (segment === "run") return tab === "" ? undefined : paths.newJob;
  const { name, namespace } = jobOf(segment, query);
  if (tab === "services" && service !== undefined) return paths.service(service, namespace);
  if (tab === "" || JOB_TABS.test(tab))
    return namespace === splitName(segment).namespace ? undefined : paths.job(name, namespace, tab);
  if (tab === "dispatch") return paths.job(name, namespace);
  // Any other segment names a task group.
  return withQuery(paths.job(name, namespace, "allocations"), { q: tab === "clients" ? "" : `.${tab}[` });
};

const allocation: Translation = ([id = "", first, second, ...rest]) => {
  const files = (segments: Segments): string => {
    const path = segments.filter((segment) => segment !== "").join("/");
    return withQuery(paths.allocation(id, "files"), { path: path === "" ? "" : `/${path}` });
  };
  if (first === undefined || (second === undefined && ALLOCATION_TABS.test(first))) return undefined;
  if (first === "fs") return files([second ?? "", ...rest]);
  if (second === "fs") return files([first, ...rest]);
  return second === "logs" ? withQuery(paths.allocation(id, "logs"), { task: first }) : paths.allocation(id);
};

const exec: Translation = ([segment, group = "", task = ""], query) => {
  if (segment === undefined) return undefined;
  const id = query.get("allocation");
  if (id !== null) return withQuery(paths.allocation(id, "exec"), { task });
  const { name, namespace } = jobOf(segment, query);
  return withQuery(paths.job(name, namespace, "exec"), { group, task });
};

const variable: Translation = ([kind, ...rest]) => {
  if (kind === "path") return withQuery("/variables", { q: rest.join("/") });
  if (kind !== "var" || rest.length === 0) return undefined;
  const { name, namespace } = splitName(rest.join("/").replace(/(@[^/]*)\/edit$/, "$1"));
  return paths.variable(name, namespace);
};

const administration: Translation = ([page = "tokens", name]) => {
  if (!ACCESS_PAGES.test(page)) return undefined;
  return page === "policies" && name !== undefined ? paths.policy(name) : `/${page}`;
};

const storage: Translation = ([kind, ...rest]) => {
  if (kind === "plugins") return rest[0] === undefined ? paths.csiPlugins : paths.csiPlugin(rest[0]);
  const { name, namespace } = splitName(rest.find((segment) => segment.includes("@")) ?? "");
  return name === "" || rest[0] === "dynamic" ? withQuery("/volumes", { q: name }) : paths.csiVolume(name, namespace);
};

const NOMAD: Readonly<Record<string, Translation>> = {
  jobs: job,
  allocations: allocation,
  exec,
  variables: variable,
  administration,
  "access-control": administration,
  storage,
  csi: storage,
  clients: ([id = "", tab]) => (tab === "monitor" ? `${paths.node(id)}/log` : undefined),
  settings: ([page]) => (page === undefined ? paths.signIn : undefined),
  evaluations: ([id], query) => {
    const current = query.get("currentEval");
    return id === undefined && current ? paths.evaluation(current) : undefined;
  },
};

/** Steppe's path for one of Nomad's. Undefined if the two are the same, or if it is not one of Nomad's. */
export function fromNomadPath([area = "", ...rest]: Segments, query: URLSearchParams): string | undefined {
  return Object.hasOwn(NOMAD, area) ? NOMAD[area]?.(rest, query) : undefined;
}

const consulService: Translation = ([name, ...rest]) => {
  if (name === undefined) return paths.services;
  const [node, id] = rest[0] === "instances" ? rest.slice(1) : rest;
  return node === undefined || id === undefined ? paths.service(name) : paths.instance(name, node, id);
};

const consulKey: Translation = (segments) => {
  const [path, last] = [segments.slice(0, -1).join("/"), segments.at(-1)];
  if (last === "edit" && path !== "") return paths.key(path);
  if (last === "create") return paths.newKey(path === "" ? "" : `${path.replace(/\/$/, "")}/`);
  return paths.keys(segments.length === 0 ? "" : `${segments.join("/")}/`);
};

const CONSUL: Readonly<Record<string, Translation>> = {
  services: consulService,
  overview: () => paths.services,
  intentions: () => paths.intentions,
  kv: consulKey,
  nodes: ([name, tab]) => {
    if (name === undefined) return "/clients";
    return tab === "lock-sessions" ? paths.sessions(name) : paths.catalogNode(name);
  },
  acls: ([page = "tokens"]) => (page === "tokens" ? "/tokens" : undefined),
};

/** Steppe's path for one of Consul's, which starts with the datacenter. Undefined if it is not one of Consul's. */
export function fromConsulPath([, area = "", ...rest]: Segments, query: URLSearchParams): string | undefined {
  return Object.hasOwn(CONSUL, area) ? CONSUL[area]?.(rest, query) : undefined;
}
