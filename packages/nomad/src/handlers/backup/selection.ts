// Finds the volumes, the backups and the node that a request names.
import { listSnapshots, savedVolumesIn } from "@steppe/backup";
import {
  backupSecretsOf,
  backupSetOf,
  firstIdOf,
  isNodeSilent,
  openRepository,
  type VolumeSet,
  volumeSets,
} from "@steppe/leader";
import type { ParsedRequest } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import { errorMessage, mutexesOf } from "@steppe/shared";
import type { ReadView } from "@steppe/state";
import { type BackupRequest, type DynamicHostVolume, type Node, type SavedVolume } from "@steppe/structs";

import { errors, invalid } from "./errors.js";

const SHORT_ID = 8;

export const isNamed = ({ ID, Name }: { ID: string; Name: string }, text: string): boolean =>
  Name === text || (text.length >= SHORT_ID && ID.startsWith(text));

/** The backups of a namespace, newest first. One restic runs for a namespace at a time. @throws 424 */
export function storedBackups(
  context: ServerContext,
  namespace: string,
  { identity }: ParsedRequest,
): Promise<SavedVolume[]> {
  const repository = openRepository(context, namespace, new AbortController().signal);
  const isOwn = ({ NamespaceIndex }: SavedVolume): boolean =>
    identity.management || NamespaceIndex === context.state.get("namespaces", namespace)?.CreateIndex;
  return mutexesOf(context.state)
    .run(`backups of ${namespace}`, () => listSnapshots(repository, backupSecretsOf(context)))
    .then(
      (snapshots) => savedVolumesIn(snapshots).filter(isOwn),
      (error: unknown) => {
        throw errors.repositoryUnreadable({ reason: errorMessage(error) });
      },
    );
}

/** The set of that name, or else the volumes of that name in their set. It has no volumes if neither exists. */
export function selectVolumes(
  view: ReadView,
  Namespace: string,
  { Name, Volumes }: Pick<BackupRequest, "Name" | "Volumes">,
): VolumeSet {
  const sets = volumeSets(view).filter(({ row }) => row.Namespace === Namespace);
  const named = (texts: readonly string[]): DynamicHostVolume[] =>
    sets.flatMap(({ volumes }) => volumes.filter((volume) => texts.some((text) => isNamed(volume, text))));
  const whole = sets.find(({ row }) => row.Name === Name);
  const { row = backupSetOf(view, { Namespace, Name }) } =
    whole ?? sets.find(({ volumes }) => volumes.some((volume) => isNamed(volume, Name))) ?? {};
  return { row, volumes: Volumes.length > 0 ? named(Volumes) : (whole?.volumes ?? named([Name])) };
}

/** A volume and the backup to restore. A volume that has been deleted has only the backup. */
export interface Choice {
  readonly name: string;
  readonly volume: DynamicHostVolume | undefined;
  readonly saved: SavedVolume | undefined;
}

/** For each volume its newest backup, or with `BackupID` its newest up to that one. `stored` is newest first. */
export function chooseBackups(
  view: ReadView,
  { row, volumes }: VolumeSet,
  request: BackupRequest,
  stored: readonly SavedVolume[],
): Choice[] {
  const { Name, Volumes, BackupID } = request;
  const current = volumeSets(view).flatMap((set) => (set.row.Namespace === row.Namespace ? set.volumes : []));
  const existing = new Set(current.map(firstIdOf));
  // A volume that was deleted and created again has the backups of its name.
  const isOf = (volume: DynamicHostVolume, saved: SavedVolume): boolean =>
    saved.FirstID === firstIdOf(volume) || (saved.Name === volume.Name && !existing.has(saved.FirstID));
  const isAsked = (saved: SavedVolume): boolean =>
    Volumes.length > 0 ? Volumes.some((text) => isNamed(saved, text)) : saved.SetName === Name || isNamed(saved, Name);
  const own = stored.filter((saved) => isAsked(saved) || volumes.some((volume) => isOf(volume, saved)));
  const chosen = BackupID === "" ? own[0] : own.find((saved) => saved.BackupID === BackupID);
  if (!chosen) throw invalid(`"${Name}" has no backup${BackupID && ` ${BackupID}`}: see \`steppe backup list\``);
  const candidates = own.filter(({ TimeMs }) => TimeMs <= chosen.TimeMs);
  const ofVolumes = volumes.map((volume) => ({
    name: volume.Name,
    volume,
    saved:
      candidates.find(({ FirstID }) => FirstID === firstIdOf(volume)) ??
      candidates.find((saved) => isOf(volume, saved)),
  }));
  const deleted = candidates.filter(
    (saved) => saved.BackupID === chosen.BackupID && !current.some((volume) => isOf(volume, saved)),
  );
  return [...ofVolumes, ...deleted.map((saved) => ({ name: saved.Name, volume: undefined, saved }))];
}

/** A new machine often has the name of the one that it replaces. @throws 400 */
export function findNode(view: ReadView, text: string): Node {
  const named = [...view.scan("nodes")].filter((node) => isNamed(node, text));
  const [node, other] = named.filter(({ ID }) => !isNodeSilent(view, ID));
  if (!node)
    throw invalid(
      named.length > 0 ? `node ${text} does not respond` : `there is no node "${text}": see \`steppe node status\``,
    );
  if (other) throw invalid(`several nodes are called ${text}: give -node an ID from \`steppe node status\``);
  return node;
}
