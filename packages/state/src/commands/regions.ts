import { type Region, REGION_ROLE, REGIONS_LOG_VERSION } from "@steppe/structs";
import { errors } from "../errors.js";
import { usableJoinToken } from "../rules/machines.js";
import { blockedTokens } from "../rules/regions.js";
import { deleteTokens } from "./access/acl.js";
import { command } from "./command.js";

export interface RegionsPayload {
  /** Each has the ModifyIndex of the stored row that it replaces, or 0. */
  regions: Region[];
  deleted: string[];
  /** The join token that admits a region. It is used up in the same step, so that two cannot share it. */
  token?: { id: string; nowMs: number };
}

/** Stores regions, and deletes the global tokens that they block. @throws `regionsChanged` */
export const regionsSet = command<RegionsPayload, { index: number }>({
  since: REGIONS_LOG_VERSION,
  apply: (txn, { regions, deleted, token }) => {
    if (regions.some(({ Name, ModifyIndex }) => ModifyIndex !== (txn.get("regions", Name)?.ModifyIndex ?? 0)))
      throw errors.regionsChanged();
    if (token !== undefined) {
      const used = usableJoinToken(txn, token.id, REGION_ROLE, token.nowMs);
      txn.put("joinTokens", { ...used, Uses: used.Uses + 1 });
    }
    for (const name of deleted) txn.delete("regions", name);
    for (const region of regions) txn.put("regions", { ...region });
    const blocks = regions.flatMap(({ BlockedTokens }) => BlockedTokens);
    return deleteTokens(
      txn,
      blockedTokens(blocks, (id) => txn.get("aclTokens", id)),
    );
  },
});
