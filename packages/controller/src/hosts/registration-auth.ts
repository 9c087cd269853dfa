import type { ServerContext } from "@steppe/server-context";
import type { ParsedRequest } from "@steppe/pipeline";
import type { Allocation, ControllerHost } from "@steppe/structs";

import { actorOf, tokenOf } from "../access.js";
import { errors } from "../errors.js";
import type { ControllerDependencies } from "../dependencies.js";
import { hashToken, launchSecret } from "../tokens.js";

/** Whether hosts and launches must authenticate to register: if ACLs are on or a registration token is configured. */
export const requiresRegistrationAuth = (
  { acl }: Pick<ServerContext, "acl">,
  { settings }: Pick<ControllerDependencies, "settings">,
): boolean => acl.enabled || settings.registrationToken !== "";

/** Whether the request has the cluster's registration token, or a token with `node:write`. */
export function mayRegister(
  { acl }: ServerContext,
  { settings }: ControllerDependencies,
  request: ParsedRequest,
): boolean {
  const { registrationToken } = settings;
  const token = tokenOf(request.source);
  // Compare hashes, so that the timing reveals nothing about the token.
  if (registrationToken !== "" && token !== undefined && hashToken(token) === hashToken(registrationToken)) return true;
  return acl.enabled && request.identity.allows("node:write");
}

/**
 * Authorizes a host's registration, by its own token or by one that `mayRegister` accepts. The latter can take over an
 * existing host only if that host has failed. @throws 401, 403
 */
export function authorizeHostRegistration(
  context: ServerContext,
  deps: ControllerDependencies,
  request: ParsedRequest,
  known: { readonly host: ControllerHost; readonly isAlive: boolean } | undefined,
): void {
  if (!requiresRegistrationAuth(context, deps)) return;
  const actor = actorOf(request.identity);
  if (actor?.kind === "host" && actor.id !== "" && actor.id === known?.host.ID) return;
  if (!mayRegister(context, deps, request)) throw errors.registrationToken();
  if (known?.isAlive === true) throw errors.hostTaken({ id: known.host.ID });
}

/**
 * The allocation for which an instance registers, or undefined if no host has it. If registration needs authentication,
 * the caller must send the launch secret, or the allocation's ID with the token of its host, of its instance, or one
 * that `mayRegister` accepts. @throws 401
 */
export function authorizedLaunch(
  context: ServerContext,
  deps: ControllerDependencies,
  request: ParsedRequest,
  { launchID, hostID, engineID }: { readonly launchID: string; readonly hostID: string; readonly engineID: string },
): Allocation | undefined {
  const { state } = context;
  const named = state.get("allocations", launchID);
  const host = named && state.get("controllerHosts", named.NodeID);
  if (!requiresRegistrationAuth(context, deps)) return host && named;
  const namespace = state.get("engines", engineID)?.Namespace;
  const candidates =
    hostID !== ""
      ? state.byIndex("allocations", "byNode", hostID)
      : namespace === undefined
        ? []
        : state.byIndex("allocations", "byJob", `${namespace}\0${engineID}`);
  const bySecret = candidates.find((alloc) => {
    const allocHost = state.get("controllerHosts", alloc.NodeID);
    return allocHost !== undefined && launchSecret(allocHost, alloc.ID) === launchID;
  });
  if (bySecret !== undefined) return bySecret;
  const actor = actorOf(request.identity);
  const isOwn =
    actor?.kind === "host"
      ? actor.id !== "" && actor.id === host?.ID
      : actor !== undefined && state.get("engineInstances", actor.id)?.LaunchID === launchID;
  if (!isOwn && !mayRegister(context, deps, request)) throw errors.launchUnproven();
  return host && named;
}
