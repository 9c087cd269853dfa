import { originOf } from "@steppe/peers";
import type { ReadView } from "@steppe/state";

import {
  aclErrors,
  REPLICATED_TABLES,
  replicatedRows,
  replicationRecord,
  type ReplicationResponse,
} from "@steppe/access";
import type { Handlers } from "../nomad-context.js";
import { missingNames } from "../regions/shared-rows.js";

/** The source of ACL replication to other regions. It returns whole rows with secrets. */
export const aclReplicationHandlers = {
  readReplicated: (view: ReadView, { params, query }, { state }) => {
    const replicated = Object.hasOwn(REPLICATED_TABLES, params.table) ? REPLICATED_TABLES[params.table] : undefined;
    if (replicated === undefined) throw aclErrors.notReplicated({ table: params.table });
    const after = Number(query.get("after") ?? 0);
    const rows = replicatedRows(view, replicated);
    // Not from the view: a change of these must not wake the query.
    const { Seen, CopiedUntil } = replicationRecord(state);
    const data: ReplicationResponse = {
      Rows: [...rows.values()].filter((row) => !(row.ModifyIndex <= after)),
      Keys: [...rows.keys()],
      ...(query.has("missing_names") && { MissingNames: missingNames(state) }),
      Source: { ID: originOf(state), Seen: Seen[params.table] ?? {}, CopiedUntil },
    };
    return { data, index: view.tableIndex(replicated.table) };
  },
} satisfies Partial<Handlers>;
