// The authoritative region's side of `cluster federate`.
import {
  describeRow,
  joinTokenID,
  regionCredential,
  type ReplicationResponse,
  requireManagedTls,
} from "@steppe/access";
import { proposeRows, updateRegions } from "@steppe/leader";
import { regionServerOf, respondingServers } from "@steppe/peers";
import type { ServerContext } from "@steppe/server-context";
import { isFederated, newRegion, presentRegions, promotedRegion, usableJoinToken, withBlocksOf } from "@steppe/state";
import { type Region, REGION_ROLE, type RegionAdmission, type RegionAdmissionRequest } from "@steppe/structs";

import { errors } from "./errors.js";
import { addressesOf, checkReachable, checkRegion, ownRegion, requireAdmittingRegion } from "./federation-checks.js";
import { compareOfferedRows, gainedRights, missingNames, offeredRows } from "./shared-rows.js";

/** Every server probes every other, so gossip suits some dozens of them. */
const REGIONS_MAX = 32;
const CLOCK_SKEW_MS_MAX = 60_000;

/** Checks a joining region, stores its objects, and then adds its row. Each step can be repeated. */
export async function admitRegion(context: ServerContext, request: RegionAdmissionRequest): Promise<RegionAdmission> {
  requireManagedTls(context);
  const { state, clock, logger } = context;
  const { Region: joiner, CheckOnly } = request;
  const token = { id: joinTokenID(request.Secret), nowMs: Math.floor(clock.nowMs()) };
  const isKnown = isSameCluster(state.get("regions", joiner.Name), joiner);
  const stored = state.get("joinTokens", token.id);
  // A repeated command has a token that is used up. It changes nothing here, and only completes the other side.
  if (isKnown && stored?.Role === REGION_ROLE && stored.Uses > 0 && !stored.Revoked)
    return { Regions: CheckOnly ? aliveRegions(context) : [...state.scan("regions")], IsReturning: true, Shared: [] };
  usableJoinToken(state, token.id, REGION_ROLE, token.nowMs);
  requireAdmittingRegion(context);
  const own = ownRegion(context);
  const asJoinerKnowsIt = request.Regions.find((region) => isSameCluster(region, own));
  checkJoiner(context, request, own, asJoinerKnowsIt !== undefined);
  await checkReachable(context, joiner);
  const relation = relationTo(context, request, own);
  // After a removal on both sides, the joiner's global tokens are still copies, which must not become its own.
  const IsReturning = relation !== "new";
  const { missing = [], clashes = [] } = IsReturning ? {} : compareOfferedRows(state, request.Rows);
  if (clashes.length > 0) throw errors.clashes({ list: indented(clashes) });
  const sharesPolicies = missing.some(({ replicated, rows }) => replicated.table === "aclPolicies" && rows.length > 0);
  if (relation !== "member") await refuseGainedRights(context, request, sharesPolicies);
  const Shared = missing.flatMap(({ replicated, rows }) =>
    rows.map((row) => describeRow(replicated, replicated.keyOf(row), row)),
  );
  if (CheckOnly) return { Regions: aliveRegions(context), IsReturning, Shared };

  for (const { replicated, rows } of missing) {
    const [reason] = await proposeRows(context, replicated, rows, replicated.upsert);
    if (reason !== undefined) throw errors.notShared({ reason });
  }
  await updateRegions(
    context,
    (regions) =>
      withBlocksOf(withJoiner(regions, ownRegion(context), joiner, asJoinerKnowsIt), [...regions, ...request.Regions]),
    token,
  );
  logger.info(`the cluster ${joiner.ClusterID} has joined as the region ${joiner.Name}`);
  return { Regions: [...state.scan("regions")], IsReturning, Shared };
}

/** Either side can have lost its row of the other in a restore, so one row is enough. */
function relationTo(
  { state }: ServerContext,
  { Region: joiner, Regions }: RegionAdmissionRequest,
  own: Region,
): "new" | "removed" | "member" {
  const rows = [
    ...[state.get("regions", joiner.Name)].filter((row) => row?.ClusterID === joiner.ClusterID),
    ...Regions.filter(({ ClusterID, Name }) => ClusterID === own.ClusterID && Name === own.Name),
  ];
  if (rows.length === 0) return "new";
  return rows.some((row) => isFederated(row)) ? "member" : "removed";
}

const indented = (lines: readonly string[]): string => lines.map((line) => `  ${line}`).join("\n");

