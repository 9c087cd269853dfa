import {
  type Clusters,
  copy,
  finish,
  isMirrorRunning,
  type JobPlace,
  listPlaces,
  type Output,
  runMirror,
  switchJobs,
} from "@steppe/migrate";
import { NS_PER_MS } from "@steppe/shared";

import { errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";
import { newCluster, oldCluster, oldNomad } from "./connections.js";

const clustersOf = ({ flags }: Invocation): Clusters => ({
  here: newCluster(flags),
  nomad: oldCluster(flags, "Nomad"),
  consul: oldCluster(flags, "Consul"),
});

const outputOf = (invocation: Invocation): Output => ({
  line: (text) => invocation.out.line(text),
  heading: (text) => invocation.out.heading(text),
  table: (headings, rows) => invocation.out.table(headings, rows),
  note: (text) => invocation.note(text),
});

export const copyCluster = (invocation: Invocation): Promise<number> =>
  copy(clustersOf(invocation), outputOf(invocation), { isDryRun: invocation.flags.switch("dry-run") });

/** Runs `work` with a signal that aborts at the first Ctrl-C. A second one ends the process. */
async function untilInterrupted(work: (interruption: AbortSignal) => Promise<number>): Promise<number> {
  const interruption = new AbortController();
  const interrupt = (): void => interruption.abort(errors.invalid({ reason: "interrupted: nothing was changed" }));
  const signals = ["SIGINT", "SIGTERM"] as const;
  for (const signal of signals) process.once(signal, interrupt);
  try {
    return await work(interruption.signal);
  } finally {
    for (const signal of signals) process.off(signal, interrupt);
  }
}

export function mirrorServices(invocation: Invocation): Promise<number> {
  const clusters = { ...clustersOf(invocation), nomad: oldNomad(invocation.flags) };
  return untilInterrupted((interruption) => runMirror(clusters, outputOf(invocation), interruption));
}

export const finishMigration = (invocation: Invocation): Promise<number> =>
  finish(clustersOf(invocation), outputOf(invocation), { isForced: invocation.flags.switch("force") });

export function switchNamedJobs(invocation: Invocation): Promise<number> {
  const { flags, args: jobIDs } = invocation;
  const clusters = { ...clustersOf(invocation), nomad: oldNomad(flags) };
  const hasNames = jobIDs.length > 0;
  if (flags.switch("all") === hasNames)
    throw errors.invalid({ reason: "name the jobs, or use -all for the whole namespace" });
  const durationMs = (name: string): number | undefined => {
    const durationNs = flags.duration(name);
    return durationNs === undefined ? undefined : durationNs / NS_PER_MS;
  };
  const oneOf = <T extends string>(name: string, ...values: readonly T[]): T | undefined => {
    const given = flags.text(name)?.toLowerCase();
    const value = values.find((one) => one.toLowerCase() === given);
    if (given === undefined || value) return value;
    throw errors.invalid({ reason: `-${name} must be ${values.join(" or ").toLowerCase()}` });
  };
  const options = {
    jobIDs,
    namespace: clusters.here.namespace ?? "default",
    to: flags.switch("back") ? "Nomad" : "Steppe",
    decisions: { version: oneOf("use-version", "stable", "latest"), preferred: oneOf("prefer", "Nomad", "Steppe") },
    stopsFirst: flags.switch("stop-first"),
    discardsDisks: flags.switch("discard-disks"),
    splitsMesh: flags.switch("split-mesh"),
    drainMs: durationMs("drain"),
    timeoutMs: durationMs("timeout"),
  } as const;
  return untilInterrupted((interruption) => switchJobs(clusters, outputOf(invocation), options, interruption));
}

function runsIn({ Nomad, Steppe }: JobPlace): string {
  if (Nomad === "running") return Steppe === "running" ? "both" : "Nomad";
  return Steppe === "running" ? "Steppe" : "neither";
}

function switchOf({ unfinished, isChangedInNomad }: JobPlace): string {
  if (unfinished === undefined) return isChangedInNomad ? "changed in Nomad since" : "";
  const { isLocked, To, Step, Host } = unfinished;
  return `${isLocked ? `running on ${Host}` : "unfinished"}: to ${To}, ${Step}`;
}

export async function showStatus(invocation: Invocation): Promise<number> {
  const { flags, out } = invocation;
  const { nomad: here, namespace = "*" } = newCluster(flags);
  const places = await listPlaces({ Nomad: oldNomad(flags), Steppe: here }, namespace);
  const jobs = places.map((place) => {
    const { Namespace, ID, Nomad, Steppe } = place;
    return { Namespace, ID, RunsIn: runsIn(place), Nomad, Steppe, Switch: switchOf(place) };
  });
  if (await invocation.printed(jobs)) return 0;
  const headings = [
    "Namespace",
    "Job",
    "Runs in",
    "Nomad",
    "Steppe",
    ...(jobs.some(({ Switch }) => Switch) ? ["Switch"] : []),
  ];
  if (jobs.length === 0) out.line("No jobs in either cluster");
  else
    out.table(
      headings,
      jobs.map((job) => Object.values(job).slice(0, headings.length)),
    );
  out.line();
  if (places.some(({ unfinished }) => unfinished && !unfinished.isLocked))
    out.line("To end an unfinished switch, switch its job again, in either direction.");
  out.line((await isMirrorRunning(here)) ? "The mirror of services is running." : "No mirror of services is running.");
  return 0;
}
