// Keeps all of a project's storage on one node.
import type { RowOf } from "@steppe/api";
import { isRemoved, jobsOf, mountedVolumes, type NamedGroup, NO_NODE, type Storage } from "@steppe/compose";
import { errorMessage, isUUID, StatusError } from "@steppe/shared";
import { BACKUP_PAUSE_MS_DEFAULT } from "@steppe/structs";

import type { Connection } from "../../connection.js";
import { errors } from "../../errors.js";
import { idText } from "../../formatting.js";
import { findMatch } from "../../objects/resolve.js";
import type { Project } from "./project.js";

export type Node = RowOf<"listNodes">;

/** Empty for a token that may not read nodes. */
export async function readableNodes(api: Connection): Promise<Node[]> {
  return api.request("listNodes").catch((error: unknown) => {
    if (error instanceof StatusError && error.statusCode === 403) return [];
    throw error;
  });
}

const nodeName = (nodes: readonly Node[], id: string): string =>
  nodes.find(({ ID }) => ID === id)?.Name ?? idText(id, false);

/**
 * Sets the project's node, if anything decides it: the volumes that exist, `-node`, or the last run. Writes nothing.
 * @throws if they contradict each other
 */
export async function findNode(project: Project, storage: Storage, nodes: readonly Node[]): Promise<void> {
  if (storage.services.length === 0) return;
  const { api, flags } = project.invocation;
  const given = flags.text("node");
  // Without the right to read nodes, a name can only be left to the servers, when they create the first volume.
  const wanted =
    given === undefined || isUUID(given)
      ? given
      : nodes.length > 0
        ? (await findMatch(api, "node", given)).ID
        : undefined;
  const names = mountedVolumes(storage);
  const own = project.volumes.filter(({ Name }) => names.includes(Name));
  const hasAll = (id: string): boolean =>
    own.every(({ Name }) => own.some((each) => each.Name === Name && each.NodeID === id));
  const candidates = [...new Set(own.map(({ NodeID }) => NodeID))].filter(hasAll);
  const preferred = wanted ?? project.state.node;
  const found =
    candidates.find((id) => id === preferred) ?? (candidates.length === 1 && !wanted ? candidates[0] : undefined);
  for (const { ID, Name } of own.filter(({ NodeID }) => isRemoved(nodes, NodeID) && (found ?? NodeID) === NodeID))
    project.invocation.note(
      `Warning: the node of the volume ${Name} is no longer in the cluster. \`steppe backup restore\` brings its ` +
        `data back. To start empty, run \`steppe volume delete -type host ${ID}\`, and choose a node with -node`,
    );
  if (own.length > 0 && found === undefined) {
    const places = own.map(({ Name, NodeID }) => `${Name} on ${nodeName(nodes, NodeID)}`).join(", ");
    const wayOut = own.every(({ NodeID }) => isRemoved(nodes, NodeID))
      ? "run `steppe backup restore`, or delete the volumes to start empty"
      : "leave it out, or run `steppe volume move`";
    const advice = candidates.length > 1 ? "Choose one node with -node" : `-node does not move data: ${wayOut}`;
    throw errors.invalid({
      reason: `all storage of a project is on one node, but the volumes are: ${places}. ${advice}`,
    });
  }
  const anchor = project.volumes.find(({ Name }) => Name === storage.anchor)?.NodeID;
  project.nodeID = found ?? preferred ?? anchor ?? NO_NODE;
  for (const other of candidates.filter((id) => id !== found))
    project.invocation.note(
      `Warning: node ${nodeName(nodes, other)} has volumes of the same names, which are not used. -node chooses them`,
    );
  if (given !== undefined && !wanted && project.nodeID !== NO_NODE)
    project.invocation.note(
      `Warning: this token cannot read the names of nodes, so the storage stays on ${project.nodeID}`,
    );
  await findExternalVolumes(project, storage, nodes);
}

/** An external volume may also be one in a node's configuration, which only a reader of nodes can see. */
async function findExternalVolumes(project: Project, storage: Storage, nodes: readonly Node[]): Promise<void> {
  const { api } = project.invocation;
  const unknown = storage.externalVolumes.filter((name) => !project.volumes.some(({ Name }) => Name === name));
  if (unknown.length === 0 || (nodes.length === 0 && project.nodeID !== NO_NODE)) return;
  const holders: string[] = [];
  for (const { ID: id } of nodes.filter(({ ID }) => [NO_NODE, ID].includes(project.nodeID))) {
    const { HostVolumes } = await api.request("getNode", { id });
    if (unknown.every((name) => HostVolumes?.[name]?.ID === "")) holders.push(id);
  }
  const [only] = holders;
  if (only !== undefined && holders.length === 1) project.nodeID = only;
  else {
    const advice = only
      ? "is on several nodes: choose one with -node"
      : "does not exist: create it with `steppe volume create`, or remove `external`";
    throw errors.invalid({ reason: `the external volume ${unknown.join(", ")} ${advice}` });
  }
}

