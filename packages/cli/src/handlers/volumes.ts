import type { BodyOf } from "@steppe/api";
import { isRecord, isUUID } from "@steppe/shared";
import type { DynamicHostVolume } from "@steppe/structs";
import { CSI_VOLUME_FIELDS, HOST_VOLUME_FIELDS } from "@steppe/structs/fields";

import { errors } from "../errors.js";
import type { Invocation } from "../invocation.js";
import {
  emptyIfDenied,
  inOtherNamespaces,
  isCurrentNamespace,
  nameFilter,
  resolveId,
  undefinedIfDenied,
} from "../objects/resolve.js";
import { listResource, showResource } from "../objects/resources.js";
import type { Row } from "../objects/row.js";
import { readSpecification } from "../objects/specification.js";
import { targetId } from "../objects/target.js";
import type { NamespacedId } from "../request.js";
import {
  type CSIVolumeFile,
  deleteCSIVolume,
  deregisterCSIVolume,
  findCSIVolume,
  findCSIVolumesByName,
  showCSIVolume,
  writeCSIVolume,
} from "./csi/volumes.js";

function typeFlag({ flags }: Invocation): "host" | "csi" | undefined {
  const type = flags.text("type");
  if (type === undefined || type === "host" || type === "csi") return type;
  throw errors.flagValue({ flag: "type", expected: "host or csi", value: type });
}

/** The volumes whose whole ID or name the first argument is, among the types that -type allows. */
interface NamedVolumes {
  readonly csiById: NamespacedId | undefined;
  readonly isHostName: boolean;
  /** Looked up only if no volume has matched otherwise. */
  readonly csiByName: readonly NamespacedId[];
}

async function findNamedVolumes(invocation: Invocation): Promise<NamedVolumes> {
  const [type, given] = [typeFlag(invocation), invocation.arg(0)];
  if (type === "host") return { csiById: undefined, isHostName: false, csiByName: [] };
  const csiById = await findCSIVolume(invocation, given);
  if (isUUID(given)) return { csiById, isHostName: false, csiByName: [] };
  const query = { type: "host", filter: nameFilter(given) };
  const hosts = type === "csi" ? [] : await invocation.api.request("listVolumes", { query }).catch(emptyIfDenied);
  const isHostName = hosts.length > 0;
  return { csiById, isHostName, csiByName: csiById || isHostName ? [] : await findCSIVolumesByName(invocation, given) };
}

const listOf = (volumes: readonly NamespacedId[]): string =>
  volumes.map(({ ID, Namespace }) => `${ID}  ${Namespace}`).join("\n");

async function showVolume(invocation: Invocation): Promise<number> {
  const name = invocation.arg(0);
  const { csiById, isHostName, csiByName } = await findNamedVolumes(invocation);
  if (csiByName.length > 1) throw errors.ambiguousName({ kind: "CSI volume", name, list: listOf(csiByName) });
  const csi = csiById ?? csiByName[0];
  if (csi === undefined && typeFlag(invocation) !== "csi") return showResource(invocation, "hostVolume");
  if (isHostName) invocation.noteAtEnd(`A host volume also has the name "${name}": -type=host shows it`);
  return showCSIVolume(invocation, csi);
}

/** Without -type, text has both types, and -json and -t have the host volumes, as scripts have always got them. */
export async function showVolumes(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  if (invocation.args.length > 0) return showVolume(invocation);
  const [type, node, plugin] = [typeFlag(invocation), flags.text("node"), flags.text("plugin_id")];
  const query = {
    node_id: node === undefined ? undefined : await resolveId(api, "node", node),
    node_pool: flags.text("node-pool"),
    filter: plugin === undefined ? undefined : `PluginID == ${JSON.stringify(plugin)}`,
  };
  if (type === "csi") return listResource(invocation, "csiVolume", query);
  const isText = !flags.switch("json") && !flags.has("t");
  if (isText && type === undefined && query.node_pool === undefined) {
    const first = await api.request("listVolumes", { query: { ...query, type: "csi", per_page: 1 } }).catch(() => []);
    if (first.length > 0) {
      out.heading("Container Storage Interface");
      await listResource(invocation, "csiVolume", query);
      out.line();
    }
  }
  if (isText) out.heading("Dynamic Host Volumes");
  return listResource(invocation, "hostVolume", query);
}

type VolumeFile = NonNullable<BodyOf<"createHostVolume">["Volume"]> & { Type?: unknown };

const isCSI = (file: Row): boolean => (file["type"] ?? file["Type"]) === "csi";

/** Creates or registers the volume that a specification file describes. */
export async function writeVolume(invocation: Invocation, verb: "create" | "register"): Promise<number> {
  const path = invocation.arg(0);
  const file = await readSpecification(invocation, path, (row) =>
    isCSI(row) ? CSI_VOLUME_FIELDS : HOST_VOLUME_FIELDS,
  );
  if (isCSI(file)) return writeCSIVolume(invocation, verb, csiVolumeOf(file));
  const { Type = "host", Constraints, ...rest }: VolumeFile = file;
  if (Type !== "host")
    throw errors.file({ path, reason: `the type must be "host" or "csi", not ${JSON.stringify(Type)}` });
  const constraints = Constraints?.map((one) => ({ Operand: "=", ...one }));
  const id = invocation.flags.text("id");
  const Volume = { ...rest, ...(id !== undefined && { ID: id }), ...(constraints && { Constraints: constraints }) };
  const endpoint = verb === "create" ? "createHostVolume" : "registerHostVolume";
  const response = await invocation.api.request(endpoint, { body: { Volume } });
  if (response.Warnings)
    invocation.out.line(invocation.out.colour("yellow", `Volume Warnings:\n${response.Warnings}\n`));
  const done = verb === "create" ? "Created" : "Registered";
  invocation.out.line(`==> ${done} host volume ${response.Volume.Name} with ID ${response.Volume.ID}`);
  return 0;
}

