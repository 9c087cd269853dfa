import { decryptVolume } from "@steppe/access";
import type { ServerContext } from "@steppe/server-context";
import { errorMessage, KeyedMutex } from "@steppe/shared";
import {
  type Change,
  csiClaimKey,
  csiVolumeKey,
  type PayloadOf,
  pluginIDsOf,
  pluginStateOn,
  type ReadView,
  storageKey,
} from "@steppe/state";
import {
  capabilityMessage,
  clientTerminal,
  CSIAccessMode,
  type CSIClaim,
  CSIClaimStep,
  csiUses,
  type CSIVolume,
  hasCapability,
  isMultiWriter,
  NodeStatus,
  terminalStatus,
} from "@steppe/structs";

import type { LeaderContext } from "../loops/leader-context.js";
import type { FullPass, LoopQueue, LoopRun, Pace, Reconciler } from "../loops/leader-loop.js";
import { callController, controllerAbilities, ignoreNotFound, isTransient, releaseOnNode } from "./plugin-calls.js";
import { unrecordedUsers, type UnrecordedUsersContext } from "./unrecorded-users.js";

type Context = LeaderContext & UnrecordedUsersContext & Pick<ServerContext, "keyring">;

/** How long a node agent has to release a finished allocation's volume by itself, before the leader asks it to. */
const NODE_RELEASE_GRACE_MS = 10_000;
const RETRY = { minMs: 1000, maxMs: 30_000 };
/** High, so that the claims of a plugin that hangs do not hold up those of other plugins. */
const CONCURRENCY = 1024;

type Action = "release" | "unmount" | "attach" | "detach";

/**
 * Takes each claim on a CSI volume to its next step, and retries until the plugin succeeds. Everything that it needs is
 * in the claim and the volume, and every call is idempotent, so a new leader repeats the step that it finds.
 *
 * It never gives up a claim on a node that is down, because the task there may still be writing.
 */
export class CSIClaimDriver implements Reconciler {
  readonly name = "csi-claims";
  readonly pace: Pace = { concurrency: CONCURRENCY, retry: RETRY };
  readonly fullPass: FullPass = { keys: claimKeys, hasWork: (key) => this.#hasWork(key) };
  readonly #context: Context;
  /** The claims whose node agent has been given time to release them. */
  readonly #leftToNode = new Set<string>();
  /** Ends a call to a node agent, so that the claim is looked at again. */
  readonly #nodeCalls = new Map<string, AbortController>();
  /** The controller steps of one volume run one after another, as the CSI specification asks. */
  readonly #volumes = new KeyedMutex();

  constructor(context: Context) {
    this.#context = context;
  }

  stop(): void {
    this.#leftToNode.clear();
    for (const call of this.#nodeCalls.values()) call.abort();
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    const hasClaims = this.#context.state.count("csiClaims") > 0;
    for (const change of changes) {
      if (change.table === "csiClaims" && needsNewAttempt(change)) this.#examine(change.key, queue);
      else if (hasClaims && change.table === "allocations") this.#allocationChanged(change, queue);
      else if (hasClaims && change.table === "nodes") this.#nodeChanged(change, queue);
    }
  }

  #allocationChanged({ before, after }: Change<"allocations">, queue: LoopQueue): void {
    if (!before || (after?.ClientStatus === before.ClientStatus && after.DesiredStatus === before.DesiredStatus))
      return;
    for (const { name: VolumeID } of csiUses(before))
      this.#examine(csiClaimKey({ Namespace: before.Namespace, VolumeID, AllocID: before.ID }), queue);
  }

  /** A node or a plugin that is back need not wait for the end of a back-off. */
  #nodeChanged({ key, before, after }: Change<"nodes">, queue: LoopQueue): void {
    if (after?.Status !== NodeStatus.ready) return;
    const { state } = this.#context;
    const changed = pluginIDsOf(after).filter((id) => pluginStateOn(before, id) !== pluginStateOn(after, id));
    if (changed.length > 0 || before?.Status !== after.Status)
      for (const claim of state.byIndex("csiClaims", "byNode", key)) this.#examine(csiClaimKey(claim), queue);
    if (!changed.some((id) => Object.hasOwn(after.CSIControllerPlugins, id))) return;
    for (const claim of state.scan("csiClaims"))
      if (changed.includes(claim.PluginID)) this.#examine(csiClaimKey(claim), queue);
  }

