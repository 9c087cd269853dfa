import {
  type AccessControl,
  ANONYMOUS_ACCESSOR_ID,
  type ApiRequest,
  DISABLED_TOKEN,
  type Identity,
} from "@steppe/pipeline";
import { bearerOf, withToken } from "@steppe/access";
import { SteppeError } from "@steppe/shared";
import { namespaceOfEngine, namespaceOfInstance, type ReadView } from "@steppe/state";

import type { ControllerEndpoint, ObjectKind } from "./endpoints/endpoint.js";
import { errors } from "./errors.js";
import { hashToken } from "./tokens.js";

export interface ControllerAccessOptions {
  /** The server's shared token store, which authenticates operators. */
  readonly access: AccessControl;
  readonly state: Pick<ReadView, "byIndex" | "get">;
  /** With ACLs off, a caller without a token is an operator. Hosts and instances always need their own tokens. */
  readonly aclEnabled: boolean;
}

/** The identity of a host or an engine instance. It may access only its own resources. One is created per request. */
class Actor implements Identity {
  readonly key: string;
  readonly caller: string;
  readonly management = false;
  readonly token = undefined;
  readonly policies: readonly string[] = NO_POLICIES;

  constructor(
    readonly kind: "host" | "instance",
    /** "" for a caller that is registering with a token that is not a host's or an instance's. */
    readonly id: string,
  ) {
    this.key = this.caller = `${kind}:${id}`;
  }

  allows(): boolean {
    return false;
  }

  allowsEverywhere(): boolean {
    return false;
  }

  allowsVariable(): boolean {
    return false;
  }

  allowsPool(): boolean {
    return false;
  }

  allowsHostVolume(): boolean {
    return false;
  }

  knowsNamespace(): boolean {
    return false;
  }
}

const NO_POLICIES: readonly string[] = [];

/** The accessor IDs of the tokens that represent callers without a token. */
const ANONYMOUS_ACCESSORS: ReadonlySet<string> = new Set([ANONYMOUS_ACCESSOR_ID, DISABLED_TOKEN.AccessorID]);

/**
 * Access control for hosts, engine instances and operators. An unknown token gets 401, and a known token without the
 * permission gets 403. Tokens are looked up by their hash, so that timing reveals nothing about them.
 */
export function controllerAccess({ access, state, aclEnabled }: ControllerAccessOptions): AccessControl {
  return {
    authenticate: (request) => {
      const token = tokenOf(request);
      if (token === undefined) return access.authenticate(request);
      const hash = hashToken(token);
      const [host] = state.byIndex("controllerHosts", "byToken", hash);
      if (host !== undefined) return new Actor("host", host.ID);
      const [instance] = state.byIndex("engineInstances", "byToken", hash);
      if (instance !== undefined) return new Actor("instance", instance.ID);
      if (!aclEnabled) return unknownToken(request);
      return authenticateOperator(access, request, token);
    },

    authorize: (identity, endpoint, namespace, params) => {
      if (endpoint.capability === "none") return;
      const alternatives = endpoint.capability.split("|");
      if (identity instanceof Actor) return authorizeActor(identity, alternatives, params["id"] ?? "");
      const capabilities = alternatives.filter((name) => name !== "host" && name !== "instance");
      if (identity.management && capabilities.length > 0) return;
      // The cast is safe: this access control is used only for the Controller API's endpoints.
      const { idOf } = endpoint as ControllerEndpoint;
      const objectNamespace =
        idOf === undefined ? undefined : NAMESPACE_OF[idOf](state, (params["id"] ?? "").toLowerCase());
      // For such a list, the capability in any namespace is enough: its handler checks each row.
      const isFilteredList = idOf === undefined && endpoint.namespaceOf === "object";
      const targetNamespace = isFilteredList ? undefined : (objectNamespace ?? namespace);
      if (capabilities.some((name) => identity.allows(name, targetNamespace))) return;
      if (ANONYMOUS_ACCESSORS.has(identity.token?.AccessorID ?? "")) throw errors.unauthenticated();
      throw errors.permissionDenied({ capability: endpoint.capability });
    },
  };
}

type Objects = Pick<ReadView, "get">;

/** For each kind of object, finds the namespace by ID. Undefined if there is no such object. */
const NAMESPACE_OF: Readonly<Record<ObjectKind, (state: Objects, id: string) => string | undefined>> = {
  engine: namespaceOfEngine,
  build: (state, id) => namespaceOfEngine(state, state.get("engineBuilds", id)?.EngineID ?? ""),
  work: (state, id) => namespaceOfEngine(state, state.get("workItems", id)?.EngineID ?? ""),
  instance: (state, id) => {
    const instance = state.get("engineInstances", id);
    return instance === undefined ? undefined : namespaceOfInstance(state, instance);
  },
  "instance or engine": (state, id) =>
    NAMESPACE_OF[state.get("engineInstances", id) === undefined ? "engine" : "instance"](state, id),
};

/** The request's token from any of the supported headers, or undefined. */
export function tokenOf(request: Pick<ApiRequest, "header">): string | undefined {
  return bearerOf(request) ?? (request.header("api_key") || request.header("x-nomad-token") || undefined);
}

/** The calling host or instance, or undefined for any other caller. */
export function actorOf(identity: Identity): { readonly kind: "host" | "instance"; readonly id: string } | undefined {
  return identity instanceof Actor ? identity : undefined;
}

/**
 * Whether a caller who may read a host may also see something that runs on it. The host itself sees everything. If
 * `namespace` is unknown (undefined), the caller needs the capability in all namespaces.
 */
export function allowsOnHost(identity: Identity, capability: string, namespace: string | undefined): boolean {
  if (identity.management || actorOf(identity)?.kind === "host") return true;
  return namespace === undefined ? identity.allowsEverywhere(capability) : identity.allows(capability, namespace);
}

function authorizeActor({ kind, id }: Actor, alternatives: readonly string[], requestedID: string): void {
  if (!alternatives.includes(kind) || id !== requestedID) throw errors.wrongActor({ actor: `${kind} ${id}` });
}

/** Rejects an unknown token, except at registration, whose handler checks the token itself. */
function unknownToken(request: ApiRequest): Identity {
  if (/\/register$/.test(request.path)) return new Actor("host", "");
  throw errors.unauthenticated();
}

async function authenticateOperator(access: AccessControl, request: ApiRequest, token: string): Promise<Identity> {
  try {
    return await access.authenticate(withToken(request, token));
  } catch (error) {
    // This API responds to an unknown token with 401, not 403.
    if (error instanceof SteppeError && error.status === 403) return unknownToken(request);
    throw error;
  }
}
