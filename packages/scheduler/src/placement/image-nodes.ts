import { jobKey, presentNamesIn, type ReadView } from "@steppe/state";
import {
  type Allocation,
  findGroup,
  isStoredImage,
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

/** Compose fixes an image by its digests, because the tag can move. Undefined for a task without an image. */
function imageOf({ Config }: Task): string | undefined {
  const { image, image_digests: digests } = Config ?? {};
  return typeof image === "string" ? JSON.stringify([image, digests]) : undefined;
}

const imagesOf = (group: TaskGroup | undefined): string[] => (group?.Tasks ?? []).flatMap((one) => imageOf(one) ?? []);

export const hasSameImages = (alloc: Allocation, group: TaskGroup | undefined): boolean =>
  imagesOf(findGroup(alloc.Job, alloc.TaskGroup)).join() === imagesOf(group).join();

/**
 * Which nodes have a group's images, and which have failed to get one, by the job's allocations. A registry can lose an
 * image or refuse a login, and then only the nodes that have run the image can run it again.
 *
 * A list of images in each node's row was rejected, because every pull would write to the log. So this is a preference:
 * a node may have removed the image since, and the collector deletes the allocations.
 */
export class ImageNodes {
  readonly #having = new Set<string>();
  readonly #lacking = new Set<string>();
  /** If the job returns to earlier images: by node, how many of the copies that it has run are not back yet. */
  readonly #vacancies = new Map<string, number>();

  constructor({ view, job }: { view: ReadView; job: Job }, group: TaskGroup) {
    const images = imagesOf(group);
    if (images.length === 0) return;
    const allocs = view.byIndex("allocations", "byJob", jobKey(job.Namespace, job.ID));
    for (const [nodeID, outcomes] of lastOutcomes(allocs)) {
      if (images.some((image) => outcomes.get(image) === false)) this.#lacking.add(nodeID);
      else if (images.every((image) => outcomes.has(image))) this.#having.add(nodeID);
    }
    // Every node gets a stored image from the servers.
    if (job.Stable || images.every(isStoredImage)) return;
    const presentName = presentNamesIn(view, job);
    const own = allocs.filter(
      (alloc) => presentName(alloc) === group.Name && alloc.Job.CreateIndex === job.CreateIndex,
    );
    this.#countVacancies(job, group, own);
  }

  /** Only the earlier copies return to their nodes, so that additional ones still spread. */
  #countVacancies(job: Job, group: TaskGroup, allocs: readonly Allocation[]): void {
    const same = new Set(allocs.filter((alloc) => hasSameImages(alloc, group)));
    const lastOther = allocs
      .filter((alloc) => !same.has(alloc) && alloc.Job.Version < job.Version)
      .reduce((last, alloc) => Math.max(last, alloc.Job.Version), -1);
    for (const [nodeID, onNode] of Map.groupBy(same, ({ NodeID }) => NodeID)) {
      const earlier = new Set(onNode.filter((alloc) => alloc.Job.Version < lastOther).map(({ Name }) => Name));
      const vacancies = earlier.size - onNode.filter((alloc) => !terminalStatus(alloc)).length;
      if (vacancies > 0) this.#vacancies.set(nodeID, vacancies);
    }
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

/** By node and image: whether the newest allocation that has tried to get the image has got it. */
function lastOutcomes(allocs: readonly Allocation[]): Map<string, Map<string, boolean>> {
  const byNode = new Map<string, Map<string, boolean>>();
  for (const alloc of allocs.filter(({ TaskStates }) => TaskStates).sort((a, b) => a.CreateIndex - b.CreateIndex)) {
    const outcomes = byNode.get(alloc.NodeID) ?? new Map<string, boolean>();
    byNode.set(alloc.NodeID, outcomes);
    for (const task of findGroup(alloc.Job, alloc.TaskGroup)?.Tasks ?? []) {
      const [image, state] = [imageOf(task), alloc.TaskStates?.[task.Name]];
      if (image !== undefined && state && (state.StartedAt || lacksImage(state)))
        outcomes.set(image, Boolean(state.StartedAt));
    }
  }
  return byNode;
}
