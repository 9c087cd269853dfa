import {
  type BlockSpec,
  bool,
  duration,
  durationOrNull,
  freeform,
  extension,
  int,
  intOrNull,
  ints,
  list,
  mapped,
  one,
  text,
  textMap,
  texts,
  textsMap,
} from "./block.js";
import { IDENTITY } from "./policies.js";
import { LOGS, RESOURCES, VOLUME_MOUNT } from "./task-blocks.js";

const CHECK_RESTART: BlockSpec = {
  attributes: {
    limit: int("Limit"),
    grace: durationOrNull("Grace", 1e9),
    ignore_warnings: bool("IgnoreWarnings"),
  },
};

const CHECK: BlockSpec = {
  attributes: {
    name: text("Name"),
    type: text("Type"),
    command: text("Command"),
    args: texts("Args"),
    path: text("Path"),
    protocol: text("Protocol"),
    port: text("PortLabel"),
    expose: bool("Expose"),
    address_mode: text("AddressMode"),
    advertise: text("Advertise"),
    interval: duration("Interval"),
    timeout: duration("Timeout"),
    initial_status: text("InitialStatus"),
    notes: text("Notes"),
    tls_server_name: text("TLSServerName"),
    tls_skip_verify: bool("TLSSkipVerify"),
    header: textsMap("Header"),
    method: text("Method"),
    grpc_service: text("GRPCService"),
    grpc_use_tls: bool("GRPCUseTLS"),
    task: text("TaskName"),
    success_before_passing: int("SuccessBeforePassing"),
    failures_before_critical: int("FailuresBeforeCritical"),
    failures_before_warning: int("FailuresBeforeWarning"),
    container_healthcheck: extension(bool("ContainerHealthcheck")),
    body: text("Body"),
    on_update: text("OnUpdate"),
  },
  blocks: { check_restart: one("CheckRestart", CHECK_RESTART) },
};

const UPSTREAM: BlockSpec = {
  attributes: {
    destination_name: text("DestinationName"),
    destination_namespace: text("DestinationNamespace"),
    destination_peer: text("DestinationPeer"),
    destination_partition: text("DestinationPartition"),
    destination_type: text("DestinationType"),
    local_bind_port: int("LocalBindPort"),
    local_bind_address: text("LocalBindAddress"),
    local_bind_socket_path: text("LocalBindSocketPath"),
    local_bind_socket_mode: text("LocalBindSocketMode"),
    datacenter: text("Datacenter"),
    config: freeform("Config"),
  },
  blocks: { mesh_gateway: one("MeshGateway", { attributes: { mode: text("Mode") } }) },
};

const EXPOSE_PATH: BlockSpec = {
  attributes: {
    path: text("Path"),
    protocol: text("Protocol"),
    local_path_port: int("LocalPathPort"),
    listener_port: text("ListenerPort"),
  },
};

const PROXY: BlockSpec = {
  attributes: {
    local_service_address: text("LocalServiceAddress"),
    local_service_port: int("LocalServicePort"),
    config: freeform("Config"),
  },
  blocks: {
    upstreams: list("Upstreams", UPSTREAM),
    expose: one("Expose", { blocks: { path: list("Paths", EXPOSE_PATH) } }),
    transparent_proxy: one("TransparentProxy", {
      attributes: {
        uid: text("UID"),
        outbound_port: int("OutboundPort"),
        exclude_inbound_ports: texts("ExcludeInboundPorts"),
        exclude_outbound_ports: ints("ExcludeOutboundPorts"),
        exclude_outbound_cidrs: texts("ExcludeOutboundCIDRs"),
        exclude_uids: texts("ExcludeUIDs"),
        no_dns: bool("NoDNS"),
      },
    }),
  },
  constants: { ExposeConfig: null },
};

const GATEWAY_TLS: BlockSpec = {
  attributes: {
    enabled: bool("Enabled"),
    tls_min_version: text("TLSMinVersion"),
    tls_max_version: text("TLSMaxVersion"),
    cipher_suites: texts("CipherSuites"),
  },
  blocks: {
    sds: one("SDS", { attributes: { cluster_name: text("ClusterName"), cert_resource: text("CertResource") } }),
  },
};

const HTTP_HEADERS: BlockSpec = {
  attributes: { add: textMap("Add"), set: textMap("Set"), remove: texts("Remove") },
};

