import { EVERY_ADDRESS, type Configuration } from "./resolve.js";

const LOOPBACK = /^(127\.|::1$|localhost$)/;

/**
 * A start-up warning if a server without ACLs listens beyond loopback, because any client that reaches it can run
 * commands on every node. Undefined if nothing is exposed.
 */
export function exposureWarning({
  server,
  settings,
  bind,
  tls,
  consulApi,
  controllerApi,
}: Configuration): string | undefined {
  if (server === undefined || settings.acl.enabled) return undefined;
  // Without certificates, anybody can act as a server or a node agent on the RPC port.
  const rpc = tls?.rpc === true ? undefined : bind.rpc;
  const exposed = [bind.http, consulApi, controllerApi, rpc].filter(
    (listener) => listener !== undefined && !LOOPBACK.test(listener.host),
  );
  if (exposed.length === 0) return undefined;
  const where = exposed.map((listener) =>
    EVERY_ADDRESS.has(listener?.host ?? "") ? `port ${listener?.port}` : `${listener?.host}:${listener?.port}`,
  );
  return `Anyone who can connect to ${where.join(", ")} on this machine can run commands on all nodes: set acl { enabled = true }, or bind_addr = "127.0.0.1" (docs/operating/cluster.md)`;
}
