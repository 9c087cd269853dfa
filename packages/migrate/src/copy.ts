// `steppe migrate` keeps no state of its own. The servers record each copy in the entry that writes it, so a run that
// was killed is simply run again. The old cluster is only read.
import type { ImportItem, ImportResult, ImportStatus } from "@steppe/structs";
import { StatusError } from "@steppe/shared";

import { type ClusterApi, type Clusters, ignoring, mapConcurrently } from "./clusters.js";
import { consulKinds, type ConsulSettings, consulSettings } from "./consul-objects.js";
import { errors } from "./errors.js";
import { type JobNote, reviewJobs } from "./job-review.js";
import { servicesOfAgents } from "./mirror-consul.js";
import { managementToken, nomadKinds } from "./nomad-objects.js";
import { readFeatures } from "./nomad-version.js";
import { type ObjectKind, type Original, readRecords } from "./originals.js";
import { type Output, Report } from "./report.js";

/** Each batch is one log entry, so these bound the time that applying it takes. */
const BATCH_ITEMS = 128;
const BATCH_BYTES = 256 * 1024;
/** Kinds in which an object with the same key and revision can only be from the same cluster. */
const IDENTIFYING_KINDS = ["token", "variable", "job", "consulToken", "key"];
/** Kinds without which a job would not run. */
const PLANNED_KINDS = ["volume", "csiVolume", "consulRole"];

/** One kind of object in both clusters. */
interface Listing extends ObjectKind {
  readonly from: ClusterApi;
  readonly to: ClusterApi;
  readonly originals: readonly Original[];
  readonly records: ReadonlyMap<string, ImportStatus>;
}

interface Source {
  readonly from: ClusterApi;
  readonly to: ClusterApi;
  readonly kinds: readonly ObjectKind[];
  readonly hasAcls: boolean;
  readonly consul?: ConsulSettings;
}

interface CopyRun {
  readonly out: Output;
  readonly report: Report;
  readonly isDryRun: boolean;
  /** What differs between the clusters. After a run that is not dry, some of it no longer does. */
  readonly differences: string[];
  /** For a dry run: `Planned` of the import requests. */
  readonly planned: string[];
}

/** By the jobs' keys. Empty for the other kinds. */
type JobNotes = ReadonlyMap<string, JobNote>;

const startRun = (out: Output, isDryRun: boolean): CopyRun => ({
  out,
  report: new Report(),
  isDryRun,
  differences: [],
  planned: [],
});

/** What the old cluster has, and the new one lacks or has in another version. It changes nothing. */
export async function listDifferences(clusters: Clusters, out: Output): Promise<string[]> {
  const run = startRun(out, true);
  await carry(run, clusters);
  return run.differences;
}

async function carry(run: CopyRun, clusters: Clusters): Promise<void> {
  const { here, nomad, consul } = clusters;
  const sources = await openSources(run, clusters);
  const records = await readRecords(here.nomad).catch(ignoring(404));
  if (records === undefined)
    throw errors.invalid({ reason: `${here.nomad.address} cannot import: set NOMAD_ADDR to a current Steppe cluster` });
  // Everything is listed before anything is written, so a list that fails is never taken for deletions.
  const listings: Listing[] = [];
  for (const source of sources) for (const listing of await listSource(run, source, records)) listings.push(listing);
  const jobs = listings.find(({ kind }) => kind === "job");
  const notes: JobNotes = nomad && jobs ? await reviewJobs({ Nomad: nomad, Steppe: here.nomad }, jobs) : new Map();
  for (const { title } of listings) run.report.addKind(title);
  // Deletions come first, because a new object may have a deleted one's name.
  for (const listing of listings.toReversed()) await carryDeletions(run, listing, listing === jobs ? notes : new Map());
  for (const source of sources) if (source.consul) await keepDatacenterName(run, here.nomad, source.consul.datacenter);
  // Jobs come last, because a dry run must know which volumes and roles the copy brings.
  for (const listing of listings) if (listing !== jobs) await carryChanges(run, listing, new Map());
  if (jobs) await carryChanges(run, jobs, notes);
  for (const name of consul ? await servicesOfAgents(consul, here.consul) : [])
    noteLoss(run, "services of Consul's agents", name, "it has no instance here: register it with an agent of Steppe");
}

/** Resolves with 0 if everything is copied, and with 2 if the report names losses. */
export async function copy(clusters: Clusters, out: Output, { isDryRun }: { isDryRun: boolean }): Promise<number> {
  const run = startRun(out, isDryRun);
  await carry(run, clusters);
  run.report.print(out);
  const { lossCount } = run.report;
  const summary = lossCount === 0 ? "Everything is copied" : `Finished with ${lossCount} losses, named above`;
  out.line();
  out.line(
    run.isDryRun
      ? "Dry run: nothing was changed."
      : `${summary.replace(/ 1 losses/, " 1 loss")}. Copied jobs are held until \`steppe migrate switch\`.`,
  );
  return lossCount === 0 ? 0 : 2;
}

