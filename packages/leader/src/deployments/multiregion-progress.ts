import {
  type Deployment,
  deploymentActive,
  DeploymentStatus,
  DeploymentStatusDescription,
  type Multiregion,
  OnFailure,
} from "@steppe/structs";

/**
 * A region's progress with a job: the status of its deployment of the same specification. `absent`: the region lacks
 * the job, has a different specification, or is unreachable. `none`: it has the job but nothing to deploy.
 * `cancelled`: the region has stopped or replaced the version before it was proven there.
 */
export type RegionProgress = string;
export const ABSENT = "absent";
export const NOTHING_TO_DEPLOY = "none";
/** Pending, and held up by a third region. */
export const HELD_UP = "held up";

export interface DeploymentStep {
  readonly Status: string;
  readonly StatusDescription: string;
}

const step = (Status: string, StatusDescription: string): DeploymentStep => ({ Status, StatusDescription });
const { pending, running, blocked, unblocking, successful, failed, cancelled } = DeploymentStatus;

const WAITING: Readonly<Record<string, string>> = {
  [pending]: DeploymentStatusDescription.pending,
  [blocked]: DeploymentStatusDescription.blocked,
};

/**
 * Updates the description of a waiting deployment with the reasons why other regions hold it up. Undefined if the
 * deployment is not waiting, or already has that description.
 */
export function waitingStep(
  { Status, StatusDescription }: Pick<Deployment, "Status" | "StatusDescription">,
  reasons: readonly string[],
): DeploymentStep | undefined {
  const usual = WAITING[Status];
  if (usual === undefined) return undefined;
  const description = reasons.length === 0 ? usual : `${usual}: ${reasons.join("; ")}`;
  return description === StatusDescription ? undefined : step(Status, description);
}

/** Whether another region keeps this one's deployment waiting for more than its turn. */
export function isObstacle(
  { Regions }: Multiregion,
  own: { readonly region: string; readonly status: string },
  other: string,
  progress: RegionProgress,
): boolean {
  if (progress === ABSENT) return true;
  if (own.status === blocked) return progress === failed || progress === HELD_UP;
  // Only an earlier region counts, or two would name each other for ever.
  const names = (Regions ?? []).map(({ Name }) => Name);
  return progress === HELD_UP && names.indexOf(other) < names.indexOf(own.region);
}

/** The region has finished its own part of the deployment, or has left the rollout. */
const DONE: ReadonlySet<string> = new Set([blocked, unblocking, successful, cancelled, NOTHING_TO_DEPLOY]);
const LEAVING: ReadonlySet<string> = new Set([unblocking, successful, cancelled, NOTHING_TO_DEPLOY, ABSENT]);

/**
 * The next status of this region's deployment, given the progress of the others; undefined for no change. Each region
 * decides only for itself, by the same rules: pending until all regions have the job and `max_parallel` allows it to
 * start, then running, then blocked until all others have finished, then unblocking until all others have noticed, then
 * successful.
 */
export function nextStep(
  { Strategy, Regions }: Multiregion,
  region: string,
  status: string,
  progressOf: (region: string) => RegionProgress,
): DeploymentStep | undefined {
  if (!deploymentActive({ Status: status })) return undefined;
  const names = (Regions ?? []).map(({ Name }) => Name);
  const place = names.indexOf(region);
  const others = names.filter((name) => name !== region);
  const earlier = names.slice(0, Math.max(place, 0));
  const onFailure = Strategy?.OnFailure ?? "";
  const has = (list: readonly string[], wanted: ReadonlySet<string>): boolean =>
    list.every((name) => wanted.has(progressOf(name)));

  const decisive = onFailure === OnFailure.failAll ? others : onFailure === OnFailure.failLocal ? [] : earlier;
  if (status !== unblocking && decisive.some((name) => progressOf(name) === failed))
    return step(failed, DeploymentStatusDescription.failedByPeer);

  if (status === pending) {
    // Whatever `on_failure` says, giving a version up must not start it in the next region.
    const left = earlier.find((name) => progressOf(name) === cancelled);
    if (left !== undefined)
      return step(failed, `${DeploymentStatusDescription.failedByPeer}: region ${left} has given this version up`);
    if (others.some((name) => progressOf(name) === ABSENT)) return undefined;
    const finished = (name: string): boolean => DONE.has(progressOf(name)) || progressOf(name) === failed;
    const ahead = earlier.filter((name) => !finished(name)).length;
    const limit = Strategy?.MaxParallel || Infinity;
    return ahead < limit ? step(running, DeploymentStatusDescription.running) : undefined;
  }
  if (status === blocked)
    return has(others, DONE) ? step(unblocking, DeploymentStatusDescription.unblocking) : undefined;
  if (status === unblocking)
    return has(others, LEAVING) ? step(successful, DeploymentStatusDescription.successful) : undefined;
  return undefined;
}
