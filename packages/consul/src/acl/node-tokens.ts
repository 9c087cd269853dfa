import { sameSecret } from "@steppe/pipeline";
import type { ReadView } from "@steppe/state";
import type { Node } from "@steppe/structs";

import { agentIdentity, type ConsulIdentity } from "./identity.js";
import { RulePermissions } from "./permissions.js";

const TOKEN = /^node\/([^/]+)\/(.+)$/;

/** The node that a node token authenticates, or undefined for any other token. */
export function nodeOfToken(view: ReadView, token: string): Node | undefined {
  const [, id = "", secret] = TOKEN.exec(token) ?? [];
  const node = id === "" ? undefined : view.get("nodes", id);
  return node !== undefined && sameSecret(node.SecretID, secret) ? node : undefined;
}

/** A node may write itself and any service to the catalog. The node agent has authorized the service's registration. */
export function nodeIdentity({ ID, Name }: Node): ConsulIdentity {
  const permissions = new RulePermissions([
    { resource: "node", name: Name, prefix: false, access: "write" },
    { resource: "node", name: "", prefix: true, access: "read" },
    { resource: "service", name: "", prefix: true, access: "write" },
  ]);
  return { ...agentIdentity(`node ${ID}`, permissions), nodeID: ID };
}
