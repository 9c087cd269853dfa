// Keeps what collected allocations show about images, so that the scheduler still knows which nodes have one.
import { isDeepStrictEqual } from "node:util";

import { imageOutcomesOf, imagesOf } from "@steppe/scheduler";
import { jobKeyOf, type ReadView, versionsOf } from "@steppe/state";
import { type Allocation, type ImageRecord, JobType } from "@steppe/structs";

/** One node is enough for a group to serve again. The others stand in if it is full or down. */
const NODES_PER_IMAGE_MAX = 8;

/** The new records of the services whose record has to change when these allocations are deleted. */
export function changedImageRecords(view: ReadView, collected: readonly Allocation[]): ImageRecord[] {
  const ofServices = collected.filter(({ Job }) => Job.Type === JobType.service);
  return [...Map.groupBy(ofServices, jobKeyOf)].flatMap(([key, allocs]) => changedRecord(view, key, allocs) ?? []);
}

/** A record has only the images of the job's kept versions, which bounds its size. */
function changedRecord(view: ReadView, key: string, allocs: readonly Allocation[]): ImageRecord | undefined {
  const versions = versionsOf(view, key);
  const [job] = versions;
  if (!job) return undefined;
  const before = view.get("imageRecords", key)?.NodeIDs ?? {};
  const images = versions.flatMap(({ TaskGroups }) => TaskGroups.flatMap(imagesOf));
  const nodesByImage = new Map(images.map((image) => [image, before[image] ?? []]));
  for (const alloc of allocs.toSorted((a, b) => a.CreateIndex - b.CreateIndex))
    for (const [image, hasImage] of imageOutcomesOf(alloc)) {
      const others = nodesByImage.get(image)?.filter((id) => id !== alloc.NodeID);
      if (others) nodesByImage.set(image, hasImage ? [alloc.NodeID, ...others] : others);
    }
  const NodeIDs = Object.fromEntries(
    [...nodesByImage]
      .map(([image, ids]) => [image, ids.filter((id) => view.get("nodes", id)).slice(0, NODES_PER_IMAGE_MAX)] as const)
      .filter(([, ids]) => ids.length > 0),
  );
  return isDeepStrictEqual(NodeIDs, before) ? undefined : { Namespace: job.Namespace, JobID: job.ID, NodeIDs };
}
