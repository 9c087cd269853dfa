import { nodeEvaluations } from "@steppe/leader";
import type { ParsedRequest, WriteResult } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/access";
import type { ReadView } from "@steppe/state";
import { type ControllerHost, decode, HostMode, type HostInfo, NodeStatus } from "@steppe/structs";

import { actorIn, tokenOf } from "../access.js";
import { errors } from "../errors.js";
import { idOr } from "../ids.js";
import type { ControllerParts } from "../parts.js";
import { type HostRegisterRequest, HostRegisterRequestSchema, type HostStatus } from "../schemas/hosts.js";
import type { ControllerSettings } from "../settings.js";
import { hashToken, makeToken } from "../tokens.js";
import { nodeOfHost } from "./host-node.js";
import { requireHostProof } from "./registration-proof.js";
import { checkStatus, reportStatus } from "./status-report.js";

const TEXT_MAX_CHARS = 64 * 1024;
const IPS_MAX = 64;

/**
 * Registers a host. Who shows the token of a known host registers that one anew, and keeps the token; who names a known one without it, where
 * that is allowed, gets a new token, and the old one is void. 201.
 */
export async function registerHost(
  context: ServerContext,
  parts: ControllerParts,
  request: ParsedRequest,
): Promise<WriteResult> {
  const { state, clock, random, config } = context;
  const shown = tokenOf(request.source);
  const proven = shown === undefined ? undefined : actorIn(request.identity);
  const { info, launchConfig, status } = checkedRequest(request.body);
  const nowMs = clock.nowMs();
  const named = knownHost(state, info, proven?.kind === "host" ? proven.id : "");
  const lives = named !== undefined && !isOver(named) && state.get("nodes", named.ID)?.Status !== NodeStatus.down;
  const isClone = lives && isOtherMachine(named.Info, info);
  requireHostProof(context, parts, request, named && { host: named, lives: lives && !isClone });
  if (isClone)
    context.logger.warn(
      `controller: another machine has the identity of host ${named.ID}, which lives: it is a new host`,
    );
  const known = isClone ? undefined : named;
  const keepsToken = known !== undefined && proven?.id === known.ID && shown !== undefined;
  const token = keepsToken ? shown : makeToken();
  const id = known?.ID ?? idOr("info.hostID", isClone ? "" : info.hostID, () => random.uuid());
  const host: ControllerHost = {
    ID: id,
    TokenHash: hashToken(token),
    Info: { ...info, ...machineOf(info, known?.Info), hostID: id },
    Mode: HostMode.continue,
    OwnContainerIDs: [...ownContainers(launchConfig)],
    RegisteredAtMs: known?.RegisteredAtMs ?? nowMs,
    ExpiresAtMs: info.shouldExpire ? known?.ExpiresAtMs || nowMs + lifetimeMs(info, parts.settings) : 0,
    CreateIndex: 0,
    ModifyIndex: 0,
  };
  const node = nodeOfHost(host, status, { datacenter: config.datacenter, nodePool: parts.settings.nodePool });
  const before = state.get("nodes", id);
  const changed = before?.Status !== NodeStatus.ready || before.ComputedClass !== node.ComputedClass;
  const evaluations = changed ? nodeEvaluations(context, node) : [];
  await context.propose("hostRegister", { host, node, nowMs, evaluations });
  const action = await reportStatus(context, parts, state.get("controllerHosts", id) ?? host, status);
  const { heartbeatMs, checkInMs, configProperties } = parts.settings;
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
  if (!info) throw errors.missing({ what: "info: what the host says of itself" });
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
 * The host that registers again: by the token that it shows, by the ID that it names, or by the machine that it runs on where the host
 * there has failed or is to go for good. A live one is not taken for its clone.
 */
function knownHost(view: ReadView, info: HostInfo, provenID: string): ControllerHost | undefined {
  if (provenID !== "") return view.get("controllerHosts", provenID);
  if (info.hostID !== "") return view.get("controllerHosts", info.hostID.toLowerCase());
  const machine = info.cloudProviderInstanceId || info.dockerHostID;
  if (machine === "") return undefined;
  return view
    .byIndex("controllerHosts", "byMachine", machine)
    .find((host) => (isOver(host) ? !hasExpired(host) : view.get("nodes", host.ID)?.Status === NodeStatus.down));
}

/** Somebody has asked for its end: it hears so again, whenever it comes back. */
const isOver = ({ Mode: mode }: ControllerHost): boolean => mode === HostMode.terminate;

/** Nothing was wrong with the machine: set up anew it is another host. */
const hasExpired = ({ Info: info }: ControllerHost): boolean => info.terminationReason === "expiration";

/** Which machine it is: what a host leaves out this time is as it said before. */
const machineOf = (info: HostInfo, before: HostInfo | undefined) => ({
  cloudProviderInstanceId: info.cloudProviderInstanceId || (before?.cloudProviderInstanceId ?? ""),
  dockerHostID: info.dockerHostID || (before?.dockerHostID ?? ""),
});

/** Whether two hosts say that they are on different machines. */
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
