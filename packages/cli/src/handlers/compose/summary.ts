import type { Translation } from "@steppe/compose";

import type { Invocation } from "../../invocation.js";
import { type MainJob, readRunning } from "./main-job.js";
import type { Project } from "./project.js";

/** A renamed volume, directory or project gives a service an empty volume, which must not look like a loss. */
export async function warnOfUnusedVolumes(
  { invocation, name, volumes }: Project,
  { storage }: Translation,
): Promise<void> {
  const { current } = await readRunning(invocation, name);
  const before =
    current?.TaskGroups.flatMap(({ Volumes }) => Object.values(Volumes ?? {}).map(({ Source }) => Source)) ?? [];
  const unused = volumes.filter(
    ({ Name }) => before.includes(Name) && ![...storage.volumes, ...storage.externalVolumes].includes(Name),
  );
  for (const { Name } of unused)
    invocation.note(
      `Warning: no service mounts the volume ${Name} any more. Its data stays. To use it, give a volume \`name: ${Name.replace(/@.*/, "")}\``,
    );
}

/** Prints where the services can be called. */
export async function printAddresses({ api, out }: Invocation, job: MainJob): Promise<void> {
  const rows = job.TaskGroups.flatMap(({ Name, Services }) =>
    (Services ?? []).flatMap(({ HTTPS }) => (HTTPS ?? []).map((domain) => [Name, `https://${domain}`, "all"])),
  );
  const publishing = job.TaskGroups.filter(
    ({ Networks }) => Networks?.[0]?.ReservedPorts ?? Networks?.[0]?.DynamicPorts,
  );
  for (const { ID: id, TaskGroup, DesiredStatus, ClientStatus, NodeName } of await api.request("listJobAllocations", {
    id: job.ID,
  })) {
    if (DesiredStatus !== "run" || ClientStatus !== "running" || !publishing.some(({ Name }) => Name === TaskGroup))
      continue;
    const { AllocatedResources } = await api.request("getAllocation", { id });
    for (const { HostIP, Value, Count = 1 } of AllocatedResources.Shared.Ports ?? [])
      rows.push([TaskGroup, `${HostIP}:${Value}${Count > 1 ? `-${Value + Count - 1}` : ""}`, NodeName]);
  }
  if (rows.length === 0) return;
  out.line();
  out.table(["Service", "Address", "Node"], rows.sort());
}
