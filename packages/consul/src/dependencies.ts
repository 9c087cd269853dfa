import type { Session } from "@steppe/structs";

import type { Endpoint } from "@steppe/api";
import type { AccessControl, Identity, ParsedRequest } from "@steppe/pipeline";

import type { AgentTokens } from "./access/agent-tokens.js";
import type { LocalAgent } from "./agent/local-agent.js";
import type { Leaves } from "./mesh/leaves.js";

export interface JsonResponse {
  readonly status: number;
  readonly data: unknown;
  readonly headers: Readonly<Record<string, string>>;
}

/** Restarts a session's timer on the leader. */
export interface SessionRenewal {
  /** Returns false if the session is already expiring. */
  renew(session: Session): boolean;
}

/** The handlers' dependencies in addition to the server context. */
export interface ConsulDependencies {
  /** The name of the agent's node in the catalog. */
  readonly nodeName: string;
  readonly sessionTimers: SessionRenewal;
  /** The services and checks that are registered with this agent. */
  readonly agent: LocalAgent;
  /** Whether checks may run programs. */
  readonly scriptChecks: boolean;
  /** Whether to return WAN addresses for nodes and services of other regions. */
  readonly translateWanAddresses: boolean;
  /** The tokens that operators have set on this agent. */
  readonly tokens: AgentTokens;
  /** The identity of a token secret. @throws `tokenUnknown` */
  readonly identityOf: (secret: string) => Identity;
  readonly authenticate: AccessControl["authenticate"];
  /** Reads from the API with the agent's own token. It also answers while there is no leader. `url` has a query. */
  readonly readServers: (url: string) => Promise<JsonResponse>;
  /** Whether the caller's token may have been deleted without this agent's knowledge. */
  readonly isUnconfirmed: (request: ParsedRequest) => boolean;
  readonly leaves: Leaves;
  /** The endpoint table, for the OpenAPI document. */
  readonly endpoints: readonly (readonly [string, Endpoint])[];
}