/** Deleting a policy is a way to take rights away, which the other cluster must not undo. @throws 409 */
async function refuseGainedRights(
  context: ServerContext,
  request: RegionAdmissionRequest,
  sharesPolicies: boolean,
): Promise<void> {
  const { state, config } = context;
  // Other regions have the same roles and rules as this one, but their own local tokens.
  const others = sharesPolicies ? presentRegions(state).filter(({ Name }) => Name !== config.region) : [];
  const gainsIn = async ({ Name }: Region): Promise<string[]> =>
    gainedRights(Name, await missingNamesIn(context, Name), request.Rows);
  const offered = offeredRows(state);
  const gains = [
    ...gainedRights(config.region, missingNames(state, offered), request.Rows),
    ...gainedRights(request.Region.Name, request.MissingNames, offered),
    ...(await Promise.all(others.map(gainsIn))).flat(),
  ];
  if (gains.length > 0) throw errors.gainedRights({ list: indented(gains) });
}

async function missingNamesIn(context: ServerContext, region: string): Promise<Readonly<Record<string, string>>> {
  const call = { url: "/v1/acl/replication/policies?missing_names", token: regionCredential(context, region) ?? "" };
  const response = await context.regions.call(region, call).catch(() => undefined);
  if (response?.status !== 200) throw errors.tokensUnchecked({ region });
  return (JSON.parse(response.text) as ReplicationResponse).MissingNames ?? {};
}

export const isSameCluster = (row: Region | undefined, other: Region): boolean =>
  isFederated(row) && row?.Name === other.Name && row.ClusterID === other.ClusterID;

function aliveRegions(context: ServerContext): Region[] {
  const others = presentRegions(context.state).filter(({ Name }) => Name !== context.config.region);
  const alive = (name: string): Region["Servers"] => respondingServers(context.members, name).map(regionServerOf);
  return [ownRegion(context), ...others.map((row) => ({ ...row, Servers: alive(row.Name) }))];
}

/** @throws 400, 409 */
function checkJoiner(
  { state, clock, members, config }: ServerContext,
  { Region: joiner, Regions, TimeMs }: RegionAdmissionRequest,
  own: Region,
  knowsThisCluster: boolean,
): void {
  const { Name: region } = joiner;
  checkRegion(joiner, addressesOf(joiner));
  const hasServer = (id: string): boolean => joiner.Servers.some(({ ID }) => ID === id);
  if (region === own.Name) throw hasServer(config.id) ? errors.ownToken() : errors.sameName({ region });
  const [holder, alive] = [state.get("regions", region), respondingServers(members, region)];
  // A copy that was restored for a drill has the ID of the cluster that still runs.
  const isCopy = alive.length > 0 && !alive.some(({ id }) => hasServer(id));
  if (isFederated(holder) && (isCopy || !isSameCluster(holder, joiner)))
    throw errors.nameTaken({ region, authority: own.Name });
  if (!isFederated(holder) && presentRegions(state).length >= REGIONS_MAX)
    throw errors.tooManyRegions({ max: REGIONS_MAX });
  const theirAuthority = promotedRegion(Regions);
  if (knowsThisCluster && theirAuthority && theirAuthority.Name !== own.Name && theirAuthority.Epoch > own.Epoch)
    throw errors.notAuthoritative({ authority: theirAuthority.Name });
  const others = Regions.filter((row) => isFederated(row) && row.Name !== region);
  if (!knowsThisCluster && others.length > 0 && !isSameCluster(holder, joiner))
    throw errors.hasRegions({ regions: others.map(({ Name }) => Name).join(", ") });
  const skewMs = Math.abs(clock.nowMs() - TimeMs);
  if (skewMs > CLOCK_SKEW_MS_MAX) throw errors.clockSkew({ seconds: Math.round(skewMs / 1000) });
}

/** A cluster that was restored into new servers has no table, and continues from the numbers that the joiner has. */
function withJoiner(regions: Region[], own: Region, joiner: Region, asJoinerKnowsIt: Region | undefined): Region[] {
  const { Name, ClusterID, Servers, Roots } = joiner;
  const { Epoch = 1, Generation = 0 } = asJoinerKnowsIt ?? {};
  const earlier = Math.max(regions.find((row) => row.Name === Name)?.Generation ?? 0, joiner.Generation);
  return [
    ...regions.filter((row) => row.Name !== Name && row.Name !== own.Name),
    {
      ...own,
      Epoch: Math.max(own.Epoch, Epoch, 1),
      Generation: Math.max(own.Generation || Generation + 1, Generation),
    },
    { ...newRegion(Name), ClusterID, Servers, Roots, Generation: earlier + 1 },
  ];
}
