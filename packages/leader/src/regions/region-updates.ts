import { isDeepStrictEqual } from "node:util";

import type { ServerContext } from "@steppe/server-context";
import { mutexesOf } from "@steppe/shared";
import { newRegion, type PayloadOf } from "@steppe/state";
import type { Region } from "@steppe/structs";

type Context = Pick<ServerContext, "state" | "propose">;

/** Stores the table that `change` makes of the present one, unless they are equal. Changes run one at a time. */
export function updateRegions(
  { state, propose }: Context,
  change: (regions: Region[]) => Region[],
  token?: PayloadOf<"regionsSet">["token"],
): Promise<void> {
  return mutexesOf(state).run("regions", async () => {
    const stored = [...state.scan("regions")];
    const wanted = change(stored);
    const regions = wanted.flatMap((region) => {
      const before = state.get("regions", region.Name);
      const row = { ...region, CreateIndex: before?.CreateIndex ?? 0, ModifyIndex: before?.ModifyIndex ?? 0 };
      return isDeepStrictEqual(row, before) ? [] : [row];
    });
    const deleted = stored.map(({ Name }) => Name).filter((name) => !wanted.some(({ Name }) => Name === name));
    if (regions.length + deleted.length > 0) await propose("regionsSet", { regions, deleted, ...(token && { token }) });
  });
}

/** Changes one row, if it exists. */
export const updateRegion = (context: Context, name: string, change: (row: Region) => Region): Promise<void> =>
  updateRegions(context, (regions) => regions.map((row) => (row.Name === name ? change(row) : row)));

/** Changes this region's row. A region that was upgraded after the loss of the only other one has none yet. */
export function updateOwnRegion(
  context: Context & Pick<ServerContext, "config">,
  change: (own: Region, all: readonly Region[]) => Partial<Region>,
): Promise<void> {
  const { region } = context.config;
  return updateRegions(context, (all) => {
    const own = all.find(({ Name }) => Name === region) ?? newRegion(region);
    return [...all.filter((row) => row !== own), { ...own, ...change(own, all) }];
  });
}