/** Resolves with the ID of the volume's node. */
export async function createVolume(
  project: Project,
  Name: string,
  storage: Storage,
  nodes: readonly Node[],
): Promise<string> {
  const { invocation, nodeID, volumes } = project;
  const { api, flags } = invocation;
  const isFirst = nodeID === NO_NODE;
  const wanted = {
    "attr.driver.docker.version": isFirst ? "" : undefined,
    "attr.driver.docker.volumes.enabled": isFirst && storage.usesNode ? "true" : undefined,
    "node.unique.name": isFirst ? flags.text("node") : undefined,
  };
  const own = Object.entries(wanted).flatMap(([name, RTarget]) =>
    RTarget === undefined ? [] : [{ LTarget: `\${${name}}`, RTarget, Operand: RTarget === "" ? "is_set" : "=" }],
  );
  const placement = isFirst ? placementOf(project, storage) : [];
  const Constraints = [...own, ...placement];
  const pool = isFirst ? await defaultPool(project) : "";
  // A volume is pending if the leader failed while it was being created.
  const ID = volumes.find((volume) => volume.Name === Name && volume.NodeID === nodeID)?.ID ?? "";
  const isRestricted = storage.usesNode || flags.has("node") || placement.length > 0;
  const NodeID = isFirst ? (isRestricted ? "" : emptiestNode(project, nodes, pool)) : nodeID;
  try {
    const Volume = { ID, Name, Namespace: project.namespace, PluginID: "mkdir", NodeID, NodePool: pool, Constraints };
    const response = await api.request("createHostVolume", { body: { Volume, RefuseIfUnlisted: true } });
    if (response.Warnings) invocation.note(`Volume ${Name}: ${response.Warnings}`);
    return response.Volume.NodeID;
  } catch (error) {
    if (!(error instanceof StatusError) || [403, 412].includes(error.statusCode) || isElection(error)) throw error;
    const need = isFirst
      ? `It needs a node with Docker${storage.usesNode ? " and `volumes { enabled = true }`" : ""}${placement.length > 0 ? " that suits `deploy.placement`" : ""}`
      : `The project's storage is on node ${nodeName(nodes, nodeID)}, which ${isRemoved(nodes, nodeID) ? "is no longer in the cluster: choose another with -node" : "must be up"}`;
    throw errors.invalid({ reason: `cannot create the volume ${Name}: ${errorMessage(error)}. ${need}` }, error);
  }
}

/** What the services with storage demand of their node, which they share. */
const placementOf = (project: Project, { services }: Storage): NonNullable<NamedGroup["Constraints"]> =>
  jobsOf(project.translate())
    .flatMap(({ job }) => job.TaskGroups)
    .flatMap(({ Name, Constraints }) => (services.includes(Name) && Constraints) || [])
    .filter(({ Operand, RTarget }) => !Operand?.startsWith("distinct") && RTarget !== NO_NODE);

/** A volume that its node cannot create has a status of 500 or more too. */
const isElection = ({ message }: StatusError): boolean => /leader/i.test(message);

/** The pool in which the project's jobs run. */
async function defaultPool({ invocation: { api }, namespace: name }: Project): Promise<string> {
  const { NodePoolConfiguration: pools } = await api.request("getNamespace", { name });
  return (pools as { Default?: string } | null | undefined)?.Default || "default";
}

/** The servers would choose the same node for every project. Empty if the choice has to be left to them. */
function emptiestNode({ volumes }: Project, nodes: readonly Node[], pool: string): string {
  const load = ({ ID }: Node): number => volumes.filter(({ NodeID }) => NodeID === ID).length;
  const usable = nodes.filter(
    ({ Status, SchedulingEligibility, NodePool, Drivers }) =>
      Status === "ready" && SchedulingEligibility === "eligible" && NodePool === pool && Drivers?.["docker"]?.Healthy,
  );
  return usable.sort((a, b) => load(a) - load(b) || a.Name.localeCompare(b.Name))[0]?.ID ?? "";
}

const WEAK_BACKUPS: Readonly<Record<string, string>> = {
  off: "is not backed up",
  live: "is backed up file by file, which suits no database",
};

/** The lines of a plan for what `setBackupMethods` would change. */
export async function backupChanges({ invocation, volumes }: Project, { backups }: Storage): Promise<string[]> {
  const text = (method: string | undefined, pauseMs: number | undefined): string =>
    `${method || "auto"} (max_pause ${(pauseMs || BACKUP_PAUSE_MS_DEFAULT) / 1000}s)`;
  const lines: string[] = [];
  for (const [name, { Method, MaxPauseMs }] of backups) {
    const id = volumes.find(({ Name }) => Name === name)?.ID;
    const volume = id === undefined ? undefined : await invocation.api.find("getHostVolume", { id });
    const [before, after] = [text(volume?.BackupMethod, volume?.BackupMaxPauseMs), text(Method, MaxPauseMs)];
    if (before !== after) lines.push(`Change the backup of the volume "${name}" from ${before} to ${after}`);
  }
  return lines;
}

/** Gives the volumes what their `x-backup` says. A volume without it keeps its settings. */
export async function setBackupMethods({ invocation, volumes }: Project, storage: Storage): Promise<void> {
  const names = mountedVolumes(storage);
  for (const { ID: id, Name } of volumes.filter((each) => names.includes(each.Name))) {
    const body = storage.backups.get(Name);
    if (body && !(await invocation.api.find("setVolumeBackup", { id, body })))
      invocation.note(`Warning: \`x-backup\` of ${Name} has no effect until the servers are upgraded`);
    const weakness = WEAK_BACKUPS[(await invocation.api.find("getHostVolume", { id }))?.BackupMethod ?? ""];
    if (weakness) invocation.out.line(`The volume ${Name} ${weakness}. \`x-backup: auto\` changes that.`);
  }
}

/** Older servers have no backups, and a token may lack the permission to see them. */
export async function mentionMissingBackups({ invocation: { api, out } }: Project, storage: Storage): Promise<void> {
  if (storage.volumes.every((name) => storage.backups.get(name)?.Method === "off")) return;
  const status = await api.find("getBackupStatus", {}).catch(() => undefined);
  if (status && !status.Schedule)
    out.line("The volumes are on one machine, and have no backup. Run `steppe setup backup -repository URL`.");
}