async function openSources({ report, isDryRun }: CopyRun, { here, nomad, consul }: Clusters): Promise<Source[]> {
  if (nomad === undefined && consul === undefined)
    throw errors.invalid({ reason: "name the old cluster with -from URL, -consul URL, or both" });
  if (nomad?.address === here.nomad.address)
    throw errors.invalid({ reason: "-from and NOMAD_ADDR are the same: set NOMAD_ADDR to the new cluster" });
  const ownToken = await managementToken(here.nomad, "NOMAD_TOKEN");
  const sources: Source[] = [];
  if (nomad) {
    const hasAcls = (await managementToken(nomad, "-token")) !== undefined;
    sources.push({
      from: nomad,
      to: here.nomad,
      hasAcls,
      kinds: nomadKinds(await readFeatures(nomad), hasAcls, ownToken),
    });
  }
  if (consul) {
    const settings = await consulSettings(consul);
    const { hasAcls } = settings;
    sources.push({ from: consul, to: here.consul, hasAcls, kinds: consulKinds(hasAcls, ownToken), consul: settings });
    if (ownToken && settings.allowsByDefault)
      report.note(
        "warning",
        "ACLs",
        "Consul",
        "it allows what no rule covers, and this cluster denies it, also calls in the mesh that no intention covers",
      );
  }
  for (const { from, hasAcls } of ownToken ? [] : sources) {
    const reason = `${from.name} has ACLs and this cluster has none, so anybody could read the copy: enable ACLs first`;
    if (hasAcls && !isDryRun) throw errors.invalid({ reason });
    if (hasAcls) report.note("loss", "ACLs", from.name, reason);
  }
  return sources;
}

async function listSource(run: CopyRun, source: Source, all: readonly ImportStatus[]): Promise<Listing[]> {
  const { from, to, kinds } = source;
  run.out.note(`Reading ${from.name} at ${from.address}`);
  const listings: Listing[] = [];
  for (const kind of kinds) {
    const records = new Map(all.filter(({ Kind }) => Kind === kind.kind).map((record) => [record.Key, record]));
    listings.push({ ...kind, from, to, records, originals: await kind.list(from) });
  }
  requireSameCluster(from, listings);
  return listings;
}

/** A run against another cluster would delete every copy. Another address of the same cluster is fine. */
function requireSameCluster(from: ClusterApi, listings: readonly Listing[]): void {
  const addresses = new Set(listings.flatMap(({ records }) => [...records.values()].map(({ Source }) => Source)));
  const isShared = ({ kind, originals, records }: Listing): boolean =>
    IDENTIFYING_KINDS.includes(kind) && originals.some(({ key, revision }) => records.get(key)?.Revision === revision);
  if (addresses.size === 0 || addresses.has(from.address) || listings.some(isShared)) return;
  const earlier = [...addresses].join(", ");
  const advice = "use that address, or end that migration with `steppe migrate finish`";
  throw errors.invalid({ reason: `the copies here are from ${earlier}, not from ${from.address}: ${advice}` });
}

/** Clients, DNS names and policies name Consul's datacenter, which becomes a second name of the region. */
async function keepDatacenterName({ report, isDryRun }: CopyRun, here: ClusterApi, Name: string): Promise<void> {
  const path = "/v1/operator/consul/datacenter";
  const current = (await here.get<{ Name: string }>(path)).Name;
  if (Name === "" || current === Name.toLowerCase()) return;
  try {
    if (current !== "") throw new StatusError(409, `this region's second name is "${current}" already`);
    if (!isDryRun) await here.send("PUT", path, { Name });
  } catch (error) {
    if (!(error instanceof StatusError) || error.statusCode >= 500) throw error;
    report.note("loss", "datacenter names", Name, error.message);
  }
}

async function carryDeletions(run: CopyRun, listing: Listing, notes: JobNotes): Promise<void> {
  const { title, originals, records } = listing;
  const present = new Set(originals.filter(({ omitted }) => !omitted).map(({ key }) => key));
  const items = [...records.keys()]
    .filter((key) => !present.has(key) && !notes.get(key)?.isSwitched)
    .map((Key) => ({ Key, Revision: "", Value: null }));
  for (const batch of batchesOf(items))
    for (const [at, result] of (await importBatch(run, listing, batch)).entries()) {
      const key = batch[at]?.Key ?? "";
      // Nomad collects a switched job after a few hours.
      if (listing.kind === "job" && result.Outcome === "kept") run.report.count(title, "unchanged");
      else record(run, listing, listing.kind === "query" ? key.slice(0, 8) : key, result);
    }
}

