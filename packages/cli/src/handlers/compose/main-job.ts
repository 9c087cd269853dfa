// The versions of the project's main job that a release registers.
import type { ResponseOf } from "@steppe/api";
import type { NamedGroup, ProjectJob } from "@steppe/compose";
import { AccessMode, type Job } from "@steppe/structs";

import type { Invocation } from "../../invocation.js";
import { preserved } from "../jobs/job-run.js";

export type MainJob = ProjectJob["job"];
type Plan = ResponseOf<"planJob">;

export interface Running {
  readonly current: Job | undefined;
  /** The newest version that was healthy, unless the job has been stopped since. */
  readonly stable: Job | undefined;
}

export async function readRunning({ api }: Invocation, id: string): Promise<Running> {
  const versions = (await api.find("listJobVersions", { id }))?.Versions ?? [];
  const last = versions.find(({ Stable, Stop }) => Stable || Stop);
  return { current: versions[0], stable: last?.Stop ? undefined : last };
}

export const planOf = ({ api, flags }: Invocation, Job: MainJob): Promise<Plan> =>
  api.request("planJob", { id: Job.ID, body: { Job, Diff: true, ...preserved(flags) } });

/** Whether the plan starts or replaces copies of the group. */
export function startsCopies({ Annotations, AwaitedJobs }: Plan, group: string): boolean {
  const { Place = 0, DestructiveUpdate = 0, Canary = 0 } = Annotations?.DesiredTGUpdates?.[group] ?? {};
  return Place + DestructiveUpdate + Canary > 0 || (AwaitedJobs ?? []).some(({ TaskGroup }) => TaskGroup === group);
}

/** The job as it is to be registered after the current version. `notes` say where it departs from the file. */
export async function successorOf(
  invocation: Invocation,
  wanted: MainJob,
  current: Job | undefined,
): Promise<{ job: MainJob; notes: string[] }> {
  if (current === undefined || current.Stop) return { job: wanted, notes: [] };
  // After a failed deployment the servers place nothing until there is a new version. This field replaces no task.
  const deployment = await invocation.api.request("getJobDeployment", { id: wanted.ID });
  const hasFailed = deployment?.Status === "failed" && deployment.JobVersion === current.Version;
  const UI = hasFailed ? { Description: `Run again after version ${current.Version} had failed.` } : current.UI;
  const job = { ...wanted, ...(UI && { UI }) };
  const withPorts = job.TaskGroups.filter(({ Update, Networks }) => Update?.Canary && Networks?.[0]?.ReservedPorts);
  if (withPorts.length === 0) return { job, notes: [] };
  // A canary with a fixed port needs a node without a copy. If there is none, the old copy has to stop first.
  const plan = await planOf(invocation, {
    ...job,
    TaskGroups: job.TaskGroups.map((group) => ({ ...group, DependsOn: null })),
  });
  const lacksNode = withPorts.filter(
    ({ Name }) => plan.FailedTGAllocs?.[Name] && plan.Annotations?.DesiredTGUpdates?.[Name]?.Canary,
  );
  const staysWithout = withPorts.filter(
    ({ Name }) =>
      !startsCopies(plan, Name) && current.TaskGroups.some((group) => group.Name === Name && !group.Update?.Canary),
  );
  const TaskGroups = job.TaskGroups.map((group) =>
    [...lacksNode, ...staysWithout].includes(group)
      ? { ...group, Update: { ...group.Update, Canary: 0, AutoPromote: false } }
      : group,
  );
  const notes = lacksNode.map(
    ({ Name }) => `${Name}: no other node has its \`ports\` free, so an old copy stops before a new one starts.`,
  );
  return { job: { ...job, TaskGroups }, notes };
}

const requestsOf = ({ Volumes }: NamedGroup) => Object.values(Volumes ?? {}).flatMap((request) => request ?? []);

/**
 * The running version with those volumes shared that the new one shares, if that differs. A copy that has a volume to
 * itself would keep the next writer waiting, while it waits for that writer itself.
 */
export function withSharedVolumes(wanted: readonly ProjectJob[], stable: Job | undefined): NamedGroup[] | undefined {
  const requests = wanted.flatMap(({ job }) => job.TaskGroups.flatMap(requestsOf));
  const shared = new Set(
    requests.filter((each) => each.AccessMode === AccessMode.multiWriter).map(({ Source }) => Source),
  );
  const groups = structuredClone(stable?.TaskGroups ?? []);
  const exclusive = groups
    .flatMap(requestsOf)
    .filter((each) => each.AccessMode === AccessMode.singleWriter && shared.has(each.Source));
  for (const request of exclusive) request.AccessMode = AccessMode.multiWriter;
  return exclusive.length > 0 ? groups : undefined;
}

/** The groups while a migration runs: the new version of those that it needs, and the running version of the others. */
export function groupsDuring(wanted: MainJob, needs: readonly string[], stable: Job | undefined): NamedGroup[] {
  const released = structuredClone(wanted.TaskGroups.filter(({ Name }) => needs.includes(Name)));
  const held: NamedGroup[] = [];
  for (const group of stable?.TaskGroups.filter(({ Name }) => !needs.includes(Name)) ?? []) {
    const isRemoved = !wanted.TaskGroups.some(({ Name }) => Name === group.Name);
    const successor = isRemoved ? released.find((other) => takesOver(other, group)) : undefined;
    const network = successor?.Networks?.[0];
    if (successor === undefined) held.push(group);
    // The running services still call a renamed database by its old name.
    else if (network?.Mode === "cluster") network.Aliases = [...new Set([...(network.Aliases ?? []), group.Name])];
  }
  const names = new Set([...released, ...held].map(({ Name }) => Name));
  const kept = held.map((group) => ({
    ...group,
    DependsOn: group.DependsOn?.filter((each) => names.has(each.Group ?? "")) ?? null,
  }));
  return [...released, ...kept].sort((a, b) => (a.Name < b.Name ? -1 : 1));
}

/** Whether a group needs a volume, a port or a name of a removed one. */
function takesOver(group: NamedGroup, removed: NamedGroup): boolean {
  const claims = (each: NamedGroup): string[] => [
    ...requestsOf(each).flatMap(({ Source, ReadOnly }) => (ReadOnly ? [] : [`volume ${Source}`])),
    ...(each.Networks?.[0]?.ReservedPorts ?? []).map(({ Value }) => `port ${Value}`),
    ...[each.Name, ...(each.Networks?.[0]?.Aliases ?? [])].map((name) => `name ${name}`),
  ];
  return claims(group).some((claim) => claims(removed).includes(claim));
}
