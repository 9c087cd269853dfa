// Decides what a restore, a move or a verification fills on which node, and refuses what would harm a job.
import {
  allocationsOfVolume,
  isCovered,
  isNodeSilent,
  minuteText,
  nameInState,
  nodeNameOf,
  volumeMoveOf,
} from "@steppe/leader";
import { obstacleToMove, poolsClosedTo } from "@steppe/scheduler";
import type { ServerContext } from "@steppe/server-context";
import { nowNs } from "@steppe/shared";
import type { ReadView } from "@steppe/state";
import {
  type BackupRequest,
  decode,
  type DynamicHostVolume,
  DynamicHostVolumeSchema,
  HostVolumeState,
  JobType,
  type Node,
  NodeEligibility,
  nodeVolume,
  terminalStatus,
  type VolumeTransfer,
} from "@steppe/structs";

import { roughSpan } from "../../finding.js";
import { describeUnlisted, unlistedVolumes } from "../volumes/host-volume-rules.js";
import { invalid, refused } from "./errors.js";
import { type Choice, findNode } from "./selection.js";
import { nodePlacesOf } from "./status.js";

export interface TransferPlan {
  readonly transfers: VolumeTransfer[];
  readonly targets: DynamicHostVolume[];
}

/** @throws 400, 409 */
export function planTransfers(
  context: ServerContext,
  Namespace: string,
  request: BackupRequest,
  all: readonly Choice[],
): TransferPlan {
  const { state, random, clock } = context;
  const replaces = request.Kind !== "verify" && request.As === "";
  const given = request.Node === "" ? undefined : findNode(state, request.Node);
  const leaves = ({ volume }: Choice): boolean =>
    replaces && given !== undefined && volume !== undefined && volume.NodeID !== given.ID;
  const choices = all.filter((choice) => choice.saved ?? leaves(choice));
  if (request.Kind === "restore" && replaces) checkBackups(context, request, all);
  if (request.Kind === "verify") checkComplete(all, "`steppe backup now` saves it");
  if (request.As !== "") checkComplete(all, "Choose the others with -volume");
  if (replaces && !request.Force) checkRestartable(state, choices);
  if (given && replaces) checkMove(context, request, given, choices.filter(leaves), all);
  const plan: TransferPlan = { transfers: [], targets: [] };
  for (const { name, volume, saved = null } of choices) {
    const node = given ?? ownNode(state, volume ?? all[0]?.volume, name);
    const [ID, State, timeNs] = [random.uuid(), HostVolumeState.incoming, nowNs(clock)];
    const transfer = {
      SourceID: (replaces && volume?.ID) || "",
      TargetID: ID,
      Name: targetName(request, name, saved?.SetName),
      Saved: saved,
    };
    if (poolsClosedTo(state, Namespace).has(node.NodePool))
      throw invalid(`the pool of node ${node.Name} is closed to this namespace`);
    if (request.Kind !== "verify") checkNameIsFree(state, node, { ...transfer, Namespace }, plan);
    const place = { Namespace, NodeID: node.ID, NodePool: node.NodePool, PluginID: "mkdir" };
    const target = decode(DynamicHostVolumeSchema, {
      ...place,
      ID,
      State,
      Name: nameInState(State, ID, transfer.Name),
    });
    plan.transfers.push(transfer);
    plan.targets.push({ ...target, CreateTime: timeNs, ModifyTime: timeNs });
  }
  return plan;
}

/** The volumes of a Compose project are called `PROJECT_NAME`. */
const targetName = ({ As }: BackupRequest, name: string, setName = ""): string =>
  As === "" ? name : `${As}_${name.startsWith(`${setName}_`) ? name.slice(setName.length + 1) : name}`;

function ownNode(view: ReadView, volume: DynamicHostVolume | undefined, name: string): Node {
  const node = volume && view.get("nodes", volume.NodeID);
  if (node && !isNodeSilent(view, node.ID)) return node;
  throw invalid(
    `${volume ? `the node of ${name} does not respond` : `${name} no longer exists`}: choose a node with -node`,
  );
}

function checkNameIsFree(
  view: ReadView,
  node: Node,
  { Name, SourceID, Namespace }: VolumeTransfer & { Namespace: string },
  plan: TransferPlan,
): void {
  if (plan.transfers.some((other, at) => other.Name === Name && plan.targets[at]?.NodeID === node.ID))
    throw invalid(`several volumes are called ${Name}: choose one with -volume, by its ID in \`steppe backup list\``);
  // A job that has a volume of this name elsewhere could start on the copy.
  const isRival = (other: DynamicHostVolume): boolean =>
    other.NodeID === node.ID || (SourceID === "" && other.Namespace === Namespace);
  const offered = nodeVolume(node, Name);
  const isTaken = [...view.scan("hostVolumes")].some(
    (other) => other.Name === Name && other.ID !== SourceID && isRival(other),
  );
  // A node that responds has newer data than the backup.
  const unlisted = unlistedVolumes(view, Name).find(
    (each) => each.node === node || (SourceID === "" && !isNodeSilent(view, each.node.ID)),
  );
  if (unlisted) throw refused(describeUnlisted(unlisted));
  if (isTaken || offered?.ID === "")
    throw refused(
      `a volume ${Name} exists already${SourceID && ` on node ${node.Name}`}: choose another ${SourceID ? "node" : "name with -as"}`,
    );
}

