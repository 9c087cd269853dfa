import { HTTPS_LOG_VERSION } from "@steppe/structs";
import { errors } from "../errors.js";
import type { HttpsTable } from "../rules/https.js";
import { type RowOf, tables } from "../schema/tables.js";
import { command } from "./command.js";

/** `row.ModifyIndex` is that of the stored row which the proposer has read, or 0 if there was none. */
export type HttpsWrite = { [Table in HttpsTable]: { table: Table; row: RowOf<Table>; remove?: true } }[HttpsTable];

export const httpsRowKey = ({ table, row }: HttpsWrite): string =>
  (tables[table].key as (row: HttpsWrite["row"]) => string)(row);

/**
 * Writes all rows, or none if one has changed since it was read. The leader records each request to the certificate
 * authority this way, so a former leader cannot repeat what its successor does.
 */
export const httpsWrite = command<{ writes: HttpsWrite[] }, { index: number }>({
  since: HTTPS_LOG_VERSION,
  apply: (txn, { writes }) => {
    for (const write of writes) {
      const storedIndex = txn.get(write.table, httpsRowKey(write))?.ModifyIndex ?? 0;
      const lacksKey = !write.remove && write.row.KeyID !== "" && !txn.get("rootKeys", write.row.KeyID);
      if (storedIndex !== write.row.ModifyIndex || lacksKey) throw errors.ingressChanged();
    }
    for (const write of writes) {
      if (write.remove) txn.delete(write.table, httpsRowKey(write));
      else txn.put(write.table, { ...write.row } as RowOf<HttpsTable>);
    }
    return { index: txn.index };
  },
});
