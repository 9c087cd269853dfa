import { replicationRecord } from "@steppe/access";
import { type ApiRequest, followedRegion, parseJsonBody, withChanges } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";

import { Fields } from "../fields.js";

type Parameters = Readonly<Record<string, string>>;

/** For each endpoint, whether a request concerns a global token. Only the authoritative region writes those. */
const GLOBAL: Readonly<Record<string, (context: ServerContext, parameters: Parameters, body: Fields) => boolean>> = {
  createConsulToken: (_context, _parameters, body) => !body.bool("Local"),
  updateConsulToken: isGlobalToken,
  // The authoritative region may lack a token that replication leaves alone.
  deleteConsulToken: (context, { accessor = "" }) =>
    isGlobalToken(context, { accessor }) && !replicationRecord(context.state).Kept["tokens"]?.includes(accessor),
  cloneConsulToken: isGlobalToken,
  loginConsul: byGlobalMethod,
  beginConsulOidc: byGlobalMethod,
  completeConsulOidc: byGlobalMethod,
};

function isGlobalToken({ state }: ServerContext, { accessor = "" }: Parameters): boolean {
  // The anonymous token is not stored, and is global.
  return state.get("aclTokens", accessor)?.Global ?? true;
}

function byGlobalMethod({ state }: ServerContext, _parameters: Parameters, body: Fields): boolean {
  return state.get("authMethods", body.text("AuthMethod"))?.TokenLocality === "global";
}

/**
 * Finds the region in which a token must be written. Clients send these requests to their local agent, like any other.
 */
export class TokenRegion {
  readonly #context: ServerContext;

  constructor(context: ServerContext) {
    this.#context = context;
  }

  /** Whether the request may have to be forwarded to the authoritative region. */
  mayForward(name: string, request: ApiRequest): boolean {
    return name in GLOBAL && !request.query.has("dc") && followedRegion(this.#context) !== undefined;
  }

  /** Returns the request with its body read, and the region to forward it to (undefined for this region). */
  async resolve(
    name: string,
    parameters: Parameters,
    request: ApiRequest,
  ): Promise<{ readonly request: ApiRequest; readonly region: string | undefined }> {
    const body = await request.readBody();
    const whole = withChanges(request, { body });
    const global = GLOBAL[name]?.(this.#context, parameters, fieldsOf(body)) === true;
    return { request: whole, region: global ? followedRegion(this.#context) : undefined };
  }
}

/** Treats invalid JSON as an empty object. The handler reports the error later. */
function fieldsOf(body: Buffer | undefined): Fields {
  try {
    return new Fields(body === undefined ? {} : parseJsonBody(body));
  } catch {
    return new Fields({});
  }
}
