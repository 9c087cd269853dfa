import { Readable } from "node:stream";

import { withPort } from "@steppe/api";
import { NS_PER_SECOND, parseDuration } from "@steppe/shared";

import type { AgentOperations, ServerContext } from "@steppe/server-context";
import {
  type ApiRequest,
  type ApiResponse,
  httpErrors,
  type LocalResult,
  type ParsedRequest,
  type StreamResult,
  toWireResponse,
  withChanges,
} from "@steppe/pipeline";
import { cpuProfile, describeHost } from "../../agents/host.js";
import { errors } from "../../errors.js";
import type { Handlers } from "../nomad-context.js";

const RPC_PORT = 4647;
const SERF_PORT = 4648;
const PROFILE_SECONDS_MAX = 60;

/** Operator requests that concern the receiving agent. */
export const agentOperationHandlers = {
  listAgentServers: (context) => ({
    data: context.client?.servers() ?? context.raft.configuration().map((peer) => peer.address),
  }),

  setAgentServers: async (context, { query, source }) => {
    const forward = forwarderFor(context, query);
    if (forward !== undefined) return toLocalResult(await forward(source));
    const addresses = parseServerAddresses(query);
    if (context.client === undefined) throw errors.noClient();
    context.client.setServers(addresses);
    return {};
  },

  joinServers: async ({ agent, managedTls }, { query }) => {
    const addresses = query.getAll("address").filter((address) => address !== "");
    if (addresses.length === 0) throw errors.addressMissing();
    const { joined, errors: failures } = await agent.join(addresses.map((address) => withPort(address, SERF_PORT)));
    if (managedTls !== undefined) failures.push("to connect two clusters, use `steppe cluster token create region`");
    return { data: { num_joined: joined, error: joined > 0 ? "" : failures.join("; ") } };
  },

  forceLeave: ({ agent, members, logger }, { query }) => {
    const name = query.get("node") ?? "";
    if (name === "") throw errors.memberMissing();
    // An unknown member is no error, so that a retry after a timeout succeeds.
    if (!members.members().some((other) => other.name === name)) return {};
    // As in Nomad, a live server stays a member and the request succeeds.
    if (!agent.forceLeave(name, query.flag("prune")))
      logger.warn("force-leave has no effect on a server that has not failed", { server: name });
    return {};
  },

  streamLogs: (context, request) =>
    streamFromAgent(context, request, () => agentLog(request.query, (options) => context.agent.followLogs(options))),

  exportLogs: (context, request) =>
    streamFromAgent(context, request, () => agentLogExport(request.query, (wanted) => context.agent.exportLog(wanted))),

  getHost: async (context, { query, source, identity }) => {
    const isCheckedByAcl = identity.key !== "";
    checkHostReader(context.agent.debug || isCheckedByAcl);
    const forward = forwarderFor(context, query);
    const uncompressed = withChanges(source, { headers: { "accept-encoding": undefined } });
    if (forward !== undefined) return toLocalResult(await forward(uncompressed));
    return { data: await agentHost(context.config.id) };
  },

  reloadAgent: async ({ agent }) => {
    await agent.reload();
    return {};
  },

  getCommandLine: ({ agent }) => {
    if (!agent.debug) throw errors.debugOff();
    return { text: process.argv.join("\0"), headers: { "X-Content-Type-Options": "nosniff" } };
  },

  getProfile: async ({ agent }, { params, query }) => {
    if (!agent.debug) throw errors.debugOff();
    if (params.profile !== "profile") throw errors.noSuchProfile({ name: params.profile });
    const seconds = query.integer("seconds") ?? 1;
    if (seconds < 1 || seconds > PROFILE_SECONDS_MAX) throw errors.profileSeconds({ max: PROFILE_SECONDS_MAX });
    const headers = {
      "X-Content-Type-Options": "nosniff",
      "Content-Disposition": 'attachment; filename="profile.cpuprofile"',
    };
    return { text: await cpuProfile(seconds), contentType: "application/octet-stream", headers };
  },

  getLicense: () => ({ status: 204 }),
} satisfies Partial<Handlers>;

/** Serves a stream from this agent, or forwards the request to the agent that the query names. */
function streamFromAgent(
  context: ServerContext,
  { query, source }: ParsedRequest,
  local: () => StreamResult | Promise<StreamResult>,
): StreamResult | Promise<StreamResult | ApiResponse> {
  const forward = forwarderFor(context, query);
  return forward === undefined ? local() : forward(source);
}

/** Without this check, any caller could read the process's environment when ACLs are off. @throws `hostNotAllowed` */
export function checkHostReader(allowed: boolean): void {
  if (!allowed) throw errors.hostNotAllowed();
}