/** Tasks that have been stopped must be able to start again where they were, also after a failure. */
function checkRestartable(view: ReadView, choices: readonly Choice[]): void {
  for (const volume of choices.flatMap((choice) => choice.volume ?? [])) {
    const node = view.get("nodes", volume.NodeID);
    if (node?.SchedulingEligibility !== NodeEligibility.ineligible || isNodeSilent(view, node.ID)) continue;
    if (!allocationsOfVolume(view, volume).every(terminalStatus))
      throw refused(
        `node ${node.Name} is not eligible, so the tasks could not start there again. Make it eligible, or add -force`,
      );
  }
}

function checkComplete(choices: readonly Choice[], advice: string): void {
  const unsaved = choices.find(({ volume, saved }) => volume && !saved && isCovered(volume));
  if (unsaved) throw refused(`${unsaved.name} has no such backup. ${advice}`);
}

function checkBackups(
  { state, clock }: ServerContext,
  { BackupID, OldNodeIsOff, Force, Node }: BackupRequest,
  choices: readonly Choice[],
): void {
  if (!Force) checkComplete(choices, "With -force it stays as it is, or starts empty on another node");
  const shrunk = choices.find(({ saved }) => saved?.ShrunkFromBytes);
  if (shrunk && BackupID === "")
    throw refused(
      `${shrunk.name} had lost its data before its last backup: choose one from \`steppe backup list\` with -at`,
    );
  const newest = choices.flatMap(({ saved }) => saved ?? []).sort((a, b) => b.TimeMs - a.TimeMs);
  const [first, last] = [newest[0], newest.at(-1)];
  if (first && last && first.BackupID !== last.BackupID && BackupID === "")
    throw refused(
      `the newest backup of ${last.Name} is ${roughSpan(first.TimeMs - last.TimeMs)} older than that of ${first.Name}. ` +
        `-at ${last.BackupID} restores all to that time, -at ${first.BackupID} each to its newest, and -volume only some`,
    );
  const silent = choices.find(({ volume }) => volume && isNodeSilent(state, volume.NodeID))?.volume;
  if (!silent || OldNodeIsOff) return;
  const savedMs = choices.reduce((oldest, { saved }) => Math.min(oldest, saved?.TimeMs ?? Infinity), Infinity);
  throw refused(
    `node ${nodeNameOf(state, silent.NodeID)} has ${silent.Name}, and does not respond. ` +
      `The backup is ${roughSpan(clock.nowMs() - savedMs)} old (${minuteText(savedMs)}), and lacks what was written since. ` +
      `If that machine still runs, its tasks may still accept writes. Switch it off, and add ${Node ? "" : "-node NODE "}-old-node-is-off`,
  );
}

function checkMove(
  { state, random }: ServerContext,
  request: BackupRequest,
  node: Node,
  leaving: readonly Choice[],
  all: readonly Choice[],
): void {
  const volumes = leaving.flatMap(({ volume }) => volume ?? []);
  const places = all.flatMap(({ volume }) =>
    volume ? `${volume.ID.slice(0, 8)} on ${nodeNameOf(state, volume.NodeID)}` : [],
  );
  if (request.Volumes.length === 0 && new Set(all.flatMap(({ volume }) => volume?.NodeID ?? [])).size > 1)
    throw invalid(`the volumes of "${request.Name}" are on several nodes. Choose with -volume: ${places.join(", ")}`);
  const silent = volumes.find(({ NodeID }) => isNodeSilent(state, NodeID));
  if (silent && request.Kind === "move")
    throw refused(
      `node ${nodeNameOf(state, silent.NodeID)} does not respond. If it is lost, use \`steppe backup restore\``,
    );
  if (request.Force || volumes.length === 0) return;
  const names = all.map(({ name }) => name);
  const move = volumeMoveOf(state, volumes, names);
  const batch = volumes
    .flatMap((volume) => allocationsOfVolume(state, volume))
    .find((alloc) => !terminalStatus(alloc) && alloc.Job.Type === JobType.batch);
  const [obstacle] = [
    node.SchedulingEligibility !== NodeEligibility.eligible && `node ${node.Name} is not eligible`,
    request.Kind === "move" && batch && `${batch.Name} is running, and would be interrupted`,
    ...move.users.flatMap(({ group }) =>
      nodePlacesOf(group).map((place) => `${group.Name} also writes to ${place}, which stays behind`),
    ),
    obstacleToMove(state, move, node, random),
  ].filter(Boolean);
  if (obstacle) throw refused(`${obstacle}. Change that, or add -force`);
}
