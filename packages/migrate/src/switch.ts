// `steppe migrate switch`: which jobs are switched, in which order, and what the command says when it ends early.
import { errorMessage, namespaceFlag } from "@steppe/shared";
import type { Job } from "@steppe/structs";

import {
  type ClusterApi,
  type Clusters,
  jobPath,
  keyOf,
  mapConcurrently,
  type NamespacedId,
  otherSide,
  type Sides,
} from "./clusters.js";
import { pluginsOf } from "./csi.js";
import { errors } from "./errors.js";
import { isStarted } from "./job-runs.js";
import { readFeatures } from "./nomad-version.js";
import { readRecords } from "./originals.js";
import { type Output, printable } from "./report.js";
import { isRunning, listPlaces } from "./status.js";
import { isInMesh } from "./switch-checks.js";
import { JobSwitch, type Outcome } from "./switch-job.js";
import { isUnfinished, listSwitches, LockedRecord, type SwitchRecord } from "./switch-record.js";
import { type JobSwitchOptions, type JobSwitchScope, SwitchSteps } from "./switch-steps.js";

const DRAIN_MS = 5000;
const TIMEOUT_MS = 600_000;
/** How long an interrupted command tries to read the job's state for its last message. */
const LAST_READ_MS = 2000;
const INTERRUPTED = 130;

export interface SwitchOptions extends Omit<JobSwitchOptions, "drainMs" | "timeoutMs"> {
  /** Empty for all copied jobs of the namespace. */
  readonly jobIDs: readonly string[];
  readonly namespace: string;
  readonly drainMs: number | undefined;
  readonly timeoutMs: number | undefined;
}

/** Goes on after a job that was refused, and ends at the first one whose switch has failed. */
export async function switchJobs(
  { here, nomad, consul }: Clusters & { nomad: ClusterApi },
  out: Output,
  options: SwitchOptions,
  interruption: AbortSignal,
): Promise<number> {
  const { jobIDs, namespace, to, drainMs = DRAIN_MS, timeoutMs = TIMEOUT_MS } = options;
  if (namespace === "*" && jobIDs.length > 0)
    throw errors.invalid({ reason: "name the jobs' namespace with -namespace" });
  const sides = { Nomad: nomad, Steppe: here.nomad };
  const reading = { Nomad: nomad.with({ signal: interruption }), Steppe: here.nomad.with({ signal: interruption }) };
  const scope = {
    sides,
    consuls: consul && { Nomad: consul, Steppe: here.consul },
    nomadHas: await readFeatures(reading.Nomad),
  };
  const named = [...new Set(jobIDs)].map((ID) => ({ ID, Namespace: namespace }));
  const names = named.length > 0 ? named : await switchable(out, reading, options);
  const keys = new Set(names.map(keyOf));
  for (const record of (await listSwitches(reading.Steppe)).values())
    if (isUnfinished(record) && !record.isLocked && !keys.has(keyOf(record)))
      out.note(`${printable(keyOf(record))} has an unfinished switch to ${record.To}: ${adviceFor(record)}`);
  const { supporting, inMesh, others } = await byOrder(reading[otherSide(to)], names);
  const sayAbout = (name: NamespacedId) => (text: string) => out.line(printable(`${keyOf(name)}: ${text}`));
  const run = (name: NamespacedId, onlyChecks: boolean): Promise<Outcome | undefined> =>
    switchLocked(
      name,
      { ...scope, signal: interruption, say: sayAbout(name) },
      { ...options, drainMs, timeoutMs, onlyChecks },
    );
  const refusals = new Set<string>();
  const switched = new Set<NamespacedId>();
  /** The first job in the mesh that would be refused. The others then stay with it. */
  let obstacle: NamespacedId | undefined;
  const rest = [...others, ...inMesh];
  for (const name of [...supporting, ...rest, ...(rest.length > 0 ? supporting : [])]) {
    if (switched.has(name)) continue;
    const [key, say] = [printable(keyOf(name)), sayAbout(name)];
    if (name === inMesh[0] && options.splitsMesh && inMesh.length > 1)
      for (const peer of inMesh) if (!obstacle && (await run(peer, true))?.type === "refused") obstacle = peer;
    const outcome: Outcome | undefined =
      obstacle && obstacle !== name && inMesh.includes(name)
        ? { type: "refused", text: `it stays in one mesh with ${keyOf(obstacle)}, which is refused` }
        : await run(name, false);
    if (outcome === undefined) return interruption.aborted ? INTERRUPTED : 1;
    const { type, text } = outcome;
    refusals.delete(key);
    if (type === "failed" || (type === "refused" && names.length === 1))
      throw errors.invalid({ reason: `${key}: ${printable(text)}` });
    if (type === "refused") refusals.add(key);
    if (type === "switched") switched.add(name);
    say(type === "refused" ? `not switched: ${text}` : text);
  }
  if (names.length === 0) out.line(`No job is left to switch to ${to}.`);
  if (refusals.size === 0) return 0;
  throw errors.invalid({ reason: `not switched, for the reasons above: ${[...refusals].join(", ")}` });
}

