import { endpoints } from "@steppe/api";
import { type ApiRequest, type ApiResponse, DISABLED_TOKEN, makeRequest } from "@steppe/pipeline";
import { errorMessage } from "@steppe/shared";

import type { AgentParts } from "../parts.js";

const CACHE_MS = 60_000;

type Forward = (request: ApiRequest) => Promise<ApiResponse>;

/**
 * Finds out whether callers of this node agent need tokens. An agent without an `acl` block follows its servers. Until
 * a server has responded, it assumes that ACLs are enabled.
 */
export class ClusterAccess {
  readonly #parts: AgentParts;
  readonly #forward: Forward;
  #enabledOnServers = true;
  #fetchedAtMs = -Infinity;

  constructor(parts: AgentParts, forward: Forward) {
    this.#parts = parts;
    this.#forward = forward;
  }

  async aclEnabled(): Promise<boolean> {
    const { configuration } = this.#parts;
    return configuration.file.acl?.enabled ?? (await this.#aclEnabledOnServers());
  }

  /** The servers' error response if the caller lacks `agent:read`, and otherwise undefined. */
  async denial(request: ApiRequest): Promise<ApiResponse | undefined> {
    if (!(await this.aclEnabled())) return undefined;
    const headers = Object.fromEntries(
      ["x-nomad-token", "authorization"].map((name) => [name, request.header(name) ?? ""]).filter(([, value]) => value),
    ) as Record<string, string>;
    const { remoteAddress } = request;
    const response = await this.#forward(makeRequest({ url: endpoints.listAgentServers.path, headers, remoteAddress }));
    return response.status === 200 ? undefined : response;
  }

  /** Logs a warning if this agent has ACLs disabled in a cluster that has them enabled. */
  async warnIfOpen(): Promise<void> {
    const { configuration, logger } = this.#parts;
    if (configuration.file.acl?.enabled !== false || !(await this.#aclEnabledOnServers())) return;
    logger.warn(
      `Anyone who can connect to ${configuration.advertise.http} can read files and run commands in this node's tasks: the servers require tokens, but this agent has acl { enabled = false }. Remove that setting`,
    );
  }

  async #aclEnabledOnServers(): Promise<boolean> {
    const { clock, logger } = this.#parts;
    if (clock.monotonicMs() - this.#fetchedAtMs < CACHE_MS) return this.#enabledOnServers;
    try {
      // A request without a token gets the anonymous token if ACLs are enabled, and `DISABLED_TOKEN` if they are not.
      const { status, body } = await this.#forward(makeRequest({ url: "/v1/acl/token/self" }));
      if (status < 500 && Buffer.isBuffer(body)) {
        this.#enabledOnServers = !body.includes(`"${DISABLED_TOKEN.AccessorID}"`);
        this.#fetchedAtMs = clock.monotonicMs();
      }
    } catch (error) {
      logger.debug(`cannot find out whether the servers have ACLs enabled: ${errorMessage(error)}`);
    }
    return this.#enabledOnServers;
  }
}
