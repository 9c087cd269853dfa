import { isStopChange, type MultiregionChange, regionsOf } from "@steppe/structs";
import { errors } from "../../errors.js";
import { changeKey } from "../../schema/multiregion-tables.js";
import { type Job, jobKey, jobKeyOf } from "../../schema/rows.js";
import type { Txn } from "../../txn.js";

/** Takes regions out of the job's unfinished stops, because a later change decides what they run. */
export function supersedeStops(txn: Txn, key: string, regions: readonly string[]): void {
  for (const stop of txn.list("multiregionChanges", { prefix: `${key}\0` }).filter(isStopChange)) {
    const Regions = stop.Regions.filter((name) => !regions.includes(name));
    if (Regions.length === 0) txn.delete("multiregionChanges", changeKey(stop));
    else if (Regions.length < stop.Regions.length) txn.put("multiregionChanges", { ...stop, Regions });
  }
}

export function recordStop(txn: Txn, stop: MultiregionChange): void {
  supersedeStops(txn, jobKeyOf(stop), stop.Regions);
  if (stop.Regions.length > 0) txn.put("multiregionChanges", { ...stop });
}

/** @throws 409 */
export function requireNoPreparedJob(txn: Txn, { Namespace, ID }: Job): void {
  const other = txn.get("preparedJobs", jobKey(Namespace, ID));
  if (other) throw errors.changeUnderWay({ jobID: ID, region: other.Coordinator });
}

/** A registration or a stop in this region is newer than a prepared copy, which must not overwrite it later. */
export function supersedePreparedJob(txn: Txn, key: string): void {
  const prepared = txn.get("preparedJobs", key);
  if (!prepared) return;
  txn.delete("preparedJobs", key);
  // Another coordinator may have committed, and an earlier stop must not end that version in the other regions.
  if (prepared.Coordinator !== prepared.Job.Region) supersedeStops(txn, key, regionsOf(prepared.Job));
}

/** A new count is newer than a prepared copy too, so that copy takes it over. */
export function scalePreparedJob(txn: Txn, key: string, groupName: string, Count: number): void {
  const prepared = txn.get("preparedJobs", key);
  if (!prepared) return;
  const TaskGroups = prepared.Job.TaskGroups.map((group) => {
    const { Min = Count, Max = Count } = group.Scaling ?? {};
    return group.Name === groupName ? { ...group, Count: Math.min(Math.max(Count, Min), Max) } : group;
  });
  txn.put("preparedJobs", { ...prepared, Job: { ...prepared.Job, TaskGroups } });
}
