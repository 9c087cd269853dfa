// Every resource of the Consul provider that Steppe supports, in the JSON syntax of OpenTofu.

export interface Resource {
  readonly type: string;
  /** The arguments that it always has. `v` is "a" at first and "b" after the change. */
  required(v: string): object;
  /** Arguments that the last change removes again. */
  optional?(v: string): object;
  /** Absent if the provider cannot import the resource. `id` is its ID in the state. */
  importID?(id: string): string;
  /** The request that deletes it behind OpenTofu's back. Absent if it cannot be deleted. */
  deletion?(id: string): [line: string, body?: unknown];
}

const same = (id: string) => id;
const ref = (type: string, attribute: string, name = "it") => `\${${type}.${name}.${attribute}}`;
const byID = (path: string) => ({ importID: same, deletion: (id: string) => [`DELETE /v1/${path}/${id}`] });
const deregistration = (body: object) => () => ["PUT /v1/catalog/deregister", body];

const grants = (v: string) => ({
  description: v,
  service_identities: [{ service_name: v, datacenters: ["dc1"] }],
  node_identities: [{ node_name: v, datacenter: "dc1" }],
  templated_policies: [{ template_name: "builtin/service", template_variables: [{ name: v }] }],
});

const entry = (kind: string, required: (v: string) => object, optional: (v: string) => object = () => ({})) => ({
  type: `consul_config_entry_${kind.replace("-", "_")}`,
  required: (v: string) => ({ name: "web", ...required(v) }),
  optional: (v: string) => ({ meta: { snake_case: v }, ...optional(v) }),
  importID: () => "web",
  deletion: () => [`DELETE /v1/config/${kind}/web`],
});

/** What other resources refer to. It is never changed or deleted from outside. */
export const BASE = {
  consul_node: { base: { name: "base", address: "127.0.0.30" } },
  consul_acl_policy: Object.fromEntries(["a", "b"].map((name) => [name, { name, rules: 'operator = "read"' }])),
  consul_acl_auth_method: {
    base: { name: "base", type: "jwt", config_json: JSON.stringify({ JWKSURL: "http://127.0.0.1:1/keys" }) },
  },
  consul_acl_role: {
    a: { name: "a" },
    b: { name: "b" },
    holder: { name: "holder", lifecycle: { ignore_changes: ["policies"] } },
  },
  consul_acl_token: {
    policies: { lifecycle: { ignore_changes: ["policies"] } },
    roles: { lifecycle: { ignore_changes: ["roles"] } },
  },
};

