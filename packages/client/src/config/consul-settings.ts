import { block, duration, integer, text, toggle, unused } from "@steppe/structs/setting";

const NO_ADVERTISING = "only servers register themselves in Consul, with a check of their own and no tags";
const NO_MESH = "the mesh does not use Consul's proxies";
const NODE_TOKEN = "a node uses consul.token for all services and templates";

const ROWS = block(
  {
    address: text(undefined, "The node's Consul agent: `HOST:PORT`, or a URL with `http` or `https`", {
      otherwise: "none; jobs use the built-in catalog",
    }),
    enabled: toggle(undefined, "Use the Consul at `address` instead of the built-in catalog", {
      otherwise:
        "`true`, [unless the agent already uses the built-in catalog](../moving-in/existing-consul.md#which-catalog)",
    }),
    token: text(undefined, "The ACL token for services and templates", {
      secret: true,
      otherwise: "`CONSUL_HTTP_TOKEN`",
    }),
    auth: text("", "`USER:PASSWORD` for HTTP basic authentication", { secret: true }),
    ssl: toggle(false, "Use HTTPS if `address` has no scheme"),
    verify_ssl: toggle(true, "Verify Consul's certificate"),
    ca_file: text(undefined, "The CA certificate", { otherwise: "Node's trusted CAs" }),
    cert_file: text(undefined, "The node's client certificate"),
    key_file: text(undefined, "The certificate's key", { secret: true }),
    tls_server_name: text(undefined, "The name in Consul's certificate", { otherwise: "the host of `address`" }),
    timeout: duration("5s", "Time limit for a request, except blocking queries"),
    max_watches: integer(
      100,
      "The node's [blocking queries](../moving-in/existing-consul.md#connections) for templates",
    ),
    name: text("default", "The Consul cluster. A block with another name is not used"),
    namespace: unused("anything", "only Consul's default namespace is used", { always: "default" }),
    auto_advertise: toggle(
      true,
      "Register a server in Consul, so that [agents find it](../operating/cluster.md#finding-the-servers)",
    ),
    checks_use_advertise: unused("anything", NO_ADVERTISING),
    client_auto_join: toggle(true, "A node without `servers` looks for them in Consul"),
    client_service_name: unused("anything", NO_ADVERTISING),
    server_auto_join: toggle(true, "A server without `retry_join` looks for the others in Consul"),
    server_service_name: text("nomad", "Servers register under this name with `-steppe` appended"),
    tags: unused("anything", NO_ADVERTISING),
    grpc_address: unused("anything", NO_MESH),
    grpc_ca_file: unused("anything", NO_MESH),
    share_ssl: unused("anything", NO_MESH),
    service_auth_method: unused("anything", NODE_TOKEN),
    service_identity: unused("anything", NODE_TOKEN),
    task_auth_method: unused("anything", NODE_TOKEN),
    task_identity: unused("anything", NODE_TOKEN),
  },
  "A [Consul that already exists](../moving-in/existing-consul.md)",
);

/** The agent's `consul` block. Released versions accepted any key in it, so an unknown key only causes a warning. */
export const CONSUL: typeof ROWS = { ...ROWS, additionalProperties: true };

export type ConsulSettings = ReturnType<typeof CONSUL.settle>;
