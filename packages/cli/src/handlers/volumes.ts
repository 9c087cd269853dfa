import { HOST_VOLUME_FIELDS } from "@steppe/structs/fields";

import type { Invocation } from "../invocation.js";
import { errors } from "../errors.js";
import { listResource, type ResourceName, showResource } from "./resources.js";
import { resolveId } from "./resolve.js";
import { readSpecification, type Row } from "./specification.js";

export async function showVolumes(invocation: Invocation, kind: ResourceName): Promise<number> {
  const { api, flags, out } = invocation;
  if (invocation.args.length > 0) return showResource(invocation, kind);
  const node = flags.text("node");
  if (kind === "hostVolume" && !flags.switch("json") && !flags.has("t")) out.heading("Dynamic Host Volumes");
  return listResource(invocation, kind, {
    node_id: node === undefined ? undefined : await resolveId(api, "node", node),
    node_pool: flags.text("node-pool"),
    plugin_id: flags.text("plugin_id"),
  });
}

/** A volume out of a file. */
export async function writeVolume(invocation: Invocation, verb: "create" | "register"): Promise<number> {
  const path = invocation.arg(0);
  const { Type = "host", Constraints, ...rest } = await readSpecification(invocation, path, HOST_VOLUME_FIELDS);
  if (Type !== "host")
    throw errors.file({ path, reason: `CSI is not supported: the type must be "host", not ${JSON.stringify(Type)}` });
  const constraints = (Constraints as Row[] | null | undefined)?.map((one) => ({ Operand: "=", ...one }));
  const id = invocation.flags.text("id");
  const Volume = { ...rest, ...(id !== undefined && { ID: id }), ...(constraints && { Constraints: constraints }) };
  const answer = await invocation.api.put<{ Volume: { ID: string }; Warnings?: string }>(`/v1/volume/host/${verb}`, {
    Volume,
  });
  if (answer.Warnings) invocation.out.line(invocation.out.colour("yellow", `Volume Warnings:\n${answer.Warnings}\n`));
  const done = verb === "create" ? "Created" : "Registered";
  invocation.out.line(`==> ${done} host volume ${rest["Name"] as string} with ID ${answer.Volume.ID}`);
  return 0;
}

export async function deleteHostVolume(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const id = await resolveId(api, "volume", invocation.arg(0));
  await api.delete(`/v1/volume/host/${id}`, { force: flags.switch("force") ? "true" : undefined });
  out.line(`Successfully deleted volume "${id}"!`);
  return 0;
}

export async function deleteClaim(invocation: Invocation): Promise<number> {
  const id = await resolveId(invocation.api, "claim", invocation.arg(0));
  await invocation.api.delete(`/v1/volumes/claim/${id}`);
  invocation.out.line(`Successfully deleted volume claim "${id}"!`);
  return 0;
}