/** Parses the server addresses for a node agent. @throws `addressMissing` */
export function parseServerAddresses(query: ParsedRequest["query"]): string[] {
  const addresses = query.getAll("address").filter((address) => address !== "");
  if (addresses.length === 0) throw errors.addressMissing();
  return addresses.map((address) => withPort(address, RPC_PORT));
}

/** The response of `/v1/agent/host`. */
export async function agentHost(id: string): Promise<{ AgentID: string; HostData: Record<string, unknown> }> {
  return { AgentID: id, HostData: await describeHost() };
}

/** Streams an agent's live log in the requested level and format. @throws `logLevel` */
export function agentLog(query: ParsedRequest["query"], follow: AgentOperations["followLogs"]): StreamResult {
  const level = query.get("log_level") ?? "info";
  const plain = query.bool("plain") ?? false;
  const json = query.bool("log_json") ?? false;
  const unframedFormat = json ? "json" : "plain";
  const framedFormat = json ? "json-frames" : "frames";
  const format = plain ? unframedFormat : framedFormat;
  const stream = follow({ level: level === "" ? "info" : level.toLowerCase(), format });
  if (stream === undefined) throw errors.logLevel({ level });
  return { stream, contentType: plain ? "text/plain" : "application/json", headers: { "Cache-Control": "no-cache" } };
}

/** Only Steppe's or Nomad's systemd units may be exported, not the rest of the journal. */
const UNIT = /^(?=.*(nomad|steppe))[a-z0-9][a-z0-9@._:-]{0,127}$/i;
const SINCE_DEFAULT = "72h";

/** Streams an agent's past log. @throws `exportSource`, `exportUnit`, `exportSince`, and the errors of `read` */
export async function agentLogExport(
  query: ParsedRequest["query"],
  read: AgentOperations["exportLog"],
): Promise<StreamResult> {
  const unit = query.get("service_name") || undefined;
  const fromJournal = unit !== undefined;
  const fromDisk = query.bool("on_disk") ?? false;
  const hasOneSource = fromJournal !== fromDisk;
  if (!hasOneSource) throw errors.exportSource();
  if (unit !== undefined && !UNIT.test(unit)) throw errors.exportUnit();
  const sinceNs = parseDuration(query.get("logs_since") || SINCE_DEFAULT) ?? -1;
  if (sinceNs < 0) throw errors.exportSince();
  const format = (query.bool("plain") ?? false) ? "plain" : "frames";
  const stream = await read({
    unit,
    format,
    sinceSeconds: sinceNs / NS_PER_SECOND,
    follow: query.bool("follow") ?? false,
  });
  return { stream, contentType: format === "plain" ? "text/plain" : "application/json" };
}

/** A function that forwards to the agent in `node_id` or `server_id`, or undefined for this agent. @throws 400, 404 */
function forwarderFor(
  context: ServerContext,
  query: ParsedRequest["query"],
): ((request: ApiRequest) => Promise<ApiResponse>) | undefined {
  const [nodeID, serverID] = [query.get("node_id") ?? "", query.get("server_id") ?? ""];
  if (nodeID !== "" && serverID !== "") throw errors.twoAgents();
  const { state, members, raft } = context;
  const self = members.self();
  if (nodeID !== "") {
    const node = state.get("nodes", nodeID);
    if (node === undefined) throw context.hasCaughtUp?.() === false ? httpErrors.noState() : errors.nodeNotFound();
    if (node.ID === context.client?.nodeID()) return undefined;
    // A server authorizes the request again, and so needs the token.
    const server = members.members().find(({ id, httpAddress }) => httpAddress === node.HTTPAddr && id !== self.id);
    if (server?.status === "alive") return (request) => context.agent.forwardTo(request, server.httpAddress);
    // Forward with the node's secret. Otherwise the node agent would send the request back to a server to authorize it.
    return (request) => context.nodeAgents.serve(node, request);
  }
  if (serverID === "") return undefined;
  const wanted = serverID === "leader" ? raft.leader()?.id : serverID;
  const member = members.members().find(({ id, name }) => id === wanted || name === wanted);
  if (member === undefined) throw errors.memberUnknown({ name: serverID });
  return member.id === self.id ? undefined : (request) => context.agent.forwardTo(request, member.httpAddress);
}

function toLocalResult({ status, headers, body }: ApiResponse): LocalResult {
  const { body: whole } = toWireResponse({ status, headers, body });
  if (whole instanceof Readable) throw errors.answerTooLong();
  return { text: whole.toString(), contentType: headers["Content-Type"] ?? "application/json", status };
}
