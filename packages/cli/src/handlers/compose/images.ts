// Decides which image each service runs, and brings it to the nodes before anything is stopped.
import { randomUUID } from "node:crypto";

import {
  groupsOf,
  jobsOf,
  type KnownImage,
  knownImagesOf,
  type NamedGroup,
  NO_NODE,
  type ProjectJob,
  type PullPolicy,
} from "@steppe/compose";
import { StatusError } from "@steppe/shared";
import { type ImageReport, isStoredImage, type Job, type NodeImage, REVISION_META } from "@steppe/structs";

import { errors } from "../../errors.js";
import { nowText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { readThroughOutage } from "../../outage.js";
import { wait, waitingFor } from "../../waiting/wait.js";
import type { Project } from "./project.js";

const MEND_NODE = ". Mend that node, or make it ineligible";
const AWAIT_NODE = ". Nothing was changed. See `steppe cluster health`, and run this again when its node is back";
/** Long enough for a restart of a node's agent. */
const SILENCE_MAX_MS = 30_000;

/** One task of the project, with its image. */
interface Use {
  readonly task: string;
  readonly name: string;
  readonly policy: PullPolicy;
  readonly jobID: string;
  readonly group: NamedGroup;
  /** The release starts new copies of it, whichever image it gets. */
  readonly isChanged: boolean;
  /** A service that runs now, and that a node without the image would take down. */
  readonly isRunning: boolean;
  /** A launch is not rescheduled, so it is lost if it is placed on a node that cannot get the image. */
  readonly isSchedule: boolean;
  /** What the job has now, possibly under another name. */
  readonly before: KnownImage | undefined;
  /** Aborts when another image of the release has failed, or the project is stopped. */
  readonly signal: AbortSignal | undefined;
}

/**
 * Sets `project.images` to those of the registered jobs. With `pulls`, nodes then fetch the images that the release
 * needs. A service that is unchanged keeps what it has, so it needs neither its node nor the registry.
 * @throws if a node cannot get an image
 */
export async function chooseImages(
  project: Project,
  { pulls, signal }: { pulls: boolean; signal?: AbortSignal },
): Promise<void> {
  const { invocation } = project;
  const first = project.translate();
  const ids = [first.name, ...[...first.oneShots, ...first.schedules].map(({ job }) => job.ID)];
  const found = await Promise.all(
    ids.map((id) => readThroughOutage(invocation, () => invocation.api.find("getJob", { id }))),
  );
  const registered = found.filter((job) => job !== undefined);
  const images = knownImagesOf(registered);
  const old = tasksOf(registered).map(({ Name }) => Name);
  // A new or renamed service gets the image that the project has under that name.
  for (const { Name, Config } of tasksOf(jobsOf(first).map(({ job }) => job))) {
    const same = [...images.values()].find(({ name }) => name === Config?.["image"]);
    if (same && Name && !old.includes(Name)) images.set(Name, same);
  }
  project.images = images;
  if (pulls) {
    const failed = new AbortController();
    const uses = await usesOf(project, registered, signal ? AbortSignal.any([failed.signal, signal]) : failed.signal);
    // The services of one image take turns, so that they agree on it.
    const settled = [...Map.groupBy(uses, ({ name }) => name).values()].map((own) => settle(invocation, own, images));
    // The nodes go on loading an image for as long as this command asks for it.
    await Promise.all(settled).finally(() => failed.abort());
  }
  const printed = new Set(first.warnings.map(({ message }) => message));
  for (const { file, line, message } of project.translate().warnings)
    if (!printed.has(message)) invocation.note(`Warning: ${file}:${line}: ${message}`);
}

/**
 * Has the nodes fetch the images that an earlier release has chosen. The servers move a service to a node that has its
 * image. @throws if no node gets an image, or one cannot on which a copy would have to stay
 */
export async function pullChosenImages(
  invocation: Invocation,
  job: ProjectJob["job"],
  current: Job | undefined,
  signal?: AbortSignal,
): Promise<void> {
  const present = knownImagesOf(current ? [current] : []);
  for (const group of groupsOf(job))
    for (const [task, { name, digests }] of knownImagesOf([{ TaskGroups: [group] }])) {
      if (digests.join() === present.get(task)?.digests.join()) continue;
      const use = { task, name, policy: "missing", jobID: job.ID, group, signal } as const;
      const nodes = await askNodes(invocation, use, digests);
      const failures = nodes?.filter(({ Status }) => Status === "failed") ?? [];
      const mayMove = job.Type !== "batch" && !group.EphemeralDisk?.Sticky && nodes?.some(({ Image }) => Image);
      if (failures[0] && !mayMove) throw refusal({ task }, failures[0], "");
      for (const { NodeName, Error: reason } of failures)
        invocation.note(`Warning: ${task}: node ${NodeName} cannot run it, so it runs on another: ${reason}`);
    }
}

const tasksOf = (jobs: readonly (Job | ProjectJob["job"])[]): NonNullable<NamedGroup["Tasks"]> =>
  jobs.flatMap(({ TaskGroups }): NamedGroup[] => TaskGroups).flatMap(({ Tasks }) => Tasks ?? []);

async function usesOf(project: Project, registered: readonly Job[], signal: AbortSignal): Promise<Use[]> {
  const translation = project.translate();
  const { main, schedules, pullPolicies } = translation;
  const pullsAll = project.invocation.flags.switch("pull");
  const uses: Use[] = [];
  for (const { job } of jobsOf(translation)) {
    const current = registered.find(({ ID, Stop }) => ID === job.ID && !Stop);
    const kept = current ? await unchangedGroups(project.invocation, job, current) : [];
    for (const group of job.TaskGroups)
      for (const { Name, Config } of group.Tasks ?? []) {
        const [task, name] = [Name ?? "", String(Config?.["image"])];
        const old = tasksOf(current ? [current] : []).find((each) => each.Name === task);
        const own = pullPolicies.get(task) ?? "missing";
        uses.push({
          task,
          name,
          policy: pullsAll && own !== "never" ? "always" : own,
          jobID: job.ID,
          group,
          isChanged: !kept.includes(group) || old?.Config?.["image"] !== name,
          isRunning: old !== undefined && job === main?.job,
          isSchedule: schedules.some((schedule) => schedule.job === job),
          before: project.images.get(task),
          signal,
        });
      }
  }
  return uses;
}

async function unchangedGroups(invocation: Invocation, job: ProjectJob["job"], current: Job): Promise<NamedGroup[]> {
  if (job.Type === "batch") return job.Meta[REVISION_META] === current.Meta?.[REVISION_META] ? job.TaskGroups : [];
  // A group that waits for another is not in the scheduler's counts.
  const Job = { ...job, TaskGroups: job.TaskGroups.map((group) => ({ ...group, DependsOn: null })) };
  const body = { Job, PreserveResources: invocation.flags.switch("preserve-resources") };
  const plan = await readThroughOutage(invocation, () => invocation.api.request("planJob", { id: job.ID, body }));
  return job.TaskGroups.filter(({ Name }) => {
    const { DestructiveUpdate = 0, Canary = 0 } = plan.Annotations?.DesiredTGUpdates?.[Name] ?? {};
    return DestructiveUpdate + Canary === 0;
  });
}

const isFromRegistry = (image: KnownImage | undefined): boolean =>
  image?.digests.some((digest) => digest.includes("@")) === true;

/** `uses` have one image name. Writes the outcome into `images`. */
async function settle(invocation: Invocation, uses: readonly Use[], images: Map<string, KnownImage>): Promise<void> {
  const agreed = new Map<PullPolicy, KnownImage>();
  for (const use of uses) {
    const { task, name, policy, isChanged, before } = use;
    const known = before?.name === name ? before : undefined;
    // As with Compose, an image that was built again on the nodes is a change.
    const looks = policy === "always" || (known ? policy === "never" || !isFromRegistry(known) : isChanged);
    if (!looks && !isChanged) continue;
    const image = await provide(invocation, use, known, looks ? agreed.get(policy) : known);
    if (image === undefined) continue;
    images.set(task, image);
    if (looks && isFromRegistry(image)) agreed.set(policy, image);
    const shown = image.digests[0]?.replace(/.*(sha256:.{12}).*/, "$1");
    if (image !== known && !isStoredImage(name)) invocation.out.line(`    ${nowText()}: ${task}: ${name} is ${shown}`);
  }
}

/** Has the nodes get `wanted`, or else find out what the name means. Undefined if no node can say. */
async function provide(
  invocation: Invocation,
  use: Use,
  known: KnownImage | undefined,
  wanted: KnownImage | undefined,
): Promise<KnownImage | undefined> {
  const { task, name, policy, before } = use;
  const warn = (text: string): void => invocation.note(`Warning: ${task}: ${text}`);
  const first = await askUntilOneResponds(invocation, use, wanted?.digests ?? []);
  if (first === undefined || (!before && first.some(({ Status }) => Status === "outdated")))
    return void warn(`the cluster's upgrade is not complete, so ${name} is run by its name, as before.`);
  const reports = first.flatMap(({ Image }) => Image ?? []);
  const [newest] = reports.toSorted((a, b) => Number(b.IsPulled) - Number(a.IsPulled) || ageOf(a) - ageOf(b));
  if (newest === undefined) {
    const failure = first.find(({ Status }) => Status === "failed");
    if (failure && (use.isChanged || policy === "always")) throw refusal(use, failure, "");
    if (use.isRunning && !known && isStoredImage(name))
      throw errors.invalid({ reason: `${task}: no node for it responds and is upgraded, to load the built image` });
    // Without the image's VOLUMEs, a service with storage could start on an empty directory.
    if (before && !known)
      throw errors.invalid({ reason: `${task}: no node for it responds, to pull ${name}${AWAIT_NODE}` });
    if (failure) warn(`node ${failure.NodeName} cannot run it: ${failure.Error}`);
    else if (use.isChanged || policy === "always") warn(`no node for it responds, to pull ${name}.`);
    return known;
  }
  if (newest.Warning) warn(`${newest.Warning}. The image that the nodes have is used.`);
  const { image, nodes } = wanted ? { image: wanted, nodes: first } : await agree(invocation, use, newest, first);
  const isKnown = known && isSame(known, image);
  if (!isKnown && !wanted && image.digests.filter((digest) => !digest.includes("@")).length > 1)
    warn(`the nodes have different images under the name ${name}. Each runs its own.`);
  for (const node of nodes.filter(({ Status }) => Status === "failed" && (use.isChanged || !isKnown))) {
    if (use.isRunning || use.isSchedule) throw refusal(use, node, MEND_NODE);
    warn(`node ${node.NodeName} cannot run it: ${node.Error}`);
  }
  for (const { NodeName, Error: reason } of nodes.filter(({ Status }) => Status === "unreachable"))
    warn(`node ${NodeName} has not pulled ${name}: ${reason}`);
  return isKnown ? known : image;
}

const ageOf = ({ Created }: ImageReport): number => -(Date.parse(Created) || 0);

/** One digest has another ID on each kind of processor, and a node that is away has not named its own. */
const isSame = (known: KnownImage, { digests }: KnownImage): boolean =>
  digests.some((digest) => digest.includes("@") && known.digests.includes(digest)) ||
  digests.every((digest) => digest.includes("@") || known.digests.includes(digest));

/** Brings the newest of the images that the nodes have found under the name to the other nodes. */
async function agree(
  invocation: Invocation,
  use: Use,
  { ID, Digest, Volumes, Program, DataDirectory, Healthcheck, IsPulled }: ImageReport,
  first: readonly NodeImage[],
): Promise<{ image: KnownImage; nodes: readonly NodeImage[] }> {
  const digests = [Digest, ID].filter(Boolean);
  const agrees = first.every(({ Image }) => Image?.ID === ID);
  const second = agrees ? first : ((await askNodes(invocation, use, digests)) ?? first);
  // An image that was built on each node has another ID on each, and no registry has it.
  const nodes = second.map((node) => {
    const own = first.find(({ NodeID }) => NodeID === node.NodeID);
    if (node.Status !== "failed" || !own) return node;
    if (own.Image && !IsPulled) digests.push(own.Image.ID);
    return own.Image && IsPulled ? node : own;
  });
  return {
    image: { name: use.name, digests: [...new Set(digests)], Volumes, Program, DataDirectory, Healthcheck },
    nodes,
  };
}

/** An unchanged service needs no node, and does not wait. */
function askUntilOneResponds(
  invocation: Invocation,
  use: Use,
  digests: readonly string[],
): ReturnType<typeof askNodes> {
  return wait(invocation, async (state) => {
    const nodes = await askNodes(invocation, use, digests);
    const isSilent = nodes !== undefined && nodes.length > 0 && nodes.every(({ Status }) => Status === "unreachable");
    if (!isSilent || !use.isChanged || state.hasLasted(SILENCE_MAX_MS)) return nodes;
    return waitingFor(`${nodes.map(({ NodeName }) => NodeName).join(", ")} to respond, to pull ${use.name}`);
  });
}

/** Waits until no node pulls any more. Undefined if the servers are too old for the request. */
async function askNodes(
  invocation: Invocation,
  use: Pick<Use, "task" | "name" | "policy" | "jobID" | "group"> & Partial<Use>,
  digests: readonly string[],
): Promise<readonly NodeImage[] | undefined> {
  const { task, name, policy, jobID, group, signal } = use;
  // No other node's outcome can save such a release.
  const needsAll = isStoredImage(name) && (use.isRunning === true || use.isSchedule) && use.isChanged;
  const Constraints = (group.Constraints ?? []).filter(({ RTarget }) => RTarget !== NO_NODE);
  const pull = { Image: name, Digests: [...digests], Policy: policy, Attempt: randomUUID() };
  const body = { ...pull, JobID: jobID, TaskGroup: group.Name, Constraints };
  const send = () => invocation.api.request("pullImage", { body, signal });
  for (let isShown = false; ; isShown = true) {
    const response = await readThroughOutage(invocation, send, signal).catch((error: unknown) => {
      if (!(error instanceof StatusError) || error.statusCode !== 404) throw error;
    });
    signal?.throwIfAborted();
    if (!response) return undefined;
    const failure = response.Nodes.find(({ Status }) => Status === "failed");
    if (failure && needsAll) throw refusal(use, failure, response.Nodes.length > 1 ? MEND_NODE : "");
    const pulling = response.Nodes.filter(({ Status }) => Status === "pulling").map(({ NodeName }) => NodeName);
    if (pulling.length === 0) return response.Nodes;
    if (!isShown) invocation.out.line(`    ${nowText()}: ${task}: pulling ${name} on ${pulling.join(", ")}`);
  }
}

const refusal = ({ task }: Pick<Use, "task">, { NodeName, Error: reason }: NodeImage, advice: string): Error =>
  errors.invalid({ reason: `${task}: nothing was changed, because on node ${NodeName}: ${reason}${advice}` });
