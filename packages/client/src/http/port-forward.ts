// Connects a WebSocket to a port of an allocation. The caller names only the port, and never an address.
import { connect, type Socket } from "node:net";

import { Semaphore } from "@steppe/shared";
import { joinTunnel, TUNNEL_MESSAGE_BYTES_MAX } from "@steppe/shared/tunnel";
import type { Task } from "@steppe/structs";

import { errors } from "../errors/index.js";
import { connectInNamespace } from "../network/namespace-connection.js";
import { namespaceFile } from "../network/namespace.js";
import type { NodeNetworks } from "../network/node-networks.js";
import type { AllocationRunner } from "../runners/allocation-runner.js";
import { taskPorts } from "../tasks/task-resources.js";
import { jsonResponse, type NodeRequest, type NodeResponse, UPGRADED } from "./message.js";

const CONNECT_TIMEOUT_MS = 10_000;
/** Each takes a process for a moment. */
const NAMESPACE_CONNECTS_MAX = 4;

type Running = Pick<AllocationRunner, "allocation" | "group" | "tasks" | "networkStatus">;

interface PortTarget {
  readonly hosts: readonly string[];
  readonly port: number;
  /** The connection is made in the group's network namespace. */
  readonly isInside?: boolean;
}

const isContainer = ({ Driver }: Task): boolean => Driver === "docker" || Driver === "podman";

/**
 * Where a port's number or label leads. A network of the allocation's own has only its ports. In the node's network a
 * port must be allocated, and a task must be able to listen on it: any job can reserve the port of another program.
 * @throws `taskNotRunning`, `unknownPort`
 */
export function portTarget({ allocation, group, tasks, networkStatus }: Running, wanted: string): PortTarget {
  const running = group.Tasks.filter(({ Name }) => tasks.get(Name)?.handle);
  if (running.length === 0) throw errors.taskNotRunning();
  const number = /^[1-9]\d{0,4}$/.test(wanted) && Number(wanted) <= 0xffff ? Number(wanted) : undefined;
  const ports = running
    .flatMap((task) => taskPorts(allocation, task))
    .map((port) => ({ ...port, inner: port.to > 0 ? port.to : port.hostPort }));
  const given = ports.find(({ label, inner }) => label === wanted || inner === number);
  const port = given?.inner ?? number;
  const unknown = (): Error =>
    errors.unknownPort({ ports: [...new Set(ports.map(({ label }) => label))].slice(0, 20).join(", ") || "no labels" });
  if (port === undefined) throw unknown();
  // Loopback comes last, because databases let its callers in without a password.
  if (!["", "host"].includes(group.Networks?.[0]?.Mode ?? ""))
    return { hosts: [networkStatus.Address, "127.0.0.1", "::1"].filter(Boolean), port, isInside: true };
  const addressOf = ({ Name }: Task): string[] => [tasks.get(Name)?.handle?.address ?? ""].filter(Boolean);
  const publisher = given && running.find((task) => [task.Config?.["ports"]].flat().includes(given.label));
  if (publisher && addressOf(publisher).length > 0) return { hosts: addressOf(publisher), port };
  // A rootless engine's default network has no address that the node reaches.
  const listensOnNode = (task: Task): boolean =>
    !isContainer(task) ||
    task.Config?.["network_mode"] === "host" ||
    (task === publisher && !task.Config?.["network_mode"]);
  if (given && running.some(listensOnNode)) return { hosts: [given.hostIP], port: given.hostPort };
  const hosts = running.flatMap(addressOf);
  if (hosts.length === 0) throw unknown();
  return { hosts, port };
}

export class PortForwards {
  readonly #connects = new Semaphore(NAMESPACE_CONNECTS_MAX);

  constructor(private readonly networks: Pick<NodeNetworks, "programs">) {}

  async serve(runner: AllocationRunner, { query, upgrade }: NodeRequest): Promise<NodeResponse | typeof UPGRADED> {
    const target = portTarget(runner, query.get("port") ?? "");
    if (upgrade === undefined) return jsonResponse({ Index: 0 });
    const { WebSocketServer } = await import("ws");
    const socket = await (target.isInside ? this.#connectInside(runner.id, target) : connectFromNode(target));
    if (socket === undefined) throw errors.portClosed({ port: target.port });
    socket.allowHalfOpen = true;
    let isJoined = false;
    const options = { noServer: true, perMessageDeflate: false, maxPayload: TUNNEL_MESSAGE_BYTES_MAX };
    // This calls back at once, unless the handshake is invalid or the caller has left.
    new WebSocketServer(options).handleUpgrade(upgrade.message, upgrade.socket, upgrade.head, (tunnel) => {
      isJoined = true;
      joinTunnel(tunnel, socket);
    });
    if (!isJoined) socket.destroy();
    return UPGRADED;
  }

  #connectInside(allocationId: string, target: PortTarget): Promise<Socket | undefined> {
    const { programs } = this.networks;
    if (typeof programs === "string") throw errors.networkFailed({ reason: programs });
    const inside = { ...target, nsenter: programs.nsenter, file: namespaceFile(allocationId) };
    return this.#connects.run(() => connectInNamespace(inside, CONNECT_TIMEOUT_MS));
  }
}

async function connectFromNode({ hosts, port }: PortTarget): Promise<Socket | undefined> {
  for (const host of hosts) {
    const socket = connect({ host, port, timeout: CONNECT_TIMEOUT_MS });
    const isOpen = await new Promise<boolean>((resolve) => {
      for (const event of ["connect", "error", "timeout"]) socket.on(event, () => resolve(event === "connect"));
    });
    if (isOpen) return socket.setTimeout(0);
    socket.destroy();
  }
  return undefined;
}