async function carryChanges(run: CopyRun, listing: Listing, notes: JobNotes): Promise<void> {
  const { kind, title, originals, records } = listing;
  const { report, out, isDryRun } = run;
  const changed: Original[] = [];
  for (const original of originals) {
    const { key, name = key, revision, omitted, decisions = [] } = original;
    const { isSwitched, loss, refusals = [] } = notes.get(key) ?? {};
    for (const text of [...refusals, ...decisions]) report.note("decision", title, name, text);
    const known = records.get(key);
    if (omitted || loss) {
      report.count(title, "omitted");
      if (omitted?.type === "warning") report.note("warning", title, name, omitted.text);
      else noteLoss(run, title, name, omitted?.text ?? loss ?? "");
    } else if (
      known &&
      (isSwitched || (known.Revision === revision && !(isDryRun && kind === "job" && !known.ChangedHere)))
    ) {
      // A user who has changed the copy has taken over what its notes say, except for its rights.
      const Notes = known.Notes.filter(({ Type }) => !known.ChangedHere || (Type === "right" && kind !== "job"));
      record(run, listing, name, { Outcome: "unchanged", Reason: "", Notes });
    } else changed.push(original);
  }
  for (let start = 0; start < changed.length; start += BATCH_ITEMS) {
    const part = changed.slice(start, start + BATCH_ITEMS);
    const loaded = await mapConcurrently(part, async ({ key, name = key, revision, load }) => {
      return { Key: key, Revision: revision, Value: await load(), name };
    });
    for (const batch of batchesOf(loaded.filter(({ Value }) => Value !== undefined)))
      for (const [at, result] of (await importBatch(run, listing, batch)).entries()) {
        const { Key = "", name = "" } = batch[at] ?? {};
        record(run, listing, name, result);
        const { Obstacle } = result;
        const needsDecision = notes.get(Key)?.refusals?.length ? "it needs the decision above" : "";
        if (Obstacle !== undefined) report.obstacle(name, Obstacle || needsDecision);
      }
    const done = start + part.length;
    if (done === changed.length || done % (8 * BATCH_ITEMS) === 0) out.note(`${title}: ${done} of ${changed.length}`);
  }
}

function record(run: CopyRun, { kind, title }: Listing, name: string, result: ImportResult): void {
  const { Outcome: outcome, Reason, Notes } = result;
  const isLoss = outcome === "kept" || outcome === "refused";
  run.report.count(title, isLoss ? "omitted" : outcome);
  if (isLoss) noteLoss(run, title, name, Reason);
  else if (outcome !== "unchanged")
    run.differences.push(`${title}, ${name}: it was ${outcome} there since the last copy: run \`steppe migrate\``);
  if (outcome === "created" && PLANNED_KINDS.includes(kind)) run.planned.push(`${kind}/${name}`);
  for (const { Type, Text } of Notes) run.report.note(Type, title, name, Text);
}

function noteLoss({ report, differences }: CopyRun, title: string, name: string, reason: string): void {
  report.note("loss", title, name, reason);
  differences.push(`${title}, ${name}: ${reason}`);
}

function* batchesOf<T extends ImportItem>(items: readonly T[]): Generator<T[]> {
  let batch: T[] = [];
  let bytes = 0;
  for (const item of items) {
    const size = JSON.stringify(item).length;
    if (batch.length === BATCH_ITEMS || (batch.length > 0 && bytes + size > BATCH_BYTES)) {
      yield batch;
      [batch, bytes] = [[], 0];
    }
    batch.push(item);
    bytes += size;
  }
  if (batch.length > 0) yield batch;
}

async function importBatch(
  run: CopyRun,
  { kind, from, to }: Listing,
  batch: readonly ImportItem[],
): Promise<ImportResult[]> {
  const Items = batch.map(({ Key, Revision, Value }) => ({ Key, Revision, Value }));
  const body = {
    Source: from.address,
    Kind: kind,
    DryRun: run.isDryRun,
    Items,
    ...(run.isDryRun && kind === "job" && { Planned: run.planned }),
  };
  try {
    return (await to.send<{ Results: ImportResult[] }>("PUT", "/v1/imports", body)).Results;
  } catch (error) {
    // An object that is larger than a batch is sent alone. If it exceeds the limits of a request, only it is lost.
    if (batch.length > 1 || !(error instanceof StatusError) || ![400, 413].includes(error.statusCode)) throw error;
    return [{ Outcome: "refused", Reason: error.message, Notes: [] }];
  }
}
