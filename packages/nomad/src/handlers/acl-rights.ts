import { endpointEntries } from "@steppe/api";

import type { Handlers } from "./nomad-context.js";

/** What a caller may do, so that an interface offers that and nothing else. */
export const aclRightHandlers = {
  getOwnRights: (view, { identity, namespace }) => {
    // In all namespaces: what is allowed in some of them.
    const where = namespace === "*" ? undefined : namespace;
    const may = (capability: string): boolean => {
      const [scope, operation = ""] = capability.split(":");
      // Which variables a request is about only its handler knows.
      return scope === "variables" ? identity.allowsVariable(operation, namespace) : identity.allows(capability, where);
    };
    const Operations = endpointEntries
      .filter(([, { kind, capability }]) => kind !== "unsupported" && may(capability))
      .map(([name]) => name);
    const index = view.tableIndex("aclPolicies", "aclRoles", "aclTokens");
    return { data: { Management: identity.management, Operations }, index };
  },
} satisfies Partial<Handlers>;
