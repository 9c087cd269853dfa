// The mirror lists each side's healthy service instances on the other side. Every round compares and writes the
// difference, so it can be restarted at any time. A lock keeps a second mirror out, and tells a switch that one runs.
import { errorMessage, pause, systemClock } from "@steppe/shared";

import type { ClusterApi, Clusters } from "./clusters.js";
import { errors } from "./errors.js";
import { CatalogMirror } from "./mirror-consul.js";
import { HealthyInstances, publishHere, publishInNomad } from "./mirror-nomad.js";
import type { Output } from "./report.js";
import { deleteVariable, readVariable, VariableLock } from "./variable-lock.js";

const INTERVAL_MS = 500;
/** A round that fails is reported and repeated, so its requests need not be retried for long. */
const PATIENCE_MS = 4000;
const LOCK_PATH = "steppe/migrate/mirror";
const LOCK_TTL_MS = 30_000;

/** Undefined if no mirror runs. */
export async function readMirror(here: ClusterApi): Promise<{ hasConsul: boolean } | undefined> {
  const variable = await readVariable(here, LOCK_PATH);
  return variable?.Lock ? { hasConsul: variable.Items?.["consul"] === "true" } : undefined;
}

export const isMirrorRunning = async (here: ClusterApi): Promise<boolean> => (await readMirror(here)) !== undefined;

/** Deletes the variable that a mirror leaves behind if it is killed. */
export const deleteMirrorLock = (here: ClusterApi): Promise<unknown> => deleteVariable(here, LOCK_PATH);

export async function runMirror(
  clusters: Clusters & { nomad: ClusterApi },
  out: Output,
  interruption: AbortSignal,
): Promise<number> {
  const brief = (api: ClusterApi): ClusterApi => api.with({ patienceMs: PATIENCE_MS });
  const [here, nomad] = [brief(clusters.here.nomad), brief(clusters.nomad)];
  const consul = clusters.consul && brief(clusters.consul);
  const [own, old] = [new HealthyInstances(here), new HealthyInstances(nomad)];
  const directions: Record<string, () => Promise<number>> = {
    "Nomad to Steppe": async () => publishHere(here, await old.read()),
    "Steppe to Nomad": async () => publishInNomad(nomad, await own.read()),
  };
  if (consul) {
    const nomadServices = new HealthyInstances(here);
    const catalogs = new CatalogMirror(consul, brief(clusters.here.consul), () => nomadServices.readAll());
    directions["between the Consul catalogs"] = () => catalogs.sync();
  }
  // Wrong addresses and tokens end the command. Later failures are retried.
  await Promise.all([own.read(), old.read(), consul?.get("/v1/catalog/services")]);
  const items = { consul: String(consul !== undefined) };
  const lock = await VariableLock.acquire(here, LOCK_PATH, { ttlMs: LOCK_TTL_MS, items, isRetaken: true });
  if (lock === undefined)
    throw errors.invalid({ reason: "another mirror is running. If it was killed, its lock expires within a minute" });
  const stopping = AbortSignal.any([interruption, lock.lost]);
  await Promise.all(Object.entries(directions).map(([name, round]) => repeat(out, name, round, stopping)));
  await lock.release({ deletesVariable: true });
  if (lock.lost.aborted) throw errors.invalid({ reason: "another mirror has taken over" });
  out.line("The mirrored instances stay listed as they are. `steppe migrate finish` removes them.");
  return 0;
}

/** Runs one direction until the signal aborts, and prints each change of its count or error. */
async function repeat(out: Output, name: string, round: () => Promise<number>, signal: AbortSignal): Promise<void> {
  let last = "";
  while (!signal.aborted) {
    const state = await round().then(
      (count) => `${count} ${count === 1 ? "instance" : "instances"}`,
      (error: unknown) => `failed, and is retried: ${errorMessage(error)}`,
    );
    if (state !== last) out.line(`${name}: ${(last = state)}`);
    await pause(systemClock, INTERVAL_MS, signal);
  }
}
