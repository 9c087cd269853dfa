import { appendTo } from "@steppe/shared";
import {
  csiVolumeKey,
  describeHolder,
  healthyControllers,
  isActiveClaim,
  needsController,
  newCSIClaim,
  type ReadView,
  storageKey,
} from "@steppe/state";
import {
  type Allocation,
  canShare,
  type CSIAccess,
  CSIAccessMode,
  type CSIClaim,
  csiUses,
  type CSIVolume,
  groupCSIUses,
  hasCapability,
  isInTopology,
  nameIndex,
  type Node,
  nodePluginOf,
  type TaskGroup,
  terminalStatus,
  topologiesText,
  type VolumeUse,
} from "@steppe/structs";

/** Why an allocation cannot have a CSI volume on a node. `reason` is Nomad's message, where it has one. */
export interface CSIObstacle {
  readonly reason: string;
  readonly detail?: string;
  /** Whether it can end when another allocation of the same plan stops. */
  readonly contended?: true;
}

type Requester = Pick<Allocation, "Namespace" | "JobID">;

/** The claims on CSI volumes as a plan would leave them. The scheduler and the plan applier both decide with it. */
export class CSIUsage {
  readonly #view: ReadView;
  readonly #stops: (alloc: Allocation) => boolean;
  /** By volume of a storage system, and then by kind of access, so that a thousand equal claims are compared once. */
  readonly #holders = new Map<string, Map<string, CSIClaim[]>>();
  readonly #placedByNode = new Map<string, CSIClaim[]>();
  readonly #controllers = new Map<string, { needed: boolean; healthy: boolean }>();

  /** `stops` returns whether the plan stops an allocation. */
  constructor(view: ReadView, stops: (alloc: Allocation) => boolean) {
    this.#view = view;
    this.#stops = stops;
  }

  obstacle(node: Node, requester: Requester, uses: readonly VolumeUse[]): CSIObstacle | undefined {
    const wanted: CSIVolume[] = [];
    for (const use of uses) {
      const volume = this.#view.get("csiVolumes", csiVolumeKey(requester.Namespace, use.name));
      if (!volume) return { reason: `missing CSI Volume ${use.name}` };
      wanted.push(volume);
      const obstacle =
        this.#unfit(node, volume, use) ??
        this.#contention(volume, requester, { ...use.request, NodeID: node.ID }) ??
        this.#overLimit(node, requester, volume.PluginID, wanted);
      if (obstacle) return obstacle;
    }
    return undefined;
  }

