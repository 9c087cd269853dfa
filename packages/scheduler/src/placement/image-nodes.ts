import { appendTo } from "@steppe/shared";
import { jobKey, presentNamesIn, type ReadView } from "@steppe/state";
import {
  type Allocation,
  findGroup,
  type ImageRecord,
  type Job,
  lacksImage,
  type Task,
  type TaskGroup,
  terminalStatus,
} from "@steppe/structs";

/** Outweighs the scores of a node, because no other advantage helps a task that cannot start. */
export const IMAGE_WEIGHT = 1000;
/** After failures on this many nodes, the image is taken to be in no registry. */
const FAILED_NODES_MAX = 10;

/** By node and image: whether the newest allocation that has tried to get the image has got it. */
type Outcomes = ReadonlyMap<string, ReadonlyMap<string, boolean>>;

/** Cached, because all allocations of a version share its tasks. */
const imagesByTask = new WeakMap<Task, string>();

/**
 * Compose fixes an image by its digests, because the tag can move. Undefined for a task without an image. An
 * `ImageRecord` stores these keys.
 */
function imageOf(task: Task): string | undefined {
  const { image, image_digests: digests } = task.Config ?? {};
  if (typeof image !== "string") return undefined;
  if (!imagesByTask.has(task)) imagesByTask.set(task, JSON.stringify([image, digests]));
  return imagesByTask.get(task);
}

export const imagesOf = (group: TaskGroup | undefined): string[] =>
  (group?.Tasks ?? []).flatMap((one) => imageOf(one) ?? []);

export const hasSameImages = (alloc: Allocation, group: TaskGroup | undefined): boolean =>
  imagesOf(findGroup(alloc.Job, alloc.TaskGroup)).join() === imagesOf(group).join();

/**
 * What the allocations of one job show about images, including the collected ones. Its groups share it, and each part
 * is computed on first use.
 */
export class ImageHistory {
  readonly #view: ReadView;
  readonly #key: string;
  #allocs: readonly Allocation[] | undefined;
  #hasFailure: boolean | undefined;
  #outcomes: Outcomes | undefined;
  /** By version of the job, and by that version's name of the group. */
  readonly #copies = new Map<Job, ReadonlyMap<string, readonly Allocation[]>>();

  constructor(view: ReadView, namespace: string, jobID: string) {
    this.#view = view;
    this.#key = jobKey(namespace, jobID);
  }

  get #all(): readonly Allocation[] {
    return (this.#allocs ??= this.#view.byIndex("allocations", "byJob", this.#key));
  }

