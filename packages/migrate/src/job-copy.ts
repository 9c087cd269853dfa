// The part of the copy that a switch repeats for its own job.
import type { ImportItem, ImportResult, ImportStatus, Job } from "@steppe/structs";

import { keyOf, type NamespacedId, type Sides } from "./clusters.js";
import { errors } from "./errors.js";
import { jobOriginal, listVariables } from "./nomad-objects.js";
import { type Original, readRecords } from "./originals.js";

/** The record of the job's copy. Undefined if it was not copied. */
export async function readCopy({ Steppe }: Sides, name: NamespacedId): Promise<ImportStatus | undefined> {
  return (await readRecords(Steppe, "job", keyOf(name))).find(({ Key }) => Key === keyOf(name));
}

async function importOne(
  { Nomad, Steppe }: Sides,
  request: { Kind: string; DryRun?: true },
  item: ImportItem,
): Promise<ImportResult | undefined> {
  const body = { ...request, Source: Nomad.address, Items: [item] };
  return (await Steppe.send<{ Results: ImportResult[] }>("PUT", "/v1/imports", body)).Results[0];
}

const itemOf = async ({ key, revision, load }: Original): Promise<ImportItem> => ({
  Key: key,
  Revision: revision,
  Value: await load(),
});

/** Copies the job's history again. With `Reclaim` it replaces the stopped job here, so that it is held again. */
export async function copyJob(sides: Sides, versions: readonly Job[], Reclaim: boolean): Promise<void> {
  const original = jobOriginal(sides.Nomad, versions);
  if (original === undefined) return;
  const result = await importOne(sides, { Kind: "job" }, { ...(await itemOf(original)), Reclaim });
  if (result?.Outcome === "refused") throw errors.invalid({ reason: `it cannot be copied: ${result.Reason}` });
}

/** Asks what a dry run of the copy asks, about a job that is stopped in Steppe. @throws if it would not run there */
export async function requireNoObstacle(sides: Sides, job: Job): Promise<void> {
  const Value = { Versions: [{ ...job, Stop: false }] };
  const result = await importOne(
    sides,
    { Kind: "job", DryRun: true },
    { Key: keyOf(job), Revision: "", Value, Reclaim: true },
  );
  if (result?.Obstacle) throw errors.invalid({ reason: `it would not run in Steppe: ${result.Obstacle}` });
}

/** Copies the variables that the job reads without a policy. Resolves with a text for each that stays different. */
export async function copyVariablesOf(sides: Sides, { ID, Namespace }: NamespacedId): Promise<string[]> {
  const shared = `${Namespace}/nomad/jobs`;
  const copies = await readRecords(sides.Steppe, "variable", shared);
  const revisions = new Map(copies.map(({ Key, Revision }) => [Key, Revision]));
  const losses: string[] = [];
  for (const original of await listVariables(sides.Nomad, Namespace, "nomad/jobs")) {
    const { key, revision } = original;
    const isOwn = key === shared || `${key}/`.startsWith(`${shared}/${ID}/`);
    const item = isOwn && revisions.get(key) !== revision ? await itemOf(original) : undefined;
    const result = item?.Value === undefined ? undefined : await importOne(sides, { Kind: "variable" }, item);
    if (result?.Outcome === "kept" || result?.Outcome === "refused")
      losses.push(`its variable ${key} is not copied: ${result.Reason}`);
  }
  return losses;
}