/** Undefined if the command must end: it was interrupted, or has lost the lock. */
async function switchLocked(
  name: NamespacedId,
  scope: JobSwitchScope,
  options: JobSwitchOptions,
): Promise<Outcome | undefined> {
  const { sides, signal, say } = scope;
  let record: LockedRecord;
  try {
    record = await LockedRecord.acquire(sides.Steppe.with({ signal }), name, say);
  } catch (error) {
    if (!signal.aborted) return { type: "refused", text: errorMessage(error) };
    say("interrupted: nothing of it was changed");
    return undefined;
  }
  try {
    const stopping = AbortSignal.any([signal, record.lost]);
    return await new JobSwitch(new SwitchSteps(name, record, { ...scope, signal: stopping }, options)).run();
  } catch (error) {
    say(
      `${signal.aborted ? "interrupted" : errorMessage(error)}: ${await describeState(sides, name, record.lost.aborted ? undefined : record.value)}`,
    );
    return undefined;
  } finally {
    await record.release();
  }
}

async function describeState(sides: Sides, name: NamespacedId, record: SwitchRecord | undefined): Promise<string> {
  const stateIn = (api: ClusterApi): Promise<string> =>
    isStarted(api.with({ patienceMs: LAST_READ_MS }), name).then(
      (runs) => `${runs ? "runs" : "is stopped"} in ${api.name}`,
      () => `cannot be read in ${api.name}`,
    );
  const state = `it ${(await Promise.all([stateIn(sides.Nomad), stateIn(sides.Steppe)])).join(" and ")}`;
  return isUnfinished(record) ? `${state}, and its switch is unfinished (${record.Step}): ${adviceFor(record)}` : state;
}

function adviceFor({ To, ID, Namespace }: SwitchRecord): string {
  const command = (flag: string): string =>
    `\`steppe migrate switch${flag}${namespaceFlag(Namespace)} ${printable(ID)}\``;
  const [onward, back] = To === "Steppe" ? ["", " -back"] : [" -back", ""];
  return `${command(onward)} continues it, and ${command(back)} undoes it`;
}

/**
 * CSI plugins and system jobs support the others. They are switched first, and again last, when they can be stopped.
 * Jobs in the mesh follow each other directly, because their calls fail meanwhile.
 */
async function byOrder(from: ClusterApi, names: readonly NamespacedId[]) {
  const jobs = await mapConcurrently(names, (name) => from.find<Job>(jobPath(name)));
  const kinds = jobs.map((job) => {
    if (job && (job.Type === "system" || pluginsOf(job).length > 0)) return "supporting";
    return job && isInMesh(job) ? "inMesh" : "other";
  });
  const of = (kind: (typeof kinds)[number]): NamespacedId[] => names.filter((_, at) => kinds[at] === kind);
  return { supporting: of("supporting"), inMesh: of("inMesh"), others: of("other") };
}

/** The jobs that run or have changed on the side that is left, after those whose switch is unfinished. */
async function switchable(out: Output, sides: Sides, { namespace, to }: SwitchOptions): Promise<NamespacedId[]> {
  const copied = new Set((await readRecords(sides.Steppe, "job")).map(({ Key }) => Key));
  const places = (await listPlaces(sides, namespace)).filter((place) => {
    const leaveOut = (reason: string): false => {
      out.note(`${printable(keyOf(place))} is left out, because ${reason}`);
      return false;
    };
    if (place.unfinished) return true;
    if (place.isBatch) return false;
    if (!isRunning(place[otherSide(to)])) {
      if (to === "Nomad") return false;
      if (place.Steppe === "held") return leaveOut("it is stopped in Nomad: name it to start it here");
      return place.isChangedInNomad && isRunning(place.Steppe);
    }
    if (to === "Nomad") return copied.has(keyOf(place)) || leaveOut("it was not copied");
    return place.Steppe !== "absent" || !copied.has(keyOf(place)) || leaveOut("it was purged in Steppe");
  });
  return places.sort((a, b) => Number(Boolean(b.unfinished)) - Number(Boolean(a.unfinished)));
}