  /** Whether any task has failed to get its image. */
  get hasFailure(): boolean {
    return (this.#hasFailure ??= this.#all.some(({ TaskStates }) => Object.values(TaskStates ?? {}).some(lacksImage)));
  }

  get outcomes(): Outcomes {
    return (this.#outcomes ??= lastOutcomes(this.#view.get("imageRecords", this.#key), this.#all));
  }

  /** The IDs of the nodes that have run all images of the group. */
  nodesWithImagesOf(group: TaskGroup): string[] {
    const images = imagesOf(group);
    const hasAll = (outcomes: ReadonlyMap<string, boolean>): boolean => images.every((image) => outcomes.get(image));
    return [...this.outcomes].flatMap(([nodeID, outcomes]) => (hasAll(outcomes) ? nodeID : []));
  }

  /** Includes those that have ended, and those from before a rename. */
  copiesOf(job: Job, group: TaskGroup): readonly Allocation[] {
    if (!this.#copies.has(job)) this.#copies.set(job, this.#byGroup(job));
    return this.#copies.get(job)?.get(group.Name) ?? [];
  }

  #byGroup(job: Job): Map<string, Allocation[]> {
    const presentName = presentNamesIn(this.#view, job);
    const copies = new Map<string, Allocation[]>();
    for (const alloc of this.#all)
      if (alloc.Job.CreateIndex === job.CreateIndex) appendTo(copies, presentName(alloc), alloc);
    return copies;
  }
}

/**
 * Which nodes have a group's images, and which have failed to get one, by the job's allocations. A registry can lose an
 * image or refuse a login, and then only the nodes that have run the image can run it again.
 *
 * A list of images in each node's row was rejected, because every pull would write to the log. So this is a preference:
 * a node may have removed the image since.
 */
export class ImageNodes {
  readonly #having = new Set<string>();
  readonly #lacking = new Set<string>();
  /** If the job returns to earlier images: by node, how many of the copies that it has run are not back yet. */
  readonly #vacancies = new Map<string, number>();

  constructor({ job, imageHistory: history }: { job: Job; imageHistory: ImageHistory }, group: TaskGroup) {
    const images = imagesOf(group);
    if (images.length === 0) return;
    if (!job.Stable) this.#countVacancies(job, group, history.copiesOf(job, group));
    // Only a failure or a return makes a node better than one that suits the job more.
    if (this.#vacancies.size === 0 && !history.hasFailure) return;
    for (const [nodeID, outcomes] of history.outcomes) {
      if (images.some((image) => outcomes.get(image) === false)) this.#lacking.add(nodeID);
      else if (images.every((image) => outcomes.has(image))) this.#having.add(nodeID);
    }
  }

  /** Only the earlier copies return to their nodes, so that additional ones still spread. */
  #countVacancies(job: Job, group: TaskGroup, allocs: readonly Allocation[]): void {
    // A group has one name in each version, so one allocation speaks for its version.
    const samples = new Map(allocs.map((alloc) => [alloc.Job.Version, alloc]));
    const others = [...samples].filter(([, alloc]) => !hasSameImages(alloc, group)).map(([version]) => version);
    const lastOther = others.filter((version) => version < job.Version).reduce((a, b) => Math.max(a, b), -1);
    if (lastOther < 0) return;
    const same = allocs.filter((alloc) => !others.includes(alloc.Job.Version));
    for (const [nodeID, onNode] of Map.groupBy(same, ({ NodeID }) => NodeID)) {
      const earlier = new Set(onNode.filter((alloc) => alloc.Job.Version < lastOther).map(({ Name }) => Name));
      const vacancies = earlier.size - onNode.filter((alloc) => !terminalStatus(alloc)).length;
      if (vacancies > 0) this.#vacancies.set(nodeID, vacancies);
    }
  }

  get hasPreference(): boolean {
    return this.#having.size > 0;
  }

  /** The IDs of the nodes to try before all others. */
  *preferred(): Generator<string> {
    for (const nodeID of this.#lacking.size > 0 ? this.#having : this.#vacancies.keys())
      if (this.prefers(nodeID)) yield nodeID;
  }

  prefers(nodeID: string): boolean {
    return this.#having.has(nodeID) && (this.#lacking.size > 0 || this.#vacancies.has(nodeID));
  }

  /** Whether the node would probably fail to get an image. */
  avoids(nodeID: string): boolean {
    return this.#lacking.size >= FAILED_NODES_MAX ? !this.#having.has(nodeID) : this.#lacking.has(nodeID);
  }

  /** Call it when a preferred node has been chosen. */
  fillVacancy(nodeID: string): void {
    const vacancies = this.#vacancies.get(nodeID) ?? 0;
    if (vacancies > 1) this.#vacancies.set(nodeID, vacancies - 1);
    else this.#vacancies.delete(nodeID);
  }
}

/** For each image that the allocation has tried to get, whether it has got it. */
export function* imageOutcomesOf(alloc: Allocation): Generator<[image: string, hasImage: boolean]> {
  for (const task of findGroup(alloc.Job, alloc.TaskGroup)?.Tasks ?? []) {
    const image = imageOf(task);
    const state = image === undefined ? undefined : alloc.TaskStates?.[task.Name];
    if (image !== undefined && state && (state.StartedAt || lacksImage(state))) yield [image, Boolean(state.StartedAt)];
  }
}

function lastOutcomes(record: ImageRecord | undefined, allocs: readonly Allocation[]): Outcomes {
  const byNode = new Map<string, Map<string, boolean>>();
  const note = (nodeID: string, image: string, hasImage: boolean): void =>
    void byNode.set(nodeID, (byNode.get(nodeID) ?? new Map<string, boolean>()).set(image, hasImage));
  for (const [image, nodeIDs] of Object.entries(record?.NodeIDs ?? {})) for (const id of nodeIDs) note(id, image, true);
  for (const alloc of allocs.filter(({ TaskStates }) => TaskStates).sort((a, b) => a.CreateIndex - b.CreateIndex))
    for (const [image, hasImage] of imageOutcomesOf(alloc)) note(alloc.NodeID, image, hasImage);
  return byNode;
}
