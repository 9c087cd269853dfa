import type { BodyOf } from "@steppe/api";
import { CSI_VOLUME_FIELDS, HOST_VOLUME_FIELDS } from "@steppe/structs/fields";

import type { Invocation } from "../invocation.js";
import { errors } from "../errors.js";
import {
  type CSIVolumeFile,
  deleteCSIVolume,
  deregisterCSIVolume,
  findCSIVolume,
  showCSIVolume,
  writeCSIVolume,
} from "./csi-volumes.js";
import { listResource, showResource } from "./resources.js";
import { resolveId } from "./resolve.js";
import { isRow, type Row } from "./row.js";
import { readSpecification } from "./specification.js";

function typeFlag({ flags }: Invocation): "host" | "csi" | undefined {
  const type = flags.text("type");
  if (type === undefined || type === "host" || type === "csi") return type;
  throw errors.flagValue({ flag: "type", expected: "host or csi", value: type });
}

/** Whether the first argument is a CSI volume. Host volumes have UUIDs, which may be abbreviated. */
async function namesCSIVolume(invocation: Invocation): Promise<boolean> {
  const type = typeFlag(invocation);
  return type === undefined ? (await findCSIVolume(invocation, invocation.arg(0))) !== undefined : type === "csi";
}

/** Without -type, text has both types, and -json and -t have the host volumes, as scripts have always got them. */
export async function showVolumes(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  if (invocation.args.length > 0)
    return (await namesCSIVolume(invocation)) ? showCSIVolume(invocation) : showResource(invocation, "hostVolume");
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
    isRow(map)
      ? Object.fromEntries(
          Object.entries(map).map(([k, v]) => [k, typeof v === "number" || typeof v === "boolean" ? String(v) : v]),
        )
      : map;
  const topologies = (blocks: unknown): Row[] =>
    ((blocks ?? []) as Row[])
      .flatMap((block) => (block["Topologies"] as Row[] | undefined) ?? [block])
      .map(({ Segments }) => ({ Segments: texts(Segments) }));
  const maps = Object.fromEntries(["Secrets", "Parameters", "Context"].map((name) => [name, texts(file[name])]));
  if (!isRow(request)) return { ...file, ...maps };
  const RequestedTopologies = {
    Required: topologies(request["Required"]),
    Preferred: topologies(request["Preferred"]),
  };
  return { ...file, ...maps, RequestedTopologies };
}

export async function removeVolume(invocation: Invocation, verb: "delete" | "deregister"): Promise<number> {
  if (await namesCSIVolume(invocation))
    return verb === "delete" ? deleteCSIVolume(invocation) : deregisterCSIVolume(invocation);
  const { api, flags, out } = invocation;
  const id = await resolveId(api, "volume", invocation.arg(0));
  await api.request("deleteHostVolume", { id, query: { force: flags.switch("force") || undefined } });
  out.line(`Successfully deleted volume "${id}"!`);
  return 0;
}

export async function deleteClaim(invocation: Invocation): Promise<number> {
  const id = await resolveId(invocation.api, "claim", invocation.arg(0));
  await invocation.api.request("deleteVolumeClaim", { id });
  invocation.out.line(`Successfully deleted volume claim "${id}"!`);
  return 0;
}
