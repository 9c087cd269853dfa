import { bearerOf } from "@steppe/access";
import { type ApiRequest, DNS_HEADER, withChanges } from "@steppe/pipeline";
import type { ReadView } from "@steppe/state";

import { agentIdentity } from "./identity.js";
import { RulePermissions } from "./permissions.js";

/** The key in the `meta` table of the secret with which servers authenticate their own requests to each other. */
export const SERVERS_TOKEN_KEY = "consulServersToken";

/** The tokens that an operator can set on an agent. `default` is used for requests without a token. */
export type AgentTokenName = "default" | "agent" | "recovery" | "config_file_service_registration" | "replication";

/** The permissions of the servers' own token: enough to sync their local registrations to the catalog. */
const SERVERS_PERMISSIONS = new RulePermissions([
  { resource: "node", name: "", prefix: true, access: "write" },
  { resource: "service", name: "", prefix: true, access: "write" },
]);

/** This agent's tokens. They are held in memory, so only the configured default token survives a restart. */
export class AgentTokens {
  readonly #tokens = new Map<AgentTokenName, string>();

  constructor(defaultToken = "") {
    this.#tokens.set("default", defaultToken);
  }

  get(name: AgentTokenName): string {
    return this.#tokens.get(name) ?? "";
  }

  set(name: AgentTokenName, token: string): void {
    this.#tokens.set(name, token);
  }

  /** Adds the agent's default token to a request that has no token. */
  withDefaultToken(request: ApiRequest): ApiRequest {
    const token = this.get("default");
    if (token === "" || tokenOf(request) !== "") return request;
    return withChanges(request, { headers: { "x-consul-token": token } });
  }
}

export function tokenOf(request: ApiRequest): string {
  return request.query.get("token") || request.header("x-consul-token") || bearerOf(request) || "";
}

/** An agent's own token must not leave its region. */
export const withoutDnsProof = (request: ApiRequest): ApiRequest =>
  request.header(DNS_HEADER) ? withChanges(request, { headers: { [DNS_HEADER]: "" } }) : request;

/** The tokens of a server, including the token that all servers share. */
export class ServerTokens extends AgentTokens {
  readonly serversIdentity = agentIdentity("servers", SERVERS_PERMISSIONS);
  readonly #view: ReadView;

  constructor(view: ReadView, defaultToken = "") {
    super(defaultToken);
    this.#view = view;
  }

  /** The token for this server's own requests, or "" until the leader has created it. */
  serversToken(): string {
    const value = this.#view.get("meta", SERVERS_TOKEN_KEY)?.Value;
    return typeof value === "string" ? value : "";
  }

  isServersToken(token: string): boolean {
    return token === this.serversToken();
  }
}
