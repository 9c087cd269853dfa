import type { BodyOf } from "@steppe/api";
import { HOST_VOLUME_FIELDS } from "@steppe/structs/fields";

import type { Invocation } from "../invocation.js";
import { errors } from "../errors.js";
import { listResource, showResource } from "./resources.js";
import { resolveId } from "./resolve.js";
import { readSpecification } from "./specification.js";

export async function showVolumes(invocation: Invocation, kind: "csiVolume" | "hostVolume"): Promise<number> {
  const { api, flags, out } = invocation;
  if (invocation.args.length > 0) return showResource(invocation, kind);
  const [node, plugin] = [flags.text("node"), flags.text("plugin_id")];
  if (kind === "hostVolume" && !flags.switch("json") && !flags.has("t")) out.heading("Dynamic Host Volumes");
  return listResource(invocation, kind, {
    node_id: node === undefined ? undefined : await resolveId(api, "node", node),
    node_pool: flags.text("node-pool"),
    filter: plugin === undefined ? undefined : `PluginID == ${JSON.stringify(plugin)}`,
  });
}

type VolumeFile = NonNullable<BodyOf<"createHostVolume">["Volume"]> & { Type?: unknown };

/** Creates or registers the volume that a specification file describes. */
export async function writeVolume(invocation: Invocation, verb: "create" | "register"): Promise<number> {
  const path = invocation.arg(0);
  const file: VolumeFile = await readSpecification(invocation, path, HOST_VOLUME_FIELDS);
  const { Type = "host", Constraints, ...rest } = file;
  if (Type !== "host")
    throw errors.file({ path, reason: `CSI is not supported: the type must be "host", not ${JSON.stringify(Type)}` });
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

export async function deleteHostVolume(invocation: Invocation): Promise<number> {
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
