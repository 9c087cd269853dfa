// Replication alone loses the deletion of a global token if another region is promoted before it has copied that, or if
// the authoritative region is restored. So each deletion is also a block in the table of regions.
import type { ServerContext } from "@steppe/server-context";
import { TOKEN_BLOCKS_MAX } from "@steppe/state";
import type { TokenBlock } from "@steppe/structs";

import { updateOwnRegion } from "./region-updates.js";

type Context = Pick<ServerContext, "state" | "propose" | "config" | "clock">;

/** Deletes global tokens here. Each other region deletes them when it reads this region's table. */
export function blockTokens(context: Context, tokens: readonly Omit<TokenBlock, "BlockTimeMs">[]): Promise<void> {
  return updateOwnRegion(context, ({ BlockedTokens }) => {
    // A clock that was set back must not make a new block the first to be forgotten.
    const BlockTimeMs = Math.max(Math.floor(context.clock.nowMs()), (BlockedTokens.at(-1)?.BlockTimeMs ?? 0) + 1);
    const added = tokens.map(({ AccessorID, CreateTime }) => ({ AccessorID, CreateTime, BlockTimeMs }));
    return { BlockedTokens: [...BlockedTokens, ...added].slice(-TOKEN_BLOCKS_MAX) };
  });
}

/** Deletes tokens at a user's request, and returns the index of the write. */
export async function revokeTokens(context: Context, accessorIDs: string[]): Promise<number> {
  const { state, propose } = context;
  const shared = accessorIDs.flatMap((id) => state.get("aclTokens", id) ?? []).filter(({ Global }) => Global);
  if (shared.length > 0 && state.count("regions") > 0) {
    await blockTokens(context, shared);
    if (!accessorIDs.some((id) => state.get("aclTokens", id))) return state.tableIndex("aclTokens");
  }
  return (await propose("aclTokenDelete", { accessorIDs })).index;
}
