const NO_EFFECT = ["", "No effect."] as const;
const REFUSED = ["", "Refused."] as const;

/** The part of `JOB_FILE_MANUAL` for the `connect` block. */
export const MESH_BLOCKS_MANUAL = {
  connect: {
    parentBlocks: "a group's `service`",
    about:
      "Puts the service into the [mesh](../running-jobs/service-mesh.md), with `sidecar_service`, `gateway` or `native`.",
    fields: { native: ["`false`", "The task speaks the mesh's TLS itself."] },
  },
  sidecar_service: {
    parentBlocks: "`connect`",
    about: "Adds a proxy to the group, and registers it as `SERVICE-sidecar-proxy`.",
    fields: {
      port: ["`connect-proxy-SERVICE`", "The label of the port on which it accepts other services."],
      tags: ["the service's", "Tags."],
      meta: ["the service's", "Metadata."],
      disable_default_tcp_check: ["`false`", "Do not check that the proxy listens."],
    },
  },
  proxy: {
    parentBlocks: "`sidecar_service`, `gateway`",
    about: "Settings of the proxy.",
    fields: {
      local_service_address: ["`127.0.0.1`", "Sidecar: where the application listens."],
      local_service_port: ["the service's", "Sidecar: its port."],
      config: ["", "`envoy_prometheus_bind_addr` is the address of the metrics page. Other keys have no effect."],
      connect_timeout: ["`5s`", "Gateway: the time that one instance has to answer."],
      envoy_gateway_no_default_bind: ["`false`", "Gateway: listen only on `envoy_gateway_bind_addresses`."],
      envoy_gateway_bind_tagged_addresses: NO_EFFECT,
      envoy_dns_discovery_type: NO_EFFECT,
    },
  },
  upstreams: {
    parentBlocks: "a sidecar's `proxy`",
    about: "A local port that leads to another service.",
    fields: {
      destination_name: ["", "The service."],
      local_bind_port: ["", "The port."],
      local_bind_address: ["`127.0.0.1`", "Its address."],
      config: ["", "`connect_timeout_ms`, 5000 by default, is the time that one instance has to answer."],
      datacenter: ["", "Only the job's region."],
      destination_type: ["`service`", "Only `service`."],
      destination_namespace: ["`default`", "Only `default`."],
      destination_partition: ["`default`", "Only `default`."],
      destination_peer: REFUSED,
      local_bind_socket_path: REFUSED,
      local_bind_socket_mode: NO_EFFECT,
    },
  },
  path: {
    parentBlocks: "`expose` in a sidecar's `proxy`",
    about: "An HTTP path that the sidecar serves without TLS or intentions.",
    fields: {
      path: ["", "The exact path."],
      listener_port: ["", "The label of the port on which it is served."],
      local_path_port: ["the service's", "The application's port."],
      protocol: ["`http`", "`http` or `http2`."],
    },
  },
  transparent_proxy: {
    parentBlocks: "a sidecar's `proxy`",
    about: "Lets tasks call `SERVICE.virtual.consul`, and closes their ports to callers outside the mesh.",
    fields: {
      exclude_inbound_ports: ["", "Ports that stay open, by label or number."],
      exclude_outbound_ports: ["", "Ports of virtual addresses that do not lead to the sidecar."],
      exclude_outbound_cidrs: ["", "Virtual addresses that do not lead to it."],
      exclude_uids: ["", "Users whose connections do not lead to it."],
      outbound_port: ["`15001`", "The sidecar's port for virtual addresses."],
      no_dns: ["`false`", "Leave the tasks' name servers as they are."],
      uid: NO_EFFECT,
    },
  },
  sidecar_task: {
    parentBlocks: "`connect`",
    about: "Changes the proxy's task. It can also have `resources` (250 MHz and 128 MB by default) and `logs`.",
    fields: {
      name: ["`connect-proxy-SERVICE`", "The task's name."],
      meta: ["", "As in `task`."],
      kill_timeout: ["`5s`", "As in `task`."],
      kill_signal: ["`SIGTERM`", "As in `task`."],
      shutdown_delay: ["`5s`", "The delay of the main tasks, if neither they nor the group have one."],
      config: ["", "An image or a command is refused. Other keys have no effect."],
      driver: NO_EFFECT,
      user: NO_EFFECT,
      env: NO_EFFECT,
    },
  },
  listener: {
    parentBlocks: "`ingress` in `gateway`",
    about: "A port on which a gateway forwards connections into the mesh. Its one `service` block has only a `name`.",
    fields: { port: ["", "The port, inside the group's network."], protocol: ["`tcp`", "Only `tcp`."] },
  },
  envoy_gateway_bind_addresses: {
    parentBlocks: "a gateway's `proxy`",
    about: "An address on which every listener is opened.",
    fields: { address: ["", "An IP address."], port: ["", "Ignored: each listener has its own."] },
  },
} as const;
