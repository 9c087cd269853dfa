import { callNode, type ServerContext } from "@steppe/server-context";
import { defineErrors, errorMessage, SteppeError } from "@steppe/shared";
import { controllersFor, type CSIPlace, healthyControllers } from "@steppe/state";
import {
  CSI_NODE_PATHS,
  type CSICallError,
  type CSICallResult,
  type CSIClaim,
  type CSIControllerCalls,
  type CSIControllerInfo,
  type CSIControllerMethod,
  type CSINodeExpansion,
  type CSINodeRelease,
  type CSIVolumeUse,
  type Node,
  topologiesText,
} from "@steppe/structs";

export type PluginCallContext = Pick<ServerContext, "state" | "clock" | "nodeAgents">;

const errors = defineErrors({
  noController: { message: 'CSI plugin "{plugin}" has no healthy controller: see plugin status', status: 503 },
  noControllerThere: {
    message: 'CSI plugin "{plugin}" has no healthy controller in {place}: see plugin status',
    status: 503,
  },
  /** The plugin has answered, and has done nothing. */
  pluginRefused: { message: '{call} of CSI plugin "{plugin}" failed: {code}: {reason}', status: 400 },
  pluginFailed: { message: '{call} of CSI plugin "{plugin}" failed: {code}: {reason}', status: 502 },
});

/** A little longer than the deadline that node agents give a controller. */
const CALL_TIMEOUT_MS = 130_000;
const REASON_CHARACTERS_MAX = 500;

const REFUSALS: readonly string[] = [
  "INVALID_ARGUMENT",
  "NOT_FOUND",
  "ALREADY_EXISTS",
  "PERMISSION_DENIED",
  "UNAUTHENTICATED",
  "RESOURCE_EXHAUSTED",
  "FAILED_PRECONDITION",
  "OUT_OF_RANGE",
  "UNIMPLEMENTED",
];
const TRANSIENT: readonly string[] = ["UNAVAILABLE", "DEADLINE_EXCEEDED", "ABORTED", "CANCELLED"];

/** The gRPC status of a failed call, if the error is one. */
const statusOf = (error: unknown): string | undefined =>
  error instanceof SteppeError && error.code.startsWith("plugin") ? String(error.values["code"]) : undefined;

/** Whether the same call may succeed later. */
export const isTransient = (error: unknown): boolean => TRANSIENT.includes(statusOf(error) ?? "UNAVAILABLE");

/** Whether the call is known to have had no effect. */
export const wasRefused = (error: unknown): boolean =>
  error instanceof SteppeError && ["noController", "noControllerThere", "pluginRefused"].includes(error.code);

/** For calls that undo something: what does not exist needs no undoing. */
export function ignoreNotFound(error: unknown): void {
  if (statusOf(error) !== "NOT_FOUND") throw error;
}

/** What the plugin's controller can do. @throws 503 without a healthy one */
export function controllerAbilities({ state }: PluginCallContext, plugin: string): Partial<CSIControllerInfo> {
  const [controller] = healthyControllers(state, plugin);
  if (!controller) throw errors.noController({ plugin });
  return controller.info.ControllerInfo ?? {};
}

/**
 * Calls the plugin's first controller for that place that can be reached. Every leader chooses the same one, whose node
 * agent runs the calls for a volume in order, so that a call of a former leader cannot overtake one of its successor.
 */
export async function callController<M extends CSIControllerMethod>(
  context: PluginCallContext,
  plugin: string,
  call: M,
  request: CSIControllerCalls[M]["request"],
  place: CSIPlace = {},
): Promise<CSIControllerCalls[M]["response"]> {
  let failure: SteppeError = place.required?.length
    ? errors.noControllerThere({ plugin, place: topologiesText(place.required) })
    : errors.noController({ plugin });
  for (const { node } of controllersFor(context.state, plugin, place)) {
    const body = { PluginID: plugin, Method: call, Request: request };
    const result = await send(context, node, CSI_NODE_PATHS.controller, body);
    if ("Response" in result) return result.Response;
    failure = failureOf(result.Error, plugin, call, request);
    if (!("unsent" in result)) break;
  }
  throw failure;
}

export function volumeUseOf(claim: CSIClaim): CSIVolumeUse {
  const { AllocID, Namespace, VolumeID, PluginID, ExternalID, AccessMode, AttachmentMode, ReadOnly } = claim;
  return { AllocID, Namespace, VolumeID, PluginID, ExternalID, AccessMode, AttachmentMode, ReadOnly };
}

/** Has a node agent unmount the volume of an allocation that has finished. Returns its other users on that node. */
export async function releaseOnNode(
  context: PluginCallContext,
  node: Node,
  claim: CSIClaim,
  signal?: AbortSignal,
): Promise<readonly string[]> {
  const result = await send(context, node, CSI_NODE_PATHS.release, volumeUseOf(claim), signal);
  if ("Error" in result) throw failureOf(result.Error, claim.PluginID, `unmounting on node ${node.Name}`, {});
  return (result.Response as CSINodeRelease).Users ?? [];
}

export async function expandOnNode(context: PluginCallContext, node: Node, request: CSINodeExpansion): Promise<void> {
  const result = await send(context, node, CSI_NODE_PATHS.expand, request);
  if ("Error" in result)
    throw failureOf(result.Error, request.PluginID, `NodeExpandVolume on node ${node.Name}`, request);
}

/** `unsent` marks a request that has not reached the node agent. */
type Outcome = CSICallResult | { readonly Error: CSICallError; readonly unsent: true };

async function send(
  context: PluginCallContext,
  node: Node,
  url: string,
  body: object,
  signal?: AbortSignal,
): Promise<Outcome> {
  try {
    const response = await callNode(context, node, { url, body, signal, timeoutMs: CALL_TIMEOUT_MS });
    if (!response) return { Error: { Code: "DEADLINE_EXCEEDED", Message: `node ${node.Name} has not responded` } };
    if (response.status === 200) return JSON.parse(response.text) as CSICallResult;
    return { Error: { Code: "UNAVAILABLE", Message: `node ${node.Name} responds: ${response.text}` } };
  } catch (error) {
    const outcome = { Error: { Code: "UNAVAILABLE", Message: errorMessage(error) } };
    return error instanceof SteppeError && error.code === "nodeUnreachable" ? { ...outcome, unsent: true } : outcome;
  }
}

function failureOf({ Code: code, Message }: CSICallError, plugin: string, call: string, request: object): SteppeError {
  // Plugins tend to quote their arguments, such as a whole mount command.
  const hidden = secretsIn(request).sort((a, b) => b.length - a.length);
  const reason = hidden.reduce((text, secret) => text.replaceAll(secret, "[REDACTED]"), Message);
  const values = { plugin, call, code, reason: reason.slice(0, REASON_CHARACTERS_MAX) };
  return REFUSALS.includes(code) ? errors.pluginRefused(values) : errors.pluginFailed(values);
}

/** The values of a request's secrets, and its mount flags that have a value. Short ones would match ordinary words. */
function secretsIn(request: object): string[] {
  const found: string[][] = [];
  JSON.stringify(request, (key, value: unknown) => {
    if (key.toLowerCase() === "secrets") found.push(Object.values(value as Record<string, string>));
    if (key === "mount_flags") found.push((value as string[]).filter((flag) => flag.includes("=")));
    return value;
  });
  return found.flat().filter((secret) => secret.length >= 4);
}
