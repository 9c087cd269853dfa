import type { AclToken, Region, TokenBlock } from "@steppe/structs";
import type { ReadView } from "../schema/read-view.js";

/** Whether `cluster federate` has added the region, and it has not been removed since. */
export const isFederated = (region: Region | undefined): boolean => region !== undefined && region.Roots !== "";

export const presentRegions = (view: Pick<ReadView, "scan">): Region[] =>
  [...view.scan("regions")].filter(({ Removed }) => !Removed);

/** The region with the highest epoch. Of two that were promoted during one partition, the first by name. */
export function promotedRegion(regions: Iterable<Region>): Region | undefined {
  const candidates = [...regions].filter(({ Epoch, Removed }) => Epoch > 0 && !Removed);
  return candidates.sort((a, b) => b.Epoch - a.Epoch || (a.Name < b.Name ? -1 : 1))[0];
}

export const TOKEN_BLOCKS_MAX = 1000;

export const tokenBlocks = (view: Pick<ReadView, "scan">): TokenBlock[] =>
  [...view.scan("regions")].flatMap(({ BlockedTokens }) => BlockedTokens);

/** The IDs that no token may have again, after `acl token block`. */
export const blockedAccessors = (view: Pick<ReadView, "scan">): string[] =>
  tokenBlocks(view).flatMap(({ AccessorID, CreateTime }) => (CreateTime === "" ? AccessorID : []));

/** The accessor IDs of the tokens that `find` returns, and to which one of the blocks applies. */
export function blockedTokens(blocks: readonly TokenBlock[], find: (id: string) => AclToken | undefined): string[] {
  const applies = ({ AccessorID, CreateTime }: TokenBlock): boolean => {
    const token = find(AccessorID);
    return token !== undefined && (CreateTime === "" || CreateTime === token.CreateTime);
  };
  return [...new Set(blocks.filter(applies).map(({ AccessorID }) => AccessorID))];
}

/** Adds the blocks that other rows of the same name have. So they outlast the loss of the region that made them. */
export const withBlocksOf = (regions: readonly Region[], others: readonly Region[]): Region[] =>
  regions.map((region) => {
    const all = [region, ...others.filter(({ Name }) => Name === region.Name)].flatMap((row) => row.BlockedTokens);
    const unique = new Map(all.map((block) => [`${block.AccessorID} ${block.CreateTime} ${block.BlockTimeMs}`, block]));
    const sorted = [...unique].sort(([keyA, a], [keyB, b]) => a.BlockTimeMs - b.BlockTimeMs || (keyA < keyB ? -1 : 1));
    return { ...region, BlockedTokens: sorted.slice(-TOKEN_BLOCKS_MAX).map(([, block]) => block) };
  });

export const newRegion = (Name: string): Region => ({
  Name,
  ClusterID: "",
  Servers: [],
  Roots: "",
  Epoch: 0,
  Generation: 0,
  Removed: false,
  BlockedTokens: [],
  CreateIndex: 0,
  ModifyIndex: 0,
});

export const removedRegion = (region: Region): Region => ({
  ...region,
  Removed: true,
  Servers: [],
  Roots: "",
});

/**
 * The table of the region `own` after it has read that of the region `sender`. Regions have no common log, so epochs
 * and generations only rise, and the order in which tables are read does not matter.
 */
export function mergedRegions(
  local: readonly Region[],
  remote: readonly Region[],
  { own, sender }: { readonly own: string; readonly sender: string },
): Region[] {
  const rows = new Map(local.map((row) => [row.Name, row]));
  if (rows.get(sender)?.Removed !== false) return [...local];
  // Regions that are connected by configuration find each other by gossip, and trust nothing but their own files.
  const byTokens = isFederated(rows.get(sender));
  for (const theirs of remote) {
    const ours = rows.get(theirs.Name);
    if (byTokens && theirs.Name !== own && replaces(theirs, ours)) rows.set(theirs.Name, theirs);
    else if (byTokens && theirs.ClusterID === ours?.ClusterID && theirs.Generation > ours.Generation && !theirs.Removed)
      // This region itself has been admitted again.
      rows.set(ours.Name, { ...ours, Generation: theirs.Generation });
    else if (ours?.Removed === false && !theirs.Removed && (!byTokens || isSameAdmission(theirs, ours))) {
      // Only a region itself says what it trusts.
      const { Roots } = theirs.Name === sender ? theirs : ours;
      const Epoch = Math.max(ours.Epoch, theirs.Epoch);
      rows.set(ours.Name, { ...ours, Epoch, Roots: byTokens ? Roots : "" });
    }
  }
  return withBlocksOf([...rows.values()], [...local, ...remote]);
}

const isSameAdmission = (a: Region, b: Region): boolean => a.Generation === b.Generation && a.ClusterID === b.ClusterID;

function replaces(theirs: Region, ours: Region | undefined): boolean {
  if (theirs.Generation !== (ours?.Generation ?? 0)) return theirs.Generation > (ours?.Generation ?? 0);
  // An old authority may have removed its successor during the partition, without knowing of the promotion.
  return ours?.Removed === false && theirs.Removed && theirs.Epoch >= ours.Epoch;
}
