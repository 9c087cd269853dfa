import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";

import { errorMessage } from "@steppe/shared";
import { joinTunnel, TUNNEL_MESSAGE_BYTES_MAX } from "@steppe/shared/tunnel";
import { isServing } from "@steppe/structs/outcomes";
import { WebSocket } from "ws";

import { errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";
import { targetJob } from "../../objects/target.js";
import { type ApiRequest, byId, type NamespacedId } from "../../request.js";
import { commandFor } from "../../waiting/verdict.js";
import { upgradeError } from "./allocation-exec.js";

const LOOPBACK = "127.0.0.1";
const HANDSHAKE_TIMEOUT_MS = 30_000;
const COPIES_MAX = 10;

type PortRequest = ApiRequest<"forwardAllocationPort">;

interface Target {
  readonly job: NamespacedId;
  readonly group: string;
  /** A number or a label. */
  readonly port: string;
  /** The copies whose last attempt has failed. They come later, so that a silent node delays only one connection. */
  readonly failed: Set<string>;
}

/** Listens on this machine's loopback until it is interrupted. */
export async function forwardPort(invocation: Invocation): Promise<number> {
  const { api, args, out } = invocation;
  const { local, port } = parsePorts(args.at(-1) ?? "");
  const job = await targetJob(invocation, invocation.arg(0));
  const target = { job, group: await groupOf(invocation, job), port, failed: new Set<string>() };
  await withCopy(invocation, target, async (request) => {
    if (await api.find("forwardAllocationPort", request)) return;
    throw errors.invalid({ reason: "the allocation has just ended, or the servers need an upgrade to forward ports" });
  });
  const sockets = new Set<Socket>();
  const server = createServer({ allowHalfOpen: true, pauseOnConnect: true }, (socket) => {
    sockets.add(socket);
    socket.on("error", () => socket.destroy()).on("close", () => sockets.delete(socket));
    const connect = (request: PortRequest): Promise<void> =>
      api.openRepeatably((abandoned) => openTunnel(invocation, request, socket, abandoned));
    withCopy(invocation, target, connect).catch((error: unknown) => {
      invocation.note(`A connection has failed: ${errorMessage(error)}`);
      if (!socket.destroyed) socket.resetAndDestroy();
    });
  });
  await once(server.listen(local, LOOPBACK), "listening").catch((error: unknown) => {
    const reason = `${errorMessage(error)}. Choose another local port with LOCAL:${port}, or a free one with :${port}`;
    throw errors.invalid({ reason }, error);
  });
  const address = `${LOOPBACK}:${(server.address() as AddressInfo).port}`;
  out.line(`Forwarding ${address} to port ${port} of ${target.group} in job "${job.ID}". Ctrl-C ends it`);
  await once(process, "SIGINT");
  server.close();
  for (const socket of sockets) socket.destroy();
  return 0;
}

function parsePorts(text: string): { local: number; port: string } {
  const [, given, port = ""] = /^(?:(\d*):)?([\w.-]+)$/.exec(text) ?? [];
  const local = Number(given ?? (/^\d+$/.test(port) ? port : 0));
  if (port === "" || local > 0xffff)
    throw errors.usage({ expected: "a port such as 5432, 15432:5432 or 8080:http", command: "steppe port-forward" });
  return { local, port };
}

async function groupOf({ api, args }: Invocation, job: NamespacedId): Promise<string> {
  const { TaskGroups: groups } = await api.request("getJob", byId(job));
  const given = args.length > 2 ? args[1] : undefined;
  // A Compose service that shares another's network is a task of that one's group.
  const having = groups.filter(({ Tasks }) => Tasks.some(({ Name }) => Name === (given ?? Name)));
  const group = groups.find(({ Name }) => Name === given) ?? (having.length === 1 ? having[0] : undefined);
  if (group) return group.Name;
  if (given === undefined && groups.some(({ Name }) => Name === args[1]))
    throw errors.usage({ expected: `a port after ${args[1]}, such as 15432:5432`, command: "steppe port-forward" });
  const names = groups.map(({ Name }) => Name).join(", ");
  throw errors.invalid({ reason: `name one of the groups of job "${job.ID}" before the port: ${names}` });
}

/** Tries the copies of that moment, from the oldest healthy one, so the command outlasts releases and failures. */
async function withCopy<T>(
  { api }: Invocation,
  { job, group, port, failed }: Target,
  attempt: (request: PortRequest) => Promise<T>,
): Promise<T> {
  const copies = (await api.request("listJobAllocations", byId(job)))
    .filter((each) => each.TaskGroup === group && each.ClientStatus === "running" && each.DesiredStatus === "run")
    .sort(
      (a, b) =>
        Number(isServing(b)) - Number(isServing(a)) ||
        Number(failed.has(a.ID)) - Number(failed.has(b.ID)) ||
        a.CreateIndex - b.CreateIndex,
    );
  let failure: Error | undefined;
  for (const copy of copies.slice(0, COPIES_MAX)) {
    try {
      const result = await attempt(byId(copy, { port }));
      failed.delete(copy.ID);
      return result;
    } catch (error) {
      failed.add(copy.ID);
      failure ??= error as Error;
    }
  }
  throw failure ?? errors.invalid({ reason: `no copy of ${group} runs. See ${commandFor("why", job)}` });
}

/** It fails only before the socket's first byte is read, so another server or copy can take the connection. */
async function openTunnel(
  { api }: Invocation,
  request: PortRequest,
  socket: Socket,
  abandoned?: AbortSignal,
): Promise<void> {
  const { url, headers, tls } = api.socket("forwardAllocationPort", request);
  const limits = { maxPayload: TUNNEL_MESSAGE_BYTES_MAX, handshakeTimeout: HANDSHAKE_TIMEOUT_MS };
  const tunnel = new WebSocket(url, { headers, ...tls, ...limits, perMessageDeflate: false });
  abandoned?.addEventListener("abort", () => tunnel.terminate());
  await new Promise<void>((resolve, reject) => {
    tunnel.on("error", reject).on("open", () => resolve(joinTunnel(tunnel, socket)));
    tunnel.on("unexpected-response", (_request, response) => {
      void upgradeError(response)
        .then(reject, reject)
        .then(() => tunnel.terminate());
    });
  });
}
