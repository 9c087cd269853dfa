import { type Alerts, ALERTS_KEY, type ProblemRecord, PROBLEMS_LOG_VERSION } from "@steppe/structs";
import { errors } from "../errors.js";
import { command } from "./command.js";

/** Only one loop of the leader writes these rows, so the command needs no check. */
export const problemsUpdate = command<{ records: ProblemRecord[]; removed: string[] }, { index: number }>({
  since: PROBLEMS_LOG_VERSION,
  apply: (txn, { records, removed }) => {
    for (const record of records) txn.put("problems", { ...record });
    for (const id of removed) txn.delete("problems", id);
    return { index: txn.index };
  },
});

/** `alerts.ModifyIndex` is that of the stored row which the proposer has read, or 0. Null deletes the row. */
export const alertsSet = command<{ alerts: Alerts | null }, { index: number }>({
  since: PROBLEMS_LOG_VERSION,
  apply: (txn, { alerts }) => {
    const storedIndex = txn.get("alerts", ALERTS_KEY)?.ModifyIndex ?? 0;
    if (alerts && (alerts.ModifyIndex !== storedIndex || !txn.get("rootKeys", alerts.KeyID)))
      throw errors.alertsChanged();
    if (alerts) txn.put("alerts", { ...alerts });
    else txn.delete("alerts", ALERTS_KEY);
    return { index: txn.index };
  },
});
