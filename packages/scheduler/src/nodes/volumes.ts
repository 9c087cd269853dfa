import { claimSlot, jobKey, presentNamesIn, type ReadView, successorOf, volumeClaimsOf } from "@steppe/state";
import {
  admitsRequest,
  type Allocation,
  type Constraint,
  contendedVolume,
  findGroup,
  HostVolumeState,
  type Job,
  type Node,
  nodeVolume,
  type TaskGroup,
  terminalStatus,
  type VolumeClaim,
  volumeName,
  type VolumeUse,
  volumeUses,
  writesAlone,
} from "@steppe/structs";
import { appendTo } from "@steppe/shared";
import { CSIUsage } from "./csi.js";

/** Why a node's volume cannot serve a request, ignoring its other users; null if it can. */
export function volumeUnfit(
  view: ReadView,
  node: Node,
  namespace: string,
  { name, request }: VolumeUse,
): string | null {
  const volume = nodeVolume(node, name);
  if (!volume) return "not on this node";
  if (volume.ReadOnly && !request.ReadOnly) return "read-only";
  const row = volume.ID ? view.get("hostVolumes", volume.ID) : undefined;
  if (!row) return volume.ID && successorOf(view, volume.ID) ? "is retired" : null;
  if (row.Namespace !== namespace) return "belongs to another namespace";
  if (row.State === HostVolumeState.deleting) return "is being deleted";
  if (row.State === HostVolumeState.retired) return "is retired";
  if (row.State === HostVolumeState.locked || row.State === HostVolumeState.activating)
    return "is being restored or moved";
  if (admitsRequest(row, request)) return null;
  const offered = (row.RequestedCapabilities ?? []).map((each) => `${each.AccessMode} as ${each.AttachmentMode}`);
  return `allows only ${offered.join(", ")}`;
}

/** Whether a restore or a move takes a volume from the allocation, which must then not wait for its node. */
export const losesVolume = (view: ReadView, node: Node, alloc: Allocation): boolean =>
  volumeUses(alloc).some(({ name }) => {
    const id = nodeVolume(node, name)?.ID ?? "";
    return view.get("hostVolumes", id)?.State === HostVolumeState.locked || successorOf(view, id) !== undefined;
  });

export const isNodePin = ({ LTarget, Operand }: Constraint): boolean =>
  LTarget === "${node.unique.id}" && ["=", "==", "is"].includes(Operand);

/**
 * Whether a restore or a move has brought one of these volumes from that node to this one. A constraint on that node's
 * ID then follows the data, so every version of the job finds it, also after a revert.
 */
export const hasVolumeFrom = (view: ReadView, node: Node, uses: readonly VolumeUse[], formerNodeID: string): boolean =>
  uses.some(({ name }) =>
    view.get("hostVolumes", nodeVolume(node, name)?.ID ?? "")?.FormerNodeIDs?.includes(formerNodeID),
  );

/** A conflict with another writer of a volume, when one of the two requires exclusive write access. */
export interface VolumeContention {
  readonly reason: string;
  readonly holder: Allocation;
}

/** Finds the first of a node's allocations that conflicts with these uses. */
export function volumeContention(
  node: Node,
  uses: readonly VolumeUse[],
  others: Iterable<Allocation>,
): VolumeContention | undefined {
  for (const holder of others) {
    const name = contendedVolume(node, uses, volumeUses(holder));
    if (name !== undefined) return { reason: `host volume ${name} allows one writer`, holder };
  }
  return undefined;
}

/** The volumes that one evaluation's job has claimed, and the users of volumes as its plan would leave them. */
export class VolumeUsage {
  readonly csi: CSIUsage;
  readonly #view: ReadView;
  readonly #job: Job | undefined;
  readonly #stops: (alloc: Allocation) => boolean;
  readonly #placed = new Map<string, Allocation[]>();
  readonly #newNames = new Map<string, string>();
  #claims: ReadonlyMap<string, VolumeClaim> | undefined;

  /** `stops` returns whether the plan stops an allocation. */
  constructor(view: ReadView, job: Job | undefined, stops: (alloc: Allocation) => boolean) {
    this.#view = view;
    this.#job = job;
    this.#stops = stops;
    this.csi = new CSIUsage(view, stops);
  }

  /** The claims that bind allocations of the group to nodes. */
  claimsOf(group: TaskGroup): VolumeClaim[] {
    const sticky = Object.values(group.Volumes ?? {}).filter(({ Sticky }) => Sticky);
    if (sticky.length === 0) return [];
    return [...this.#allClaims().values()].filter(
      ({ Released, TaskGroupName, VolumeName, AllocIndex }) =>
        !Released &&
        TaskGroupName === this.#nameOf(group) &&
        sticky.some((each) => volumeName(each, AllocIndex) === VolumeName),
    );
  }

  claim(group: TaskGroup, index: number, { name, request }: VolumeUse): VolumeClaim | undefined {
    const claim = request.Sticky ? this.#allClaims().get(claimSlot(this.#nameOf(group), index, name)) : undefined;
    return claim?.Released ? undefined : claim;
  }

  /**
   * Whether claims let the allocation with that index take the node's volume. An index without a claim must not take a
   * single-writer volume that another index has claimed: it would start on that data, and lock its owner out.
   */
  claimAllows(group: TaskGroup, index: number, use: VolumeUse, node: Node): boolean {
    const own = this.claim(group, index, use);
    if (own) return own.NodeID === node.ID;
    if (!writesAlone(use.request) || !nodeVolume(node, use.name)?.ID) return true;
    return !this.#view
      .byIndex("volumeClaims", "byNode", node.ID)
      .some(
        (other) =>
          other.VolumeName === use.name &&
          other.TaskGroupName === this.#nameOf(group) &&
          !other.Released &&
          other === this.#allClaims().get(claimSlot(this.#nameOf(group), other.AllocIndex, use.name)),
      );
  }

  /** Ignores allocations that are stopping: the node agent makes the replacement wait until they have exited. */
  contention(node: Node, uses: readonly VolumeUse[]): VolumeContention | undefined {
    if (uses.every(({ name, request }) => request.ReadOnly || !nodeVolume(node, name)?.ID)) return undefined;
    const present = this.#view
      .byIndex("allocations", "byNode", node.ID)
      .filter((alloc) => !terminalStatus(alloc) && !this.#stops(alloc));
    return volumeContention(node, uses, [...present, ...(this.#placed.get(node.ID) ?? [])]);
  }

  place(alloc: Allocation): void {
    this.csi.place(alloc);
    if (volumeUses(alloc).length === 0) return;
    appendTo(this.#placed, alloc.NodeID, alloc);
  }

  /** Claims have a group's present name, and a copy that returns in an earlier version may have another. */
  #nameOf({ Name }: TaskGroup): string {
    const [view, job] = [this.#view, this.#job];
    if (!job || findGroup(job, Name)) return Name;
    if (!this.#newNames.has(Name)) {
      const versions = [...view.scan("jobVersions", { prefix: `${jobKey(job.Namespace, job.ID)}\0` })];
      const copies = view.byIndex("allocations", "byJob", jobKey(job.Namespace, job.ID)).map(({ Job }) => Job);
      const own = [...copies, ...versions].findLast((version) => findGroup(version, Name));
      this.#newNames.set(Name, own ? presentNamesIn(view, job)({ Job: own, TaskGroup: Name }) : Name);
    }
    return this.#newNames.get(Name) ?? Name;
  }

  #allClaims(): ReadonlyMap<string, VolumeClaim> {
    return (this.#claims ??= this.#job ? volumeClaimsOf(this.#view, this.#job) : new Map());
  }
}