  #examine(key: string, queue: LoopQueue): void {
    this.#nodeCalls.get(key)?.abort();
    if (queue.has(key) || this.#hasWork(key)) queue.enqueue(key);
  }

  #hasWork(key: string): boolean {
    const claim = this.#context.state.get("csiClaims", key);
    return claim !== undefined && this.#actionFor(claim) !== undefined;
  }

  #actionFor({ Step, AllocID, NodeID }: CSIClaim): Action | undefined {
    if (Step === CSIClaimStep.detaching) return "detach";
    const { state } = this.#context;
    const alloc = state.get("allocations", AllocID);
    if (Step === CSIClaimStep.attached) {
      const hasFinished = !alloc || clientTerminal(alloc);
      return hasFinished && state.get("nodes", NodeID)?.Status === NodeStatus.ready ? "unmount" : undefined;
    }
    // Before `attached`, the node agent has not been told to mount anything.
    if (!alloc || terminalStatus(alloc)) return "release";
    return Step === CSIClaimStep.attaching ? "attach" : undefined;
  }

  async reconcile([key = ""]: readonly string[], run: LoopRun): Promise<void> {
    const claim = this.#context.state.get("csiClaims", key);
    const action = claim && this.#actionFor(claim);
    if (!claim || !action) {
      this.#leftToNode.delete(key);
      return;
    }
    if (action === "unmount" && !this.#leftToNode.has(key)) {
      this.#leftToNode.add(key);
      return run.enqueue(key, NODE_RELEASE_GRACE_MS);
    }
    const call = new AbortController();
    const isCurrent = (): boolean => !run.signal.aborted;
    this.#nodeCalls.set(key, call);
    try {
      await this.#perform(action, claim, call.signal, isCurrent);
      run.enqueue(key);
    } catch (error) {
      if (call.signal.aborted) return;
      const Message = errorMessage(error);
      if (Message !== claim.Message) await this.#update(claim, { Message }).catch(() => undefined);
      throw new Error(`cannot ${action} the CSI volume ${claim.VolumeID}: ${Message}`, { cause: error });
    } finally {
      this.#nodeCalls.delete(key);
    }
  }

  async #perform(action: Action, claim: CSIClaim, signal: AbortSignal, isCurrent: () => boolean): Promise<unknown> {
    const { state, raft, propose } = this.#context;
    const key = csiClaimKey(claim);
    if (action === "release") return await this.#update(claim, claim.Step === CSIClaimStep.reserved ? null : DETACHING);
    if (action === "unmount") {
      const node = state.get("nodes", claim.NodeID);
      if (node) await releaseOnNode(this.#context, node, claim, signal);
      return await propose("csiClaimRelease", { keys: [key] });
    }
    return await this.#volumes.run(storageKey(claim), async () => {
      // A leader that has been replaced must not act on what it remembers.
      await raft.readIndex();
      if (!isCurrent() || state.get("csiClaims", key)?.Step !== claim.Step) return;
      await (action === "attach" ? this.#attach(claim) : this.#detach(claim, signal));
    });
  }

  async #attach(claim: CSIClaim): Promise<unknown> {
    const { PluginID, ExternalID, ExternalNodeID, ReadOnly } = claim;
    const attached = { Step: CSIClaimStep.attached, Message: "" };
    const can = ExternalNodeID === "" ? {} : controllerAbilities(this.#context, PluginID);
    if (!can.SupportsAttachDetach) return await this.#update(claim, { ...attached, ExternalNodeID: "" });
    // A node has one attachment, and a plugin refuses a second call whose `readonly` differs from the first.
    const shared = this.#claimsOnNode(claim).find(({ Step }) => Step === CSIClaimStep.attached);
    if (shared && ReadOnly)
      return await this.#update(claim, { ...attached, PublishContext: shared.PublishContext ?? {} });
    const volume = this.#volumeOf(claim);
    // A writer may join a reader on its node, and can only use an attachment that was made for writing.
    const forWriters = { AccessMode: CSIAccessMode.multiNodeMultiWriter, AttachmentMode: claim.AttachmentMode };
    const isReader = claim.AccessMode === CSIAccessMode.multiNodeReader;
    const modes = isReader && volume && hasCapability(volume, forWriters) ? forWriters : claim;
    let published;
    try {
      published = await callController(this.#context, PluginID, "ControllerPublishVolume", {
        volume_id: ExternalID,
        node_id: ExternalNodeID,
        volume_capability: capabilityMessage(modes, volume?.MountOptions ?? null),
        readonly: ReadOnly && !isMultiWriter(modes) && can.SupportsReadOnlyAttach === true,
        secrets: volume?.Secrets ?? {},
        volume_context: volume?.Context ?? {},
      });
    } catch (error) {
      if (isTransient(error)) throw error;
      return await this.#update(claim, { Step: CSIClaimStep.failed, Message: errorMessage(error) });
    }
    return await this.#update(claim, { ...attached, PublishContext: { ...published.publish_context } });
  }

  async #detach(claim: CSIClaim, signal: AbortSignal): Promise<unknown> {
    const { PluginID, ExternalID: volume_id, ExternalNodeID: node_id } = claim;
    // The claims of one node share an attachment, which the last of them removes.
    const onNode = this.#claimsOnNode(claim);
    if (node_id !== "" && onNode.length === 1 && controllerAbilities(this.#context, PluginID).SupportsAttachDetach) {
      const users = await unrecordedUsers(this.#context, claim, signal);
      if (users.length > 0) return await this.#transferAttachment(claim, users);
      const secrets = this.#volumeOf(claim)?.Secrets ?? {};
      const request = { volume_id, node_id, secrets };
      await callController(this.#context, PluginID, "ControllerUnpublishVolume", request).catch(ignoreNotFound);
    }
    return await this.#update(claim, null);
  }

  /**
   * Gives the attachment to the users that are meant to continue. The others are being stopped by their node, and until
   * then the claim keeps a second writer out.
   */
  async #transferAttachment(claim: CSIClaim, users: readonly string[]): Promise<void> {
    const { state, propose } = this.#context;
    const successors = state
      .byIndex("csiClaims", "byStorage", storageKey(claim))
      .filter((other) => users.includes(other.AllocID) && this.#actionFor(other) === undefined);
    if (successors.length === 0) throw new Error(`allocation ${users.join(", ")} on the node still uses the volume`);
    // Proposed together, so that no other allocation claims the volume between these entries.
    await Promise.all([
      this.#update(claim, null),
      ...successors.map(({ AllocID: allocID, VolumeID: volumeID }) =>
        propose("csiClaimAttach", { allocID, volumeID, externalNodeID: claim.ExternalNodeID }),
      ),
    ]);
  }

  #volumeOf({ Namespace, VolumeID }: CSIClaim): CSIVolume | undefined {
    const stored = this.#context.state.get("csiVolumes", csiVolumeKey(Namespace, VolumeID));
    return stored && decryptVolume(this.#context.keyring, stored);
  }

  /** The claims that share one attachment, including this one. */
  #claimsOnNode(claim: CSIClaim): CSIClaim[] {
    const all = this.#context.state.byIndex("csiClaims", "byStorage", storageKey(claim));
    return all.filter(({ ExternalNodeID }) => ExternalNodeID === claim.ExternalNodeID);
  }

  #update(claim: CSIClaim, change: PayloadOf<"csiClaimUpdate">["change"]): Promise<unknown> {
    return this.#context.propose("csiClaimUpdate", { key: csiClaimKey(claim), from: claim.Step, change });
  }
}

const needsNewAttempt = ({ before, after }: Change<"csiClaims">): boolean =>
  before?.Step !== after?.Step || before?.UnusedSinceRestore !== after?.UnusedSinceRestore;

function* claimKeys(view: ReadView): Generator<string> {
  for (const claim of view.scan("csiClaims")) yield csiClaimKey(claim);
}

const DETACHING = { Step: CSIClaimStep.detaching, Message: "" };
