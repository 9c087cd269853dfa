import { NO_NODE, nodeOf, type Translation } from "@steppe/compose";
import { appendTo } from "@steppe/shared";
import { writtenPlaces } from "@steppe/structs";

import { projectOf } from "../../objects/project-jobs.js";
import type { Project } from "./project.js";

/** The IDs of the jobs that use the places of the project's databases, unless the project creates those itself. */
export async function readDataUsers(
  { invocation: { api }, volumes, nodeID }: Project,
  { name, traits, storage }: Translation,
): Promise<Map<string, string[]>> {
  const users = new Map<string, string[]>();
  const places = [...traits.values()]
    .flatMap(({ databasePlaces }) => [...databasePlaces.keys()])
    .filter((place) => !storage.volumes.includes(place));
  for (const { ID: id, Name } of volumes.filter((each) => places.includes(each.Name) && each.NodeID === nodeID))
    for (const { JobID, DesiredStatus } of (await api.find("getHostVolume", { id }))?.Allocations ?? [])
      if (DesiredStatus === "run") appendTo(users, Name, JobID);
  if (places.length === 0) return users;
  // The servers do not know who mounts a path of a node, so the other projects are read, also the stopped ones.
  for (const row of await api.request("listJobs", { query: { meta: true } })) {
    if (row.Type !== "service" || [undefined, name].includes(projectOf(row))) continue;
    const groups = (await api.find("getJob", { id: row.ID }))?.TaskGroups ?? [];
    const near = groups.filter((group) => [NO_NODE, nodeOf(group)].includes(nodeID));
    for (const place of near.flatMap(writtenPlaces)) appendTo(users, place, row.ID);
  }
  return users;
}