  place(alloc: Allocation): void {
    for (const { name, request } of csiUses(alloc)) {
      const volume = this.#view.get("csiVolumes", csiVolumeKey(alloc.Namespace, name));
      if (!volume) continue;
      const claim = newCSIClaim(alloc, volume, request);
      appendTo(this.#holdersOf(volume), kindOf(claim), claim);
      appendTo(this.#placedByNode, claim.NodeID, claim);
    }
  }

  /** Whether the group's allocation with that index has a `per_alloc` volume that exists. */
  hasOwnVolume(namespace: string, group: TaskGroup, index: number): boolean {
    return groupCSIUses(group, index).some(
      ({ name, request }) => request.PerAlloc && this.#view.get("csiVolumes", csiVolumeKey(namespace, name)),
    );
  }

  /** The indexes below the group's count for which `hasOwnVolume` holds. */
  indexesWithOwnVolume(namespace: string, group: TaskGroup): number[] {
    return groupCSIUses(group, 0)
      .filter(({ request }) => request.PerAlloc)
      .flatMap(({ request }) => this.#view.withPrefix("csiVolumes", csiVolumeKey(namespace, `${request.Source}[`)))
      .map(({ ID }) => nameIndex({ Name: ID }))
      .filter((index) => index < group.Count);
  }

  #unfit(node: Node, volume: CSIVolume, { request }: VolumeUse): CSIObstacle | undefined {
    const { ID, PluginID } = volume;
    if (volume.Deleting) return { reason: `CSI volume ${ID} is being deleted` };
    if (!hasCapability(volume, request)) {
      const offered = (volume.RequestedCapabilities ?? []).map(
        (each) => `${each.AccessMode} as ${each.AttachmentMode}`,
      );
      const reason = `CSI volume ${ID} does not allow ${request.AccessMode} as ${request.AttachmentMode}`;
      return { reason, detail: `it allows ${offered.join(", ")}` };
    }
    const plugin = nodePluginOf(node, PluginID);
    if (!plugin) return { reason: `CSI plugin ${PluginID} is missing from the node` };
    if (!plugin.Healthy) return { reason: `CSI plugin ${PluginID} is unhealthy`, detail: plugin.HealthDescription };
    if (this.#lacksController(PluginID))
      return { reason: `CSI volume ${ID} is unschedulable`, detail: `plugin ${PluginID} has no healthy controller` };
    const topology = plugin.NodeInfo?.AccessibleTopology;
    if (isInTopology(topology, volume.Topologies)) return undefined;
    const places = topologiesText(volume.Topologies ?? []);
    const own = topologiesText(topology ? [topology] : []) || "no topology";
    return {
      reason: "did not meet topology requirement",
      detail: `CSI volume ${ID} is in ${places}, the node in ${own}`,
    };
  }

  #lacksController(id: string): boolean {
    let known = this.#controllers.get(id);
    known ??= { needed: needsController(this.#view, id), healthy: healthyControllers(this.#view, id).length > 0 };
    this.#controllers.set(id, known);
    return known.needed && !known.healthy;
  }

  #contention(volume: CSIVolume, requester: Requester, access: CSIAccess): CSIObstacle | undefined {
    for (const claims of this.#holdersOf(volume).values()) {
      if (claims[0] && canShare(access, claims[0])) continue;
      const holder = claims.find((claim) => this.#counts(claim, requester));
      if (!holder) continue;
      return {
        reason: `CSI volume ${volume.ID} has exhausted its available ${access.ReadOnly ? "reader" : "writer"} claims`,
        detail: `in use by ${describeHolder(this.#view, holder, requester.Namespace, { namesNode: false })}`,
        contended: true,
      };
    }
    return undefined;
  }

  #overLimit(node: Node, requester: Requester, plugin: string, wanted: readonly CSIVolume[]): CSIObstacle | undefined {
    const limit = nodePluginOf(node, plugin)?.NodeInfo?.MaxVolumes || Infinity;
    const claims = [...this.#view.byIndex("csiClaims", "byNode", node.ID), ...(this.#placedByNode.get(node.ID) ?? [])];
    if (claims.length + wanted.length <= limit) return undefined;
    const all = [...wanted, ...claims.filter((claim) => this.#counts(claim, requester))];
    if (new Set(all.filter(({ PluginID }) => PluginID === plugin).map(storageKey)).size <= limit) return undefined;
    const reason = `CSI plugin ${plugin} has the maximum number of volumes on the node`;
    return { reason, detail: `it allows ${limit}`, contended: true };
  }

  /**
   * A job's own allocation that is ending does not keep its replacement from being placed, which then waits on its node
   * for the release. Another job waits in the scheduler, so that the replacement comes first.
   */
  #counts(claim: CSIClaim, { Namespace, JobID }: Requester): boolean {
    const alloc = this.#view.get("allocations", claim.AllocID);
    const isPlanned = claim.CreateIndex === 0;
    if (alloc ? !terminalStatus(alloc) && !this.#stops(alloc) : isPlanned) return true;
    return isActiveClaim(claim) && (claim.Namespace !== Namespace || claim.JobID !== JobID);
  }

  #holdersOf(volume: CSIVolume): Map<string, CSIClaim[]> {
    const key = storageKey(volume);
    let holders = this.#holders.get(key);
    if (holders) return holders;
    this.#holders.set(key, (holders = new Map<string, CSIClaim[]>()));
    for (const claim of this.#view.byIndex("csiClaims", "byStorage", key)) appendTo(holders, kindOf(claim), claim);
    return holders;
  }
}

/** Claims of one kind can share a volume with the same others. */
const kindOf = ({ AccessMode, AttachmentMode, ReadOnly, NodeID }: CSIAccess): string =>
  [AccessMode, AttachmentMode, ReadOnly, AccessMode === CSIAccessMode.singleNodeMultiWriter ? NodeID : ""].join();
