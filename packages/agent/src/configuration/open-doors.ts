import { EVERY_ADDRESS, type Configuration } from "./resolve.js";

const LOOPBACK = /^(127\.|::1$|localhost$)/;

/**
 * What an agent says of itself at its start where strangers can reach it: who reaches an API of a server without ACLs may run commands on every
 * node. Undefined where nothing is open.
 */
export function openDoors({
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
  const doors = [bind.http, consulApi, controllerApi, rpc].filter(
    (door) => door !== undefined && !LOOPBACK.test(door.host),
  );
  if (doors.length === 0) return undefined;
  const where = doors.map(
    (door) => `${EVERY_ADDRESS.has(door?.host ?? "") ? "any address" : door?.host}:${door?.port}`,
  );
  return `Whoever reaches ${where.join(", ")} may run commands on all nodes: set acl { enabled = true }, or bind_addr = "127.0.0.1" (docs/security.md)`;
}
