// Gossip knows which servers respond, and forgets all at a restart. The table of regions knows which regions exist.
import { isFederated, newRegion, presentRegions, type ReadView, type RowOf } from "@steppe/state";

import type { Member, Members } from "./member.js";

export type Region = RowOf<"regions">;

/** The sorted names of the known regions, with this one and those that are down. */
export function regionsOf(members: Pick<Members, "members">, view: Pick<ReadView, "scan">): string[] {
  const present = members.members().filter((member) => member.status !== "left");
  return [...new Set([...present.map(({ region }) => region), ...presentRegions(view).map(({ Name }) => Name)])].sort();
}

export const respondingServers = (members: Pick<Members, "members">, name: string): Member[] =>
  members.members().filter(({ region, status }) => region === name && status === "alive");

export const regionServerOf = (member: Member): Region["Servers"][number] => ({
  ID: member.id,
  HTTP: member.httpAddress,
  Serf: member.serfAddress,
});

/** The table with the servers that gossip reports. `members` includes those that have left or were pruned. */
export function gossipedRegions(stored: readonly Region[], members: readonly Member[], self: Member): Region[] {
  const present = members.filter(({ status }) => status !== "left");
  const names = new Set([...stored.map(({ Name }) => Name), ...present.map(({ region }) => region)]);
  const rows = [...names].flatMap((name): Region[] => {
    const row = stored.find(({ Name }) => Name === name) ?? newRegion(name);
    if (row.Removed) return [row];
    const isInFederation = stored.some((other) => other !== row && isFederated(other));
    const isFormerName = name !== self.region && row.Servers.some(({ ID }) => ID === self.id);
    // A federation learns of a region from another table, together with its roots, and knows no renaming.
    if (isInFederation ? !isFederated(row) : isFormerName) return [];
    const known = present.filter(({ region }) => region === name);
    const alive = known.filter(({ status }) => status === "alive");
    const unheard = alive.length > 0 ? [] : row.Servers.filter(({ ID }) => !members.some(({ id }) => id === ID));
    const Servers = [...known.map(regionServerOf), ...unheard];
    if (Servers.length === 0) return isFederated(row) || row.Epoch > 0 ? [row] : [];
    const gossipedID = isFederated(row) ? undefined : alive.find(({ cluster }) => cluster)?.cluster;
    return [{ ...row, Servers, ClusterID: gossipedID ?? row.ClusterID }];
  });
  return rows.length === 1 && stored.length === 0 ? [] : rows;
}

/** The stored gossip addresses that no member has, of the other regions in which no server responds. */
export function unreachedAddresses(regions: readonly Region[], members: readonly Member[]): string[] {
  return regions
    .filter(({ Name }) => !members.some(({ region, status }) => region === Name && status === "alive"))
    .flatMap(({ Servers }) => Servers.map(({ Serf }) => Serf))
    .filter((address) => !members.some(({ serfAddress, left }) => serfAddress === address && !left));
}
