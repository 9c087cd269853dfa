import type { Session } from "@steppe/structs";

import type { Endpoint } from "@steppe/api";
import type { Identity } from "@steppe/pipeline";

import type { AgentTokens } from "./acl/agent-tokens.js";
import type { LocalAgent } from "./agent/local-agent.js";

/** Starts the time of a session anew; on the leader. */
export interface SessionRenewal {
  /** False if it is too late. */
  renew(session: Session): boolean;
}

/** What the handlers need beside the server's context. */
export interface ConsulParts {
  /** The name of the agent's node in the catalog. */
  readonly nodeName: string;
  readonly sessionTimers: SessionRenewal;
  /** What is registered with this very agent. */
  readonly agent: LocalAgent;
  /** Whether checks may run programs. */
  readonly scriptChecks: boolean;
  /** Whether addresses of other regions are translated. */
  readonly translateWanAddresses: boolean;
  /** The tokens that operators gave to this agent. */
  readonly tokens: AgentTokens;
  /** Whoever has that secret. @throws `tokenUnknown` */
  readonly identityOf: (secret: string) => Identity;
  /** The table of this API, for its description. */
  readonly endpoints: readonly (readonly [string, Endpoint])[];
}