/** A file has `required { topology { ... } }` where the API has a list, and may have numbers where it has texts. */
function csiVolumeOf({ Type: _, RequestedTopologies: request, ...file }: Row): CSIVolumeFile {
  const texts = (map: unknown): unknown =>
    isRecord(map)
      ? Object.fromEntries(
          Object.entries(map).map(([k, v]) => [k, typeof v === "number" || typeof v === "boolean" ? String(v) : v]),
        )
      : map;
  const topologies = (blocks: unknown): Row[] =>
    ((blocks ?? []) as Row[])
      .flatMap((block) => (block["Topologies"] as Row[] | undefined) ?? [block])
      .map(({ Segments }) => ({ Segments: texts(Segments) }));
  const maps = Object.fromEntries(["Secrets", "Parameters", "Context"].map((name) => [name, texts(file[name])]));
  if (!isRecord(request)) return { ...file, ...maps };
  const RequestedTopologies = {
    Required: topologies(request["Required"]),
    Preferred: topologies(request["Preferred"]),
  };
  return { ...file, ...maps, RequestedTopologies };
}

/**
 * Whether the command is to remove a CSI volume. Its ID wins over a host volume's name, as in Nomad, unless that would
 * delete data.
 */
async function removesCSIVolume(invocation: Invocation, { deletesData }: { deletesData: boolean }): Promise<boolean> {
  const [type, given] = [typeFlag(invocation), invocation.arg(0)];
  if (type !== undefined) return type === "csi";
  const { csiById, isHostName, csiByName } = await findNamedVolumes(invocation);
  if (csiById && isHostName && deletesData)
    throw errors.invalid({ reason: `"${given}" is both a CSI volume and a host volume: add -type=csi or -type=host` });
  // A script that removes a CSI volume twice must not reach a second one, whose name is the ID of the first.
  if (csiByName.length > 0)
    throw errors.invalid({ reason: `"${given}" is the name of a CSI volume; give its ID:\n\n${listOf(csiByName)}` });
  return csiById !== undefined;
}

/**
 * A whole ID needs no -namespace, as in earlier releases. Nomad refuses that. A namespace that was chosen is a limit,
 * so an ID from the wrong list deletes nothing.
 */
async function targetHostVolume(invocation: Invocation): Promise<string> {
  const { api } = invocation;
  const id = await targetId(invocation, "volume", invocation.arg(0));
  const volume = await api.request("getHostVolume", { id }).catch(undefinedIfDenied);
  if (volume === undefined || isCurrentNamespace(api, volume.Namespace)) return id;
  if (api.namespace !== undefined) throw inOtherNamespaces("volume", id, [volume.Namespace]);
  invocation.note(`Warning: "${id}" is the volume ${volume.Name} of the namespace "${volume.Namespace}"`);
  return id;
}

export async function deleteVolume(invocation: Invocation): Promise<number> {
  if (await removesCSIVolume(invocation, { deletesData: true })) return deleteCSIVolume(invocation);
  const id = await targetHostVolume(invocation);
  await deleteHostVolume(invocation, id);
  invocation.out.line(`Successfully deleted volume "${id}"!`);
  return 0;
}

/** The API has one request for removing a host volume. It keeps the files only if the volume was registered. */
export async function deregisterVolume(invocation: Invocation): Promise<number> {
  if (await removesCSIVolume(invocation, { deletesData: false })) return deregisterCSIVolume(invocation);
  const id = await targetHostVolume(invocation);
  const volume = await invocation.api.request("getHostVolume", { id });
  if (!isRegistered(volume))
    throw errors.invalid({
      reason:
        `the host volume "${volume.Name}" was created by Steppe, so it cannot be deregistered. ` +
        `\`steppe volume delete ${id}\` deletes it with its files`,
    });
  await deleteHostVolume(invocation, id);
  invocation.out.line(`Successfully deregistered volume "${id}"! Its files stay in ${volume.HostPath}`);
  return 0;
}

/** A registration may name a plugin too. The plugin's own directories are named after the volume's ID. */
const isRegistered = ({ ID, PluginID, HostPath }: Pick<DynamicHostVolume, "ID" | "PluginID" | "HostPath">): boolean =>
  PluginID === "" || (HostPath !== "" && !HostPath.includes(ID));

async function deleteHostVolume({ api, flags }: Invocation, id: string): Promise<void> {
  await api.request("deleteHostVolume", { id, query: { force: flags.switch("force") || undefined } });
}

export async function deleteClaim(invocation: Invocation): Promise<number> {
  const id = await targetId(invocation, "claim", invocation.arg(0));
  await invocation.api.request("deleteVolumeClaim", { id });
  invocation.out.line(`Successfully deleted volume claim "${id}"!`);
  return 0;
}
