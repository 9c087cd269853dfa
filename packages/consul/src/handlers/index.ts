import type { HandlersOf } from "@steppe/server-context";

import type { ConsulEndpoints } from "../endpoints/index.js";
import { unsupportedEndpoints } from "../endpoints/unsupported.js";
import type { ConsulDependencies } from "../dependencies.js";
import { aclAuthMethodHandlers } from "./acl-auth-methods.js";
import { aclLoginHandlers } from "./acl-logins.js";
import { aclPolicyHandlers } from "./acl-policies.js";
import { aclTokenHandlers } from "./acl-tokens.js";
import { agentHandlers } from "./agent.js";
import { catalogHandlers } from "./catalog.js";
import { clusterHandlers, unsupportedHandlers } from "./cluster.js";
import { intentionHandlers } from "./intentions.js";
import { kvHandlers } from "./kv.js";
import { authorityHandlers } from "./mesh-authority.js";
import { operatorHandlers } from "./operator.js";
import { sessionHandlers } from "./sessions.js";
import { webInterfaceHandlers } from "./web-interface.js";

/** One handler for each endpoint of the Consul-compatible API. */
export function consulHandlers(deps: ConsulDependencies): HandlersOf<ConsulEndpoints> {
  return {
    ...kvHandlers,
    ...sessionHandlers(deps),
    ...catalogHandlers,
    ...aclTokenHandlers,
    ...aclPolicyHandlers,
    ...aclAuthMethodHandlers,
    ...aclLoginHandlers,
    ...agentHandlers(deps),
    ...clusterHandlers(deps),
    ...authorityHandlers(deps),
    ...intentionHandlers,
    ...operatorHandlers(deps),
    ...webInterfaceHandlers,
    ...unsupportedHandlers(unsupportedEndpoints),
  };
}
