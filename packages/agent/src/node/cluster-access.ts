import { type ApiRequest, type ApiResponse, DISABLED_TOKEN, makeRequest } from "@steppe/pipeline";
import { errorMessage } from "@steppe/shared";

import { AGENT_SERVERS } from "./client-door.js";
import type { AgentParts } from "../parts.js";

/** How long an answer of the servers counts. */
const KNOWN_MS = 60_000;

type Forward = (request: ApiRequest) => Promise<ApiResponse>;

/**
 * Whether callers of this node agent need tokens. Its servers know: an agent whose configuration says nothing of `acl` does as they do, and one
 * that has never heard of them leaves the decision to them.
 */
export class ClusterAccess {
  readonly #parts: AgentParts;
  readonly #forward: Forward;
  #controlled = true;
  #askedMs = -Infinity;

  constructor(parts: AgentParts, forward: Forward) {
    this.#parts = parts;
    this.#forward = forward;
  }

  async isControlled(): Promise<boolean> {
    const { configuration } = this.#parts;
    return configuration.file.acl?.enabled ?? (await this.#asServers());
  }

  /** How the servers refuse a caller who may not read what concerns agents; undefined for one who may. */
  async refusal(request: ApiRequest): Promise<ApiResponse | undefined> {
    if (!(await this.isControlled())) return undefined;
    const headers = Object.fromEntries(
      ["x-nomad-token", "authorization"].map((name) => [name, request.header(name) ?? ""]).filter(([, value]) => value),
    ) as Record<string, string>;
    const answer = await this.#forward(makeRequest({ url: AGENT_SERVERS, headers }));
    return answer.status === 200 ? undefined : answer;
  }

  /** Says so where this agent is open in a cluster that is not. */
  async warn(): Promise<void> {
    const { configuration, logger } = this.#parts;
    if (configuration.file.acl?.enabled !== false || !(await this.#asServers())) return;
    logger.warn(
      `Whoever reaches ${configuration.advertise.http} may read and run commands in this node's tasks: the servers ask for tokens, but this agent has acl { enabled = false }. Take that out`,
    );
  }

  async #asServers(): Promise<boolean> {
    const { clock, logger } = this.#parts;
    if (clock.monotonicMs() - this.#askedMs < KNOWN_MS) return this.#controlled;
    try {
      // Whoever shows no token has one that stands for nobody: which one, depends.
      const { status, body } = await this.#forward(makeRequest({ url: "/v1/acl/token/self" }));
      if (status < 500 && Buffer.isBuffer(body)) {
        this.#controlled = !body.includes(`"${DISABLED_TOKEN.AccessorID}"`);
        this.#askedMs = clock.monotonicMs();
      }
    } catch (error) {
      logger.debug(`the servers do not say whether access is controlled: ${errorMessage(error)}`);
    }
    return this.#controlled;
  }
}