const INGRESS_SERVICE: BlockSpec = {
  attributes: {
    name: text("Name"),
    hosts: texts("Hosts"),
    max_connections: intOrNull("MaxConnections"),
    max_pending_requests: intOrNull("MaxPendingRequests"),
    max_concurrent_requests: intOrNull("MaxConcurrentRequests"),
  },
  blocks: {
    tls: one("TLS", GATEWAY_TLS),
    request_headers: one("RequestHeaders", HTTP_HEADERS),
    response_headers: one("ResponseHeaders", HTTP_HEADERS),
  },
};

const GATEWAY: BlockSpec = {
  blocks: {
    proxy: one("Proxy", {
      attributes: {
        connect_timeout: durationOrNull("ConnectTimeout", 5e9),
        envoy_gateway_bind_tagged_addresses: bool("EnvoyGatewayBindTaggedAddresses"),
        envoy_gateway_no_default_bind: bool("EnvoyGatewayNoDefaultBind"),
        envoy_dns_discovery_type: text("EnvoyDNSDiscoveryType"),
        config: freeform("Config"),
      },
      blocks: {
        envoy_gateway_bind_addresses: mapped("EnvoyGatewayBindAddresses", {
          labels: ["Name"],
          attributes: { address: text("Address"), port: int("Port") },
        }),
      },
    }),
    ingress: one("Ingress", {
      blocks: {
        tls: one("TLS", GATEWAY_TLS),
        listener: list("Listeners", {
          attributes: { port: int("Port"), protocol: text("Protocol", "tcp") },
          blocks: { service: list("Services", INGRESS_SERVICE) },
        }),
      },
    }),
    terminating: one("Terminating", {
      blocks: {
        service: list("Services", {
          attributes: {
            name: text("Name"),
            ca_file: text("CAFile"),
            cert_file: text("CertFile"),
            key_file: text("KeyFile"),
            sni: text("SNI"),
          },
        }),
      },
    }),
    mesh: one("Mesh", {}),
  },
};

const SIDECAR_TASK: BlockSpec = {
  attributes: {
    name: text("Name"),
    driver: text("Driver"),
    user: text("User"),
    config: freeform("Config"),
    env: textMap("Env"),
    meta: textMap("Meta"),
    kill_timeout: durationOrNull("KillTimeout"),
    shutdown_delay: durationOrNull("ShutdownDelay"),
    kill_signal: text("KillSignal"),
  },
  blocks: {
    resources: one("Resources", RESOURCES),
    logs: one("LogConfig", LOGS),
    volume_mount: list("VolumeMounts", VOLUME_MOUNT),
  },
};

const CONNECT: BlockSpec = {
  attributes: { native: bool("Native") },
  blocks: {
    gateway: one("Gateway", GATEWAY),
    sidecar_service: one("SidecarService", {
      attributes: {
        tags: texts("Tags"),
        port: text("Port"),
        disable_default_tcp_check: bool("DisableDefaultTCPCheck"),
        meta: textMap("Meta"),
      },
      blocks: { proxy: one("Proxy", PROXY) },
    }),
    sidecar_task: one("SidecarTask", SIDECAR_TASK),
  },
};

export const SERVICE: BlockSpec = {
  attributes: {
    name: text("Name"),
    tags: texts("Tags"),
    canary_tags: texts("CanaryTags"),
    enable_tag_override: bool("EnableTagOverride"),
    port: text("PortLabel"),
    address_mode: text("AddressMode", "auto"),
    address: text("Address"),
    meta: textMap("Meta"),
    canary_meta: textMap("CanaryMeta"),
    tagged_addresses: textMap("TaggedAddresses"),
    task: text("TaskName"),
    on_update: text("OnUpdate", "require_healthy"),
    provider: text("Provider", "consul"),
    cluster: text("Cluster", "default"),
    kind: text("Kind"),
    https: extension(texts("HTTPS")),
  },
  blocks: {
    check: list("Checks", CHECK),
    check_restart: one("CheckRestart", CHECK_RESTART),
    connect: one("Connect", CONNECT),
    identity: one("Identity", IDENTITY),
    weights: one("Weights", { attributes: { passing: int("Passing", 1), warning: int("Warning", 1) } }),
  },
};
