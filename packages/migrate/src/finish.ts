import { firstNames } from "@steppe/shared";
import { isHeld } from "@steppe/structs";

import { type Clusters, keyOf } from "./clusters.js";
import { listDifferences } from "./copy.js";
import { errors } from "./errors.js";
import { clearCatalog } from "./mirror-consul.js";
import { publishHere, publishInNomad } from "./mirror-nomad.js";
import { deleteMirrorLock, isMirrorRunning } from "./mirror.js";
import { listJobStubs } from "./nomad-objects.js";
import { readRecords } from "./originals.js";
import { type Output, printable } from "./report.js";
import { isRunning, listPlaces } from "./status.js";
import { deleteSwitches, isAnySwitchRunning } from "./switch-record.js";

const NAMES_SHOWN = 10;
const CONSUL_KIND = /^(consul.*|key|externalService|query|configEntry)$/;

/** Ends a migration, unless something would be lost with the old cluster. That is cleaned up only if it is named. */
export async function finish(clusters: Clusters, out: Output, { isForced }: { isForced: boolean }): Promise<number> {
  const { here, nomad, consul } = clusters;
  if (await isMirrorRunning(here.nomad)) throw errors.invalid({ reason: "stop `steppe migrate mirror` first" });
  if (await isAnySwitchRunning(here.nomad))
    throw errors.invalid({ reason: "a switch is running: wait until it has ended" });
  const kinds = [...new Set((await readRecords(here.nomad)).map(({ Kind }) => Kind))];
  // Without records every object would look different. What a killed mirror has left is still removed.
  const leftovers = kinds.length > 0 ? await listLeftovers(clusters, out, kinds) : [];
  if (leftovers.length > 0) {
    out.heading(isForced ? "Left behind" : "Not ready to finish");
    for (const line of leftovers) out.line(`- ${printable(line)}`);
    out.line();
    if (!isForced)
      throw errors.invalid({ reason: "nothing was changed: settle what is listed above, or give it up with -force" });
  }
  if (nomad) await publishInNomad(nomad, []);
  if (consul) await clearCatalog(consul);
  await publishHere(here.nomad, []);
  await clearCatalog(here.consul);
  await deleteMirrorLock(here.nomad);
  await deleteSwitches(here.nomad);
  await here.nomad.send("DELETE", "/v1/imports");
  out.line(
    kinds.length > 0
      ? "The migration is finished: the copies are now this cluster's own objects."
      : "There is nothing to finish: no migration to this cluster has begun, or it is finished already.",
  );
  return 0;
}

/** What exists or runs only in the old cluster, each with the way out. */
async function listLeftovers(clusters: Clusters, out: Output, kinds: readonly string[]): Promise<string[]> {
  const { here, nomad, consul } = clusters;
  const leftovers: string[] = [];
  if (!nomad && kinds.some((kind) => !CONSUL_KIND.test(kind)))
    leftovers.push("Nomad was not compared: name it with -from");
  if (!consul && kinds.some((kind) => CONSUL_KIND.test(kind)))
    leftovers.push("Consul was not compared: name it with -consul");
  // Without its record, a held job would be collected like any stopped one.
  const held = (await listJobStubs(here.nomad)).filter(isHeld).map(keyOf);
  if (held.length > 0)
    leftovers.push(
      `jobs are still held: ${firstNames(held, NAMES_SHOWN)}: switch them, or use \`steppe job stop -purge\``,
    );
  for (const place of nomad ? await listPlaces({ Nomad: nomad, Steppe: here.nomad }, "*") : []) {
    const advice = place.isBatch ? "let it finish, or stop it there" : "switch it, or stop it there";
    if (place.unfinished)
      leftovers.push(`jobs, ${keyOf(place)}: its switch to ${place.unfinished.To} is unfinished: switch it again`);
    else if (isRunning(place.Nomad)) leftovers.push(`jobs, ${keyOf(place)}: it is not stopped in Nomad: ${advice}`);
  }
  return nomad || consul ? [...leftovers, ...(await listDifferences(clusters, out))] : leftovers;
}
