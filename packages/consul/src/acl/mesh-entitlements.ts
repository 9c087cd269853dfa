import type { WorkloadClaims } from "@steppe/pipeline";
import { Glob } from "@steppe/shared";
import type { ReadView } from "@steppe/state";
import { type Allocation, clientTerminal, type Service } from "@steppe/structs";

// Which services of the mesh a node or a task may speak for. Only the job decides that, and not what a node has
// registered, because a node can register any name.

/** Whether an allocation on the node has this service in the mesh. One that is being stopped still needs its leaf. */
export function nodeRunsService(view: ReadView, nodeID: string, name: string): boolean {
  return view
    .byIndex("allocations", "byNode", nodeID)
    .some((alloc) => meshServicesOf(alloc).some((service) => new Glob(namePattern(service, alloc)).matches(name)));
}

/** The native services of a task. A name that depends on the node is left out. */
export function nativeServicesOf(view: ReadView, { allocationID, task }: WorkloadClaims): string[] {
  const alloc = view.get("allocations", allocationID);
  if (alloc === undefined) return [];
  return meshServicesOf(alloc)
    .filter(({ Connect, TaskName }) => Connect?.Native === true && (TaskName === "" || TaskName === task))
    .map((service) => namePattern(service, alloc))
    .filter((name) => !name.includes("*"));
}

const groupOf = ({ Job, TaskGroup }: Allocation) => Job.TaskGroups.find(({ Name }) => Name === TaskGroup);

const meshServicesOf = (alloc: Allocation): Service[] =>
  clientTerminal(alloc) ? [] : (groupOf(alloc)?.Services ?? []).filter(({ Connect }) => Connect);

/** A service's name, with `*` for each variable whose value only the node knows. */
function namePattern({ Name }: Service, alloc: Allocation): string {
  if (!Name.includes("${")) return Name;
  const { Job } = alloc;
  const meta = Object.entries({ ...Job.Meta, ...groupOf(alloc)?.Meta });
  const known = new Map([
    ...meta.map(([key, value]) => [`NOMAD_META_${key}`, value.includes("${") ? "*" : value] as const),
    ["NOMAD_JOB_ID", Job.ID],
    ["NOMAD_JOB_NAME", Job.Name],
    ["NOMAD_GROUP_NAME", alloc.TaskGroup],
    ["NOMAD_NAMESPACE", alloc.Namespace],
    ["NOMAD_REGION", Job.Region],
    ["NOMAD_ALLOC_ID", alloc.ID],
    ["NOMAD_SHORT_ALLOC_ID", alloc.ID.slice(0, 8)],
    ["NOMAD_ALLOC_INDEX", /\[(\d+)\]$/.exec(alloc.Name)?.[1] ?? "*"],
  ]);
  return Name.replace(/\$\{([^}]*)\}/g, (_, variable: string) => known.get(variable) ?? "*");
}
