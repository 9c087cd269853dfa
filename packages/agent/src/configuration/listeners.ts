import { isIP } from "node:net";

import type { ClientOptions } from "@steppe/client";

import type { Configuration } from "./resolve.js";

/** Every port on which an agent with this configuration listens. A host name counts as all addresses. */
export function agentListeners({
  bind,
  server,
  consulApi,
  controllerApi,
}: Configuration): NonNullable<ClientOptions["listeners"]> {
  const byProtocol = {
    tcp: [bind.http, server && bind.rpc, server && bind.serf, consulApi, consulApi?.dns, controllerApi],
    udp: [consulApi?.dns],
  };
  return (["tcp", "udp"] as const).flatMap((protocol) =>
    byProtocol[protocol].flatMap((listener) =>
      listener?.port ? { protocol, address: isIP(listener.host) ? listener.host : "::", port: listener.port } : [],
    ),
  );
}