export const RESOURCES: readonly Resource[] = [
  {
    type: "consul_acl_auth_method",
    required: (v) => ({
      name: "workloads",
      type: "jwt",
      config_json: JSON.stringify({
        BoundAudiences: [],
        ClaimMappings: { nomad_job_id: "job" },
        ClockSkewLeeway: "90s",
        JWKSURL: `http://127.0.0.1:1/${v}`,
      }),
    }),
    optional: (v) => ({ description: v, display_name: v, max_token_ttl: "10m", token_locality: "global" }),
    deletion: () => ["DELETE /v1/acl/auth-method/workloads"],
  },
  {
    type: "consul_acl_binding_rule",
    required: (v) => ({
      auth_method: ref("consul_acl_auth_method", "name", "base"),
      bind_type: "templated-policy",
      bind_name: "builtin/service",
      bind_vars: [{ name: v }],
    }),
    optional: (v) => ({ description: v, selector: `value.job == ${v}` }),
    deletion: byID("acl/binding-rule").deletion,
  },
  {
    type: "consul_acl_policy",
    required: (v) => ({ name: "policy", rules: `key "${v}" { policy = "read" }` }),
    optional: (v) => ({ description: v, datacenters: ["dc1"] }),
    ...byID("acl/policy"),
  },
  {
    type: "consul_acl_role",
    required: () => ({ name: "role" }),
    optional: (v) => ({ ...grants(v), policies: [ref("consul_acl_policy", "id", v)] }),
    ...byID("acl/role"),
  },
  {
    type: "consul_acl_token",
    required: () => ({ local: true }),
    optional: (v) => ({
      ...grants(v),
      policies: ["global-management", ref("consul_acl_policy", "name", v)],
      roles: [ref("consul_acl_role", "name", v)],
    }),
    ...byID("acl/token"),
  },
  {
    type: "consul_acl_role_policy_attachment",
    required: (v) => ({ role_id: ref("consul_acl_role", "id", "holder"), policy: ref("consul_acl_policy", "name", v) }),
    importID: same,
    deletion: (id) => [`PUT /v1/acl/role/${id.split(":")[0]}`, { Name: "holder" }],
  },
  {
    type: "consul_acl_token_policy_attachment",
    required: (v) => ({
      token_id: ref("consul_acl_token", "id", "policies"),
      policy: ref("consul_acl_policy", "name", v),
    }),
    importID: same,
    deletion: (id) => [`PUT /v1/acl/token/${id.split(":")[0]}`, {}],
  },
  {
    type: "consul_acl_token_role_attachment",
    required: (v) => ({ token_id: ref("consul_acl_token", "id", "roles"), role: ref("consul_acl_role", "name", v) }),
    importID: same,
    deletion: (id) => [`PUT /v1/acl/token/${id.split(":")[0]}`, {}],
  },
  // The provider does not notice when this one is deleted, with the real Consul either.
  {
    type: "consul_agent_service",
    required: (v) => ({ name: "local", address: "127.0.0.1", port: 80, tags: [v] }),
  },
  {
    type: "consul_autopilot_config",
    required: () => ({}),
    optional: (v) => ({ redundancy_zone_tag: v, upgrade_version_tag: v, max_trailing_logs: 300 }),
  },
  {
    type: "consul_catalog_entry",
    required: (v) => ({
      node: "entry",
      address: "127.0.0.31",
      service: [{ id: "entry", name: "entry", port: 80, tags: [v] }],
    }),
    deletion: deregistration({ Node: "entry" }),
  },
  {
    type: "consul_config_entry",
    required: (v) => ({
      kind: "proxy-defaults",
      name: "global",
      config_json: JSON.stringify({
        Config: { snake_case: v },
        AccessLogs: {},
        Expose: {},
        MeshGateway: {},
        TransparentProxy: {},
      }),
    }),
    importID: () => "proxy-defaults/global",
    deletion: () => ["DELETE /v1/config/proxy-defaults/global"],
  },
  // The provider plans to remove the three blocks that Consul always returns, unless the configuration has them.
  entry("service-defaults", () => ({
    protocol: "http",
    expose: [{ checks: true }],
    mesh_gateway: [{ mode: "local" }],
    transparent_proxy: [{ dialed_directly: true, outbound_listener_port: 15_001 }],
  })),
  {
    type: "consul_intention",
    required: (v) => ({ source_name: v, destination_name: "db", action: v === "a" ? "allow" : "deny" }),
    optional: (v) => ({ description: v, meta: { team: v } }),
    ...byID("connect/intentions"),
  },
  {
    type: "consul_certificate_authority",
    required: (v) => ({
      connect_provider: "consul",
      config_json: JSON.stringify({ LeafCertTTL: v === "a" ? "24h" : "48h" }),
    }),
    importID: same,
  },
  entry("service-intentions", (v) => ({ sources: [{ name: v, action: "allow", precedence: 9, type: "consul" }] })),
  entry(
    "service-resolver",
    (v) => ({
      connect_timeout: "15s",
      request_timeout: "1m0s",
      subsets: [{ name: v, filter: "", only_passing: true }],
    }),
    (v) => ({ default_subset: v }),
  ),
  entry("service-router", (v) => ({
    routes: [
      {
        match: [{ http: [{ path_prefix: `/${v}` }] }],
        destination: [{ service: v, request_timeout: "5s", idle_timeout: "5s" }],
      },
    ],
  })),
  entry("service-splitter", (v) => ({
    splits: [{ service: v, weight: 100, request_headers: [{ set: { x: v } }], response_headers: [{ remove: ["x"] }] }],
  })),
  {
    type: "consul_key_prefix",
    required: (v) => ({ path_prefix: "prefix/", subkeys: { one: v, "two/three": v } }),
    importID: () => "prefix/",
    deletion: () => ["DELETE /v1/kv/prefix/?recurse"],
  },
  {
    type: "consul_keys",
    required: (v) => ({ key: [{ path: "single", value: v, flags: 3, delete: true }] }),
    deletion: () => ["DELETE /v1/kv/single"],
  },
  {
    type: "consul_node",
    required: () => ({ name: "outside", address: "127.0.0.32" }),
    optional: (v) => ({ meta: { rack: v } }),
    importID: () => "outside",
    deletion: deregistration({ Node: "outside" }),
  },
  {
    type: "consul_prepared_query",
    required: () => ({ name: "query", service: "web" }),
    optional: (v) => ({
      tags: [v],
      near: "_agent",
      only_passing: true,
      node_meta: { rack: v },
      dns: [{ ttl: "90s" }],
      failover: [v === "a" ? { targets: [{ datacenter: "dc2" }] } : { nearest_n: 2, datacenters: ["dc2"] }],
    }),
    ...byID("query"),
  },
  {
    type: "consul_service",
    // The provider never deregisters a check, so that block cannot be removed.
    required: (v) => ({
      name: "external",
      node: ref("consul_node", "name", "base"),
      port: 80,
      check: [
        {
          check_id: "c",
          name: v,
          status: "passing",
          http: "http://127.0.0.1:1",
          interval: "5s",
          timeout: "1s",
          header: [{ name: "x", value: [v] }],
        },
      ],
    }),
    optional: (v) => ({ tags: [v], meta: { team: v } }),
    deletion: deregistration({ Node: "base", ServiceID: "external" }),
  },
];

/** The data sources, with the arguments for reading the resources above. */
export const DATA_SOURCES = {
  consul_acl_auth_method: { name: "workloads" },
  consul_acl_policy: { name: "policy" },
  consul_acl_role: { name: "role" },
  consul_acl_token: { accessor_id: ref("consul_acl_token", "id") },
  consul_acl_token_secret_id: { accessor_id: ref("consul_acl_token", "id") },
  consul_agent_config: {},
  consul_agent_self: {},
  consul_autopilot_health: {},
  consul_catalog_nodes: {},
  consul_catalog_service: { name: "external" },
  consul_catalog_services: {},
  consul_config_entry: { kind: "proxy-defaults", name: "global" },
  consul_datacenters: {},
  consul_key_prefix: { path_prefix: "prefix/" },
  consul_keys: { key: [{ name: "single", path: "single" }] },
  consul_nodes: {},
  consul_service: { name: "external" },
  consul_service_health: { name: "external" },
  consul_services: {},
};

/** Resources of peering and of Consul Enterprise. */
export const UNSUPPORTED = {
  consul_admin_partition: { name: "p" },
  consul_config_entry_v2_exported_services: {
    name: "e",
    kind: "ExportedServices",
    partition: "default",
    namespace: "default",
  },
  consul_license: { license: "l" },
  consul_namespace: { name: "n" },
  consul_namespace_policy_attachment: { namespace: "n", policy: "a" },
  consul_namespace_role_attachment: { namespace: "n", role: "a" },
  consul_network_area: { peer_datacenter: "dc2" },
  consul_peering: { peer_name: "p", peering_token: "t" },
  consul_peering_token: { peer_name: "p" },
};
