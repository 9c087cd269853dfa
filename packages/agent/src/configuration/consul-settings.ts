import { block, duration, named, port, text, texts, toggle } from "@steppe/structs/setting";

/** The `consul_api` block: the Consul-compatible API and its DNS interface. */
export const CONSUL_API = block({
  enabled: toggle(undefined, "Enable this API", { otherwise: "`true` with `-dev`" }),
  enable_script_checks: toggle(false, "Let checks run programs"),
  translate_wan_addrs: toggle(false, "Show nodes of other regions with their `wan` addresses"),
  acl_token: text("", "The token for requests without one", { secret: true }),
  check_update_interval: duration("5m", "How often the catalog learns a check's new output if its status is the same"),
  address: text(undefined, "The address to listen on", {
    addresses: true,
    otherwise: "`bind_addr`, or `127.0.0.1` if that is all",
  }),
  port: port(8500, "The port to listen on"),
  dns: block({
    enabled: toggle(undefined, "Answer DNS queries", { otherwise: "`true`" }),
    address: text(undefined, "The address to listen on", { addresses: true, otherwise: "the API's" }),
    port: port(8600, "The port, UDP and TCP"),
    acl_token: text(
      "",
      "The token for DNS queries only. Without it they use the API's `acl_token`, or else [a policy](../running-jobs/service-discovery.md#dns-with-acls)",
      { secret: true },
    ),
    domain: text("consul", "The domain of all names"),
    node_ttl: duration("0s", "How long clients may cache nodes"),
    service_ttl: named(duration("0s", ""), "The same for each service; `*` is any"),
    only_passing: toggle(false, "Leave out services with warnings"),
    recursors: texts([], "Name servers for names outside the domain, tried in this order", { addresses: true }),
    recursor_timeout: duration("2s", "How long to wait for each of them"),
  }),
});
