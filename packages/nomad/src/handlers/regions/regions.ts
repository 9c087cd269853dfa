import { aclErrors, replicationStatus } from "@steppe/access";
import {
  blockTokens,
  revokeTokens,
  updateOwnRegion,
  updateRegion,
  updateRegions,
  updateReplicationRecord,
} from "@steppe/leader";
import { respondingServers } from "@steppe/peers";
import { authoritativeRegion, followedRegion, type WriteResult } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import {
  blockedAccessors,
  isFederated,
  removedRegion,
  TOKEN_BLOCKS_MAX,
  tokenBlocks,
  withBlocksOf,
} from "@steppe/state";
import { decode, FederateRequestSchema, RegionAdmissionRequestSchema } from "@steppe/structs";

import type { Handlers } from "../nomad-context.js";
import { admitRegion } from "./admission.js";
import { errors } from "./errors.js";
import { federate } from "./federation.js";
import { requireRegionTable } from "./federation-checks.js";

/** Longer than the timeout of a query of the replication. */
const UNNOTICED_PARTITION_MS = 120_000;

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
      // Its row is deleted, so this region's takes over its blocks.
      await updateRegions(context, (regions) =>
        withBlocksOf(
          regions.filter(({ Name }) => Name !== region),
          [{ ...row, Name: config.region }],
        ),
      );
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
    requireRegionTable(context);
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
  const { state, config } = context;
  const token = state.get("aclTokens", accessor);
  if (token === undefined && !tokenBlocks(state).some(({ AccessorID }) => AccessorID === accessor))
    throw aclErrors.tokensMissing({ ids: accessor });
  if (token === undefined && blockedAccessors(state).includes(accessor)) return;
  if (token?.Global === false || (followedRegion(context) === undefined && state.count("regions") === 0))
    return void (await revokeTokens(context, [accessor]));
  requireRegionTable(context);
  // The new block displaces the oldest one, which no other region may have read yet.
  const displaced = state.get("regions", config.region)?.BlockedTokens.at(-TOKEN_BLOCKS_MAX);
  const { UpToDate, FailingSinceMs } = replicationStatus(context);
  if (displaced && !UpToDate && displaced.BlockTimeMs >= FailingSinceMs - UNNOTICED_PARTITION_MS)
    throw errors.tooManyBlocked({ max: TOKEN_BLOCKS_MAX });
  await blockTokens(context, [{ AccessorID: accessor, CreateTime: "" }]);
}
