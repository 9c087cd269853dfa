import { type AccessControl, type ApiRequest, DISABLED_TOKEN, type Identity } from "@steppe/pipeline";
import { bearerOf, withToken } from "@steppe/access";
import { SteppeError } from "@steppe/shared";
import { namespaceOfEngine, namespaceOfInstance, type ReadView } from "@steppe/state";

import type { ControllerEndpoint, ObjectKind } from "./endpoints/endpoint.js";
import { errors } from "./errors.js";
import { hashToken } from "./tokens.js";

export interface ControllerAccessOptions {
  /** The server's one store of tokens, for operators. */
  readonly access: AccessControl;
  readonly state: Pick<ReadView, "byIndex" | "get">;
  /** Tokens are needed: without them everybody is an operator, but nobody is a host. */
  readonly aclEnabled: boolean;
}

/** Who shows a token of a host or an instance may do what is its own, and nothing else. One is made for each request. */
class Actor implements Identity {
  readonly key: string;
  readonly caller: string;
  readonly management = false;
  readonly token = undefined;
  readonly policies: readonly string[] = NO_POLICIES;

  constructor(
    readonly kind: "host" | "instance",
    /** "" is nobody. */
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

/** The tokens that stand for those who have shown none. */
const NOBODY: ReadonlySet<string> = new Set(["anonymous", DISABLED_TOKEN.AccessorID]);

/**
 * Who asks: a host, an engine instance or an operator. A token that nobody has is 401; one that is for something else is 403. Looked up by
 * its hash, so that no comparison tells how much of it is right.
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
      return operator(access, request, token);
    },

    authorize: (identity, endpoint, namespace, params) => {
      if (endpoint.capability === "none") return;
      const alternatives = endpoint.capability.split("|");
      if (identity instanceof Actor) return authorizeActor(identity, alternatives, params["id"] ?? "");
      const capabilities = alternatives.filter((name) => name !== "host" && name !== "instance");
      if (identity.management && capabilities.length > 0) return;
      // This access control stands before the endpoints of the Controller API alone.
      const { idOf } = endpoint as ControllerEndpoint;
      const own = idOf === undefined ? undefined : NAMESPACE_OF[idOf](state, (params["id"] ?? "").toLowerCase());
      const place = own ?? namespace;
      if (capabilities.some((name) => identity.allows(name, place))) return;
      if (NOBODY.has(identity.token?.AccessorID ?? "")) throw errors.unauthenticated();
      throw errors.permissionDenied({ capability: endpoint.capability });
    },
  };
}

type Objects = Pick<ReadView, "get">;

/** The namespace of what has that ID; undefined where nothing has. */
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

/** The token of a request, in any of the spellings; undefined where there is none. */
export function tokenOf(request: Pick<ApiRequest, "header">): string | undefined {
  return bearerOf(request) ?? (request.header("api_key") || request.header("x-nomad-token") || undefined);
}

/** The host or instance that asks; undefined for everybody else. */
export function actorIn(identity: Identity): { readonly kind: "host" | "instance"; readonly id: string } | undefined {
  return identity instanceof Actor ? identity : undefined;
}

/**
 * Whether a caller who may read a host may also see something that runs on it. The host itself sees everything.
 * `namespace` is undefined for what belongs to none that is known: that needs the capability in all of them.
 */
export function allowsOnHost(identity: Identity, capability: string, namespace: string | undefined): boolean {
  if (identity.management || actorIn(identity)?.kind === "host") return true;
  return namespace === undefined ? identity.allowsEverywhere(capability) : identity.allows(capability, namespace);
}

function authorizeActor({ kind, id }: Actor, alternatives: readonly string[], asked: string): void {
  if (!alternatives.includes(kind) || id !== asked) throw errors.wrongActor({ actor: `${kind} ${id}` });
}

/** Registration reads its token itself; everybody else is refused. */
function unknownToken(request: ApiRequest): Identity {
  if (/\/register$/.test(request.path)) return new Actor("host", "");
  throw errors.unauthenticated();
}

async function operator(access: AccessControl, request: ApiRequest, token: string): Promise<Identity> {
  try {
    return await access.authenticate(withToken(request, token));
  } catch (error) {
    // Here a token that nobody has is 401, not 403.
    if (error instanceof SteppeError && error.status === 403) return unknownToken(request);
    throw error;
  }
}
