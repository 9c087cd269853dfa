import { aclErrors, replicationStatus } from "@steppe/access";
import { updateRegion, updateRegions, updateReplicationRecord } from "@steppe/leader";
import { respondingServers } from "@steppe/peers";
import { authoritativeRegion, followedRegion, type WriteResult } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import { blockedTokens, isFederated, newRegion, removedRegion } from "@steppe/state";
import { decode, FederateRequestSchema, type Region, RegionAdmissionRequestSchema } from "@steppe/structs";

import type { Handlers } from "../nomad-context.js";
import { admitRegion } from "./admission.js";
import { errors } from "./errors.js";
import { federate } from "./federation.js";
import { requireRegionTable } from "./federation-checks.js";

const BLOCKED_TOKENS_MAX = 1000;

const done = ({ state }: ServerContext): WriteResult => ({ data: { Index: state.index }, index: state.index });

export const regionHandlers = {
  listClusterRegions: (view) => ({ data: [...view.scan("regions")], index: view.tableIndex("regions") }),

  getReplicationStatus: (view, _request, context) => ({
    data: replicationStatus(context, view),
    index: view.tableIndex("meta", "regions"),
  }),

  federateCluster: async (context, { body }) => ({
    data: await federate(context, decode(FederateRequestSchema, body ?? {})),
    index: context.state.index,
  }),

  admitRegion: async (context, { body }) => ({
    data: await admitRegion(context, decode(RegionAdmissionRequestSchema, body ?? {})),
    index: context.state.index,
  }),

  removeRegion: async (context, { params: { name: region }, query }) => {
    const { state, config, members, agent, logger } = context;
    requireRegionTable(context);
    const row = state.get("regions", region);
    if (region === config.region) throw errors.ownRegion();
    if (row === undefined) throw errors.regionNotFound({ region });
    if (row.Removed) return done(context);
    if (region === authoritativeRegion(context)) throw errors.isAuthoritative({ region });
    // A region that shares this one's certificate authority and gossip key would join again at once.
    if (respondingServers(members, region).length > 0 && !(isFederated(row) && query.bool("force")))
      throw errors.stillResponds({
        region,
        advice: `stop its servers first${isFederated(row) ? ", or add -force" : ""}`,
      });
    if (isFederated(row)) await updateRegion(context, region, removedRegion);
    else {
      for (const member of members.members()) if (member.region === region) agent.forceLeave(member.name, true);
      await updateRegions(context, (regions) => regions.filter(({ Name }) => Name !== region));
    }
    logger.info(`the region ${region} was removed`);
    return done(context);
  },

  promoteRegion: async (context, { query }) => {
    if (authoritativeRegion(context) === "") throw errors.nothingShared();
    const region = followedRegion(context);
    if (region === undefined) return done(context);
    if (respondingServers(context.members, region).length > 0 && !query.bool("force"))
      throw errors.stillResponds({ region, advice: "add -force to take over from it nevertheless" });
    await updateOwnRegion(context, (_, all) => ({
      Epoch: all.reduce((max, { Epoch }) => Math.max(max, Epoch), 0) + 1,
    }));
    context.logger.warn(`this region is now the authoritative one, in place of region ${region}`);
    return done(context);
  },

  acceptReplication: async (context) => {
    await updateReplicationRecord(context, () => ({ Kept: {} }));
    return done(context);
  },

  blockAclToken: async (context, { params: { accessor } }) => {
    if (!context.acl.enabled) throw aclErrors.disabled();
    await blockToken(context, accessor);
    return done(context);
  },
} satisfies Partial<Handlers>;

/** Deletes a token here. Each other region deletes a global one when it reads this region's row. */
export async function blockToken(context: ServerContext, accessor: string): Promise<void> {
  const token = context.state.get("aclTokens", accessor);
  if (token === undefined && blockedTokens(context.state).has(accessor)) return;
  if (token === undefined) throw aclErrors.tokensMissing({ ids: accessor });
  // The authoritative region records it too, because another may have been promoted without its knowledge.
  if (token.Global && (followedRegion(context) !== undefined || context.state.count("regions") > 0))
    await updateOwnRegion(context, ({ BlockedTokens }) => {
      if (BlockedTokens.length >= BLOCKED_TOKENS_MAX && !replicationStatus(context).UpToDate)
        throw errors.tooManyBlocked({ max: BLOCKED_TOKENS_MAX });
      return { BlockedTokens: [...BlockedTokens, accessor].slice(-BLOCKED_TOKENS_MAX) };
    });
  else await context.propose("aclTokenDelete", { accessorIDs: [accessor] });
}

/** A region that was upgraded after the loss of the only other one has no row yet. */
function updateOwnRegion(
  context: ServerContext,
  change: (own: Region, all: readonly Region[]) => Partial<Region>,
): Promise<void> {
  requireRegionTable(context);
  const { region } = context.config;
  return updateRegions(context, (all) => {
    const own = all.find(({ Name }) => Name === region) ?? newRegion(region);
    return [...all.filter((row) => row !== own), { ...own, ...change(own, all) }];
  });
}
