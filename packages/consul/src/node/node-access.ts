import type { Endpoint } from "@steppe/api";
import { type AccessControl, type ApiRequest, openAccess } from "@steppe/pipeline";

import { tokenOf } from "../access/agent-tokens.js";
import { authorizeEndpoint } from "../access/consul-access.js";
import { consulIdentity, type ConsulIdentity } from "../access/identity.js";
import { ALL_PERMISSIONS } from "../access/permissions.js";
import { permissionsFrom, type TokenLookup } from "../access/token-lookup.js";
import { agentEndpoints } from "../endpoints/cluster/agent.js";
import { errors } from "../errors.js";

/** What a registered service, its proxy and its load balancer keep calling. They must outlast any loss of servers. */
const FOR_RUNNING_SERVICES: ReadonlySet<Endpoint> = new Set([
  agentEndpoints.passAgentCheck,
  agentEndpoints.warnAgentCheck,
  agentEndpoints.failAgentCheck,
  agentEndpoints.updateAgentCheck,
  agentEndpoints.authorizeConnection,
  agentEndpoints.readAgentService,
  agentEndpoints.readAgentServiceHealthById,
  agentEndpoints.readAgentServiceHealthByName,
]);

/** Access control on a node agent, with the policies that the servers name for a token. */
export class NodeAccess implements AccessControl {
  readonly #nodeName: string;
  readonly #tokens: TokenLookup;

  constructor(nodeName: string, tokens: TokenLookup) {
    this.#nodeName = nodeName;
    this.#tokens = tokens;
  }

  async authenticate(request: ApiRequest): Promise<ConsulIdentity> {
    const token = tokenOf(request);
    const standing = await this.#tokens.standingOf(token);
    const permissions = permissionsFrom(standing);
    if (!permissions) throw errors.tokenUnknown();
    const { isCached = false } = standing;
    const unrestricted = await openAccess.authenticate(request);
    if (standing.kind !== "valid") return { ...consulIdentity(unrestricted, permissions, ""), isCached };
    const { accessorID, policies } = standing;
    return {
      ...consulIdentity(unrestricted, permissions, accessorID, policies),
      management: permissions === ALL_PERMISSIONS,
      key: accessorID,
      caller: accessorID,
      authenticated: token !== "",
      isCached,
      isOverdue: isCached && this.#tokens.isOverdue(token),
    };
  }

  readonly authorize: AccessControl["authorize"] = (identity, endpoint, _namespace, params) => {
    if ((identity as ConsulIdentity).isOverdue && !FOR_RUNNING_SERVICES.has(endpoint)) throw errors.tokenOverdue();
    authorizeEndpoint(identity, endpoint, params, this.#nodeName);
  };
}
