// A drill restores a state beside the cluster that still runs it. The copy must do nothing outside its own machines.
import type { ReadView, TableName } from "@steppe/state";

/** The row of the table `meta` that marks such a copy. A real restore removes it. */
export const DRILL_KEY = "drill";

export const isDrillCopy = (view: Pick<ReadView, "get">): boolean => view.get("meta", DRILL_KEY) !== undefined;

const LEFT_OUT: ReadonlySet<TableName> = new Set([
  // The copy's heartbeat would hide a failure of the original.
  "alerts",
  "problems",
  // Without the ingress's account, the leader orders no certificate.
  "ingress",
  "certificateOrders",
  // A revert, or the end of a registration in several regions, would start a job.
  "deployments",
  "multiregionChanges",
  "preparedJobs",
]);

/** The row as a drill restores it, or undefined if it leaves the row out. */
export function drillRow(table: TableName, row: object): object | undefined {
  if (LEFT_OUT.has(table)) return undefined;
  return table === "jobs" ? { ...row, Stop: true } : row;
}
