import { defineEndpoints } from "@steppe/api";

const READ = { method: "GET", kind: "read", blocking: true } as const;

/** Mostly one blocking query for each page of the web interface. Like Consul's internal endpoints, these may change. */
export const webInterfaceEndpoints = defineEndpoints({
  listDatacenterRegions: {
    method: "GET",
    path: "/v1/internal/steppe/regions",
    kind: "local",
    capability: "none",
    summary: 'For the web interface: the region of each datacenter name, or "" for the local one.',
  },
  listServiceOverviews: {
    ...READ,
    path: "/v1/internal/steppe/services",
    capability: "service:read@rows",
    summary: "For the web interface: the services of jobs and of the catalog, with their health.",
  },
  listInstanceDetails: {
    ...READ,
    path: "/v1/internal/steppe/instances",
    capability: "service:read@rows",
    summary: "For the web interface: the instances of a `service`, `job` or `node`, with their checks.",
  },
  readMeshOverview: {
    ...READ,
    path: "/v1/internal/steppe/mesh",
    capability: "service:read@rows",
    summary: "For the web interface: the services of the mesh, which of them call which, and the intentions.",
  },
  browseKeys: {
    ...READ,
    path: "/v1/internal/steppe/keys",
    capability: "key:read@rows",
    summary: "For the web interface: the keys and folders in `prefix`, or all keys below it that match `search`.",
  },
  readKeyDetails: {
    ...READ,
    path: "/v1/internal/steppe/key/:key+",
    capability: "key:read@key",
    summary: "For the web interface: a key, and whether you may write it.",
  },
  listSessionDetails: {
    ...READ,
    path: "/v1/internal/steppe/sessions",
    capability: "session:read@rows",
    summary: "For the web interface: the sessions with the keys that they have locked.",
  },
});
