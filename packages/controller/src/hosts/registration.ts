import { nodeEvaluations } from "@steppe/leader";
import type { ParsedRequest, WriteResult } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import type { ReadView } from "@steppe/state";
import { type ControllerHost, decode, HostMode, type HostInfo, NodeStatus } from "@steppe/structs";

import { actorOf, tokenOf } from "../access.js";
import { errors } from "../errors.js";
import { idOr } from "../ids.js";
import type { ControllerDependencies } from "../dependencies.js";
import { type HostRegisterRequest, HostRegisterRequestSchema, type HostStatus } from "../schemas/hosts.js";
import type { ControllerSettings } from "../settings.js";
import { hashToken, makeToken } from "../tokens.js";
import { nodeOfHost } from "./host-node.js";
import { authorizeHostRegistration } from "./registration-auth.js";
import { checkStatus, reportStatus } from "./status-report.js";

const TEXT_MAX_CHARS = 64 * 1024;
const IPS_MAX = 64;

/**
 * Registers a host and responds with 201. A known host that sends its token keeps it. If a known host is registered
 * again without its token, where that is allowed, it gets a new token and the old one becomes invalid.
 */
export async function registerHost(
  context: ServerContext,
  deps: ControllerDependencies,
  request: ParsedRequest,
): Promise<WriteResult> {
  const { state, clock, random, config } = context;
  const sentToken = tokenOf(request.source);
  const actor = sentToken === undefined ? undefined : actorOf(request.identity);
  const { info, launchConfig, status } = checkedRequest(request.body);
  const nowMs = clock.nowMs();
  const named = knownHost(state, info, actor?.kind === "host" ? actor.id : "");
  const isAlive =
    named !== undefined && !isTerminated(named) && state.get("nodes", named.ID)?.Status !== NodeStatus.down;
  const isClone = isAlive && isOtherMachine(named.Info, info);
  authorizeHostRegistration(context, deps, request, named && { host: named, isAlive: isAlive && !isClone });
  if (isClone)
    context.logger.warn(
      `controller: another machine has the identity of host ${named.ID}, which is alive: registering it as a new host`,
    );
  const known = isClone ? undefined : named;
  const keepsToken = known !== undefined && actor?.id === known.ID && sentToken !== undefined;
  const token = keepsToken ? sentToken : makeToken();
  const id = known?.ID ?? idOr("info.hostID", isClone ? "" : info.hostID, () => random.uuid());
  const host: ControllerHost = {
    ID: id,
    TokenHash: hashToken(token),
    Info: { ...info, ...machineOf(info, known?.Info), hostID: id },
    Mode: HostMode.continue,
    OwnContainerIDs: [...ownContainers(launchConfig)],
    RegisteredAtMs: known?.RegisteredAtMs ?? nowMs,
    ExpiresAtMs: info.shouldExpire ? known?.ExpiresAtMs || nowMs + lifetimeMs(info, deps.settings) : 0,
    CreateIndex: 0,
    ModifyIndex: 0,
  };
  const node = nodeOfHost(host, status, { datacenter: config.datacenter, nodePool: deps.settings.nodePool });
  const before = state.get("nodes", id);
  const changed = before?.Status !== NodeStatus.ready || before.ComputedClass !== node.ComputedClass;
  const evaluations = changed ? nodeEvaluations(context, node) : [];
  await context.propose("hostRegister", { host, node, nowMs, evaluations });
  const action = await reportStatus(context, deps, state.get("controllerHosts", id) ?? host, status);
  const { heartbeatMs, checkInMs, configProperties } = deps.settings;
  const timing = { heartbeatSeconds: String(heartbeatMs / 1000), checkInSeconds: String(checkInMs / 1000) };
  return {
    status: 201,
    data: {
      configProperties: { ...timing, ...configProperties },
      hostID: id,
      hostToken: token,
      mount: [],
      status: action,
    },
  };
}

function checkedRequest(body: unknown): {
  info: HostInfo;
  launchConfig: HostRegisterRequest["launchConfig"];
  status: HostStatus;
} {
  const { info, launchConfig, status } = decode(HostRegisterRequestSchema, body);
  if (!info) throw errors.missing({ what: "info: the host's description" });
  if (!status) throw errors.missing({ what: "status: what the host has" });
  if (status.numCPU < 1) throw errors.invalid({ field: "status.numCPU", expected: "at least 1" });
  checkStatus(status);
  const ips = info.ips ?? [];
  if (ips.length > IPS_MAX) throw errors.tooMany({ what: "ips", count: ips.length, limit: IPS_MAX });
  for (const [field, value] of Object.entries(info))
    if (typeof value === "string" && value.length > TEXT_MAX_CHARS)
      throw errors.invalid({ field: `info.${field}`, expected: `at most ${TEXT_MAX_CHARS} characters` });
  return { info: { ...info, ips }, launchConfig, status };
}

/**
 * Finds the host that is registering again: by its token, by the ID that it sends, or by its machine ID. The machine ID
 * matches only a failed or terminated host, so that a clone of a live host becomes a new host.
 */
function knownHost(view: ReadView, info: HostInfo, authenticatedID: string): ControllerHost | undefined {
  if (authenticatedID !== "") return view.get("controllerHosts", authenticatedID);
  if (info.hostID !== "") return view.get("controllerHosts", info.hostID.toLowerCase());
  const machine = info.cloudProviderInstanceId || info.dockerHostID;
  if (machine === "") return undefined;
  return view
    .byIndex("controllerHosts", "byMachine", machine)
    .find((host) => (isTerminated(host) ? !hasExpired(host) : view.get("nodes", host.ID)?.Status === NodeStatus.down));
}

/** Whether the host has been ordered to terminate. It receives that order again whenever it returns. */
const isTerminated = ({ Mode: mode }: ControllerHost): boolean => mode === HostMode.terminate;

/** Whether the host was terminated because its lifetime ended. Its machine may then register as a new host. */
const hasExpired = ({ Info: info }: ControllerHost): boolean => info.terminationReason === "expiration";

/** The machine IDs of a host. IDs that this registration omits keep their previous values. */
const machineOf = (info: HostInfo, before: HostInfo | undefined) => ({
  cloudProviderInstanceId: info.cloudProviderInstanceId || (before?.cloudProviderInstanceId ?? ""),
  dockerHostID: info.dockerHostID || (before?.dockerHostID ?? ""),
});

/** Whether two registrations report different machine IDs. */
function isOtherMachine(one: HostInfo, other: HostInfo): boolean {
  const knowsCloud = one.cloudProviderInstanceId !== "" && other.cloudProviderInstanceId !== "";
  const field = knowsCloud ? "cloudProviderInstanceId" : "dockerHostID";
  return one[field] !== "" && other[field] !== "" && one[field] !== other[field];
}

function* ownContainers(config: HostRegisterRequest["launchConfig"]): Generator<string> {
  for (const part of [config?.controller, config?.nfs, config?.postgres, config?.registry])
    if (part && part.containerId !== "") yield part.containerId;
}

function lifetimeMs({ suggestedRuntimeTTL }: HostInfo, { hostLifetimeMs }: ControllerSettings): number {
  return suggestedRuntimeTTL > 0 ? Math.min(suggestedRuntimeTTL * 1000, hostLifetimeMs) : hostLifetimeMs;
}
