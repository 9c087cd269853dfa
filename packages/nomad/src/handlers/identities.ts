import { formatTimestamp } from "@steppe/state";
import { clientTerminal, decode, IdentitiesRequestSchema } from "@steppe/structs";

import type { Handlers } from "./nomad-context.js";
import { awaitActiveKey } from "@steppe/access";
import { provenNode } from "./access.js";
import { errors } from "./errors.js";

/** One agent's tasks, all at once after it was away. */
const REQUESTS_MAX = 10_000;

/** What a node agent asks for in the name of its tasks: proofs of who they are. */
export const identityHandlers = {
  signIdentities: async (context, request) => {
    const node = provenNode(context.state, request);
    const { Requests: requests } = decode(IdentitiesRequestSchema, request.body ?? {});
    if ((requests?.length ?? 0) > REQUESTS_MAX) throw errors.tooManyIdentities({ limit: REQUESTS_MAX });
    await awaitActiveKey(context);
    const Identities: object[] = [];
    for (const { AllocID, TaskName, IdentityName } of requests ?? []) {
      const alloc = context.state.get("allocations", AllocID);
      // An agent speaks for the live allocations of its own node only.
      if (alloc?.NodeID !== node.ID || clientTerminal(alloc)) continue;
      const signed = await context.identities.sign(alloc, TaskName, IdentityName);
      if (signed === undefined) continue;
      const Expiration = formatTimestamp(signed.expiresAtMs);
      Identities.push({ AllocID, TaskName, IdentityName, JWT: signed.jwt, Expiration });
    }
    return { data: { Identities } };
  },
} satisfies Partial<Handlers>;
