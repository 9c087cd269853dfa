import { joinTokenID, requireManagedTls } from "@steppe/access";
import { NS_PER_MS } from "@steppe/shared";
import { decode, type JoinToken, JoinTokenRequestSchema, MachineRole, REGION_ROLE } from "@steppe/structs";

import type { Handlers } from "../nomad-context.js";
import { requireAdmittingRegion } from "../regions/federation-checks.js";
import { errors } from "./errors.js";

const HOUR_MS = 3_600_000;
const LIFETIME_MS_MAX = 8760 * HOUR_MS;
const POOL_NAME = /^(?!all$)[\w-]{0,128}$/;

export const joinTokenHandlers = {
  listJoinTokens: (view) => ({ data: [...view.scan("joinTokens")], index: view.tableIndex("joinTokens") }),

  createJoinToken: async (context, { body }) => {
    requireManagedTls(context);
    const { Role, NodePool, Ephemeral, UsesMax, TTL } = decode(JoinTokenRequestSchema, body ?? {});
    const lifetimeMs = TTL === 0 ? HOUR_MS : TTL / NS_PER_MS;
    if (Role === REGION_ROLE) {
      requireAdmittingRegion(context);
      if (UsesMax !== 1 || NodePool !== "")
        throw errors.invalidField({ field: "a token for a region", expected: "for one use, and without a node pool" });
    } else if (!Object.hasOwn(MachineRole, Role))
      throw errors.invalidField({ field: "the role", expected: "server or node, or region for another cluster" });
    if (!POOL_NAME.test(NodePool)) throw errors.invalidField({ field: "the node pool", expected: "a pool's name" });
    if (!(lifetimeMs >= 1000 && lifetimeMs <= LIFETIME_MS_MAX))
      throw errors.invalidField({ field: "the TTL", expected: "between 1s and 8760h" });
    if (Ephemeral && Role !== MachineRole.node)
      throw errors.invalidField({ field: "an ephemeral machine", expected: "a node" });
    const Secret = context.random.uuid();
    const token: JoinToken = {
      ID: joinTokenID(Secret),
      Role,
      NodePool,
      Ephemeral,
      UsesMax,
      Uses: 0,
      ExpiryTimeMs: Math.floor(context.clock.nowMs() + lifetimeMs),
      Revoked: false,
      CreateIndex: 0,
      ModifyIndex: 0,
    };
    const { index } = await context.propose("joinTokenSet", { token });
    return { data: { ...token, CreateIndex: index, ModifyIndex: index, Secret }, index };
  },

  revokeJoinToken: async ({ state, propose }, { params }) => {
    const token = state.get("joinTokens", params.id);
    if (token === undefined) throw errors.joinTokenNotFound();
    const { index } = await propose("joinTokenSet", { token: { ...token, Revoked: true } });
    return { data: { Index: index }, index };
  },
} satisfies Partial<Handlers>;
