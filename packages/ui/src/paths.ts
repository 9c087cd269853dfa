/** Adds the parameters that are not empty. */
export const withQuery = (path: string, query: Readonly<Record<string, string>>): string => {
  const given = new URLSearchParams(Object.entries(query).filter(([, value]) => value !== ""));
  return given.size === 0 ? path : `${path}?${given.toString()}`;
};

/** The paths of the pages, below `/ui`. */
export const paths = {
  jobs: "/jobs",
  newJob: "/jobs/run",
  job: (id: string, namespace: string, tab = "") =>
    `/jobs/${encodeURIComponent(`${id}@${namespace}`)}${tab === "" ? "" : `/${tab}`}`,
  allocation: (id: string, tab = "") => `/allocations/${encodeURIComponent(id)}${tab === "" ? "" : `/${tab}`}`,
  evaluations: "/evaluations",
  evaluation: (id: string) => `/evaluations/${encodeURIComponent(id)}`,
  server: (name: string) => `/servers/${encodeURIComponent(name)}`,
  node: (id: string) => `/clients/${encodeURIComponent(id)}`,
  services: "/services",
  /** Without a namespace, the page shows the instances in all of them. */
  service: (name: string, namespace = "*") =>
    `/services/${encodeURIComponent(namespace === "*" && !name.includes("@") ? name : `${name}@${namespace}`)}`,
  instance: (service: string, node: string, id: string) =>
    withQuery(`/services/${encodeURIComponent(service)}/instance`, { node, id }),
  mesh: "/mesh",
  intentions: "/mesh/intentions",
  catalogNode: (name: string) => `/catalog-nodes/${encodeURIComponent(name)}`,
  // Keys are in the query, because a browser would resolve `..` in a path.
  keys: (prefix: string) => withQuery("/keys", { prefix }),
  key: (key: string) => withQuery("/keys/edit", { key }),
  newKey: (prefix: string) => withQuery("/keys/new", { prefix }),
  sessions: (filter: string) => withQuery("/sessions", { q: filter }),
  queue: (engineID: string) => `/queues/${engineID}`,
  variable: (path: string, namespace: string) => `/variables/${encodeURIComponent(`${path}@${namespace}`)}`,
  csiVolumes: "/volumes/csi",
  csiVolume: (id: string, namespace: string) => `/volumes/csi/${encodeURIComponent(`${id}@${namespace}`)}`,
  csiPlugins: "/volumes/plugins",
  csiPlugin: (id: string) => `/volumes/plugins/${encodeURIComponent(id)}`,
  policies: "/policies",
  policy: (name: string) => `/policies/${encodeURIComponent(name)}`,
  newPolicy: "/policies/new",
  quotas: "/quotas",
  manual: (page: string, section = "") => withQuery("/manual", { page, section }),
  signIn: "/settings/tokens",
};

/** Splits `name@namespace`. The name may contain `@` too. */
export function splitName(segment: string): { name: string; namespace: string } {
  const at = segment.lastIndexOf("@");
  if (at <= 0) return { name: segment, namespace: "default" };
  return { name: segment.slice(0, at), namespace: segment.slice(at + 1) || "default" };
}
