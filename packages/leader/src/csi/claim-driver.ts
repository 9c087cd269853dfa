import type { ServerContext } from "@steppe/server-context";
import { Backoff, errorMessage, inBackground, KeyedMutex, pause } from "@steppe/shared";
import {
  type Change,
  csiClaimKey,
  jobKey,
  type PayloadOf,
  pluginIDsOf,
  pluginStateOn,
  storageKey,
} from "@steppe/state";
import {
  capabilityMessage,
  clientTerminal,
  type CSIClaim,
  CSIClaimStep,
  csiUses,
  isMultiWriter,
  NodeStatus,
  terminalStatus,
} from "@steppe/structs";

import type { LeaderContext, LeaderLoop } from "../leader-context.js";
import {
  callController,
  controllerAbilities,
  ignoreNotFound,
  isTransient,
  type PluginCallContext,
  releaseOnNode,
} from "./plugin-calls.js";

type Context = LeaderContext & PluginCallContext & { readonly raft: Pick<ServerContext["raft"], "readIndex"> };

/** How long a node agent has to release a finished allocation's volume by itself, before the leader asks it to. */
const NODE_RELEASE_GRACE_MS = 10_000;
const RETRY = { minMs: 1000, maxMs: 30_000 };

type Action = "release" | "unmount" | "attach" | "detach";

/** The work on one claim. Aborting `wake` ends a wait, so that the claim is looked at again. */
interface Task {
  wake: AbortController;
}

/**
 * Takes each claim on a CSI volume to its next step, and retries until the plugin succeeds. Everything that it needs is
 * in the claim and the volume, and every call is idempotent, so a new leader repeats the step that it finds.
 *
 * It never gives up a claim on a node that is down, because the task there may still be writing.
 */
export class CSIClaimDriver implements LeaderLoop {
  readonly #context: Context;
  /** By the claim's key. */
  readonly #tasks = new Map<string, Task>();
  /** The controller steps of one volume run one after another, as the CSI specification asks. */
  readonly #volumes = new KeyedMutex();

  constructor(context: Context) {
    this.#context = context;
  }

  start(): void {
    for (const claim of this.#context.state.scan("csiClaims")) this.#examine(claim);
  }

  stop(): void {
    for (const { wake } of this.#tasks.values()) wake.abort();
    this.#tasks.clear();
  }

  observe(changes: readonly Change[]): void {
    const { state } = this.#context;
    if (state.count("csiClaims") + this.#tasks.size === 0) return;
    for (const change of changes) {
      if (change.table === "csiClaims") {
        if (!change.after) this.#tasks.get(change.key)?.wake.abort();
        else if (change.before?.Step !== change.after.Step) this.#examine(change.after);
      } else if (change.table === "allocations") this.#allocationChanged(change);
      else if (change.table === "nodes") this.#nodeChanged(change);
    }
  }

  #allocationChanged({ before, after }: Change<"allocations">): void {
    if (!before || (after?.ClientStatus === before.ClientStatus && after.DesiredStatus === before.DesiredStatus))
      return;
    for (const { name: VolumeID } of csiUses(before)) {
      const key = csiClaimKey({ Namespace: before.Namespace, VolumeID, AllocID: before.ID });
      const claim = this.#context.state.get("csiClaims", key);
      if (claim) this.#examine(claim);
    }
  }

  /** A node or a plugin that is back need not wait for the end of a back-off. */
  #nodeChanged({ key, before, after }: Change<"nodes">): void {
    if (after?.Status !== NodeStatus.ready) return;
    const { state } = this.#context;
    const changed = pluginIDsOf(after).filter((id) => pluginStateOn(before, id) !== pluginStateOn(after, id));
    if (changed.length > 0 || before?.Status !== after.Status)
      for (const claim of state.byIndex("csiClaims", "byNode", key)) this.#examine(claim);
    if (!changed.some((id) => Object.hasOwn(after.CSIControllerPlugins, id))) return;
    for (const [claimKey, { wake }] of this.#tasks)
      if (changed.includes(state.get("csiClaims", claimKey)?.PluginID ?? "")) wake.abort();
  }

  #examine(claim: CSIClaim): void {
    const key = csiClaimKey(claim);
    const running = this.#tasks.get(key);
    if (running) return running.wake.abort();
    if (this.#actionFor(claim) === undefined) return;
    const task = { wake: new AbortController() };
    this.#tasks.set(key, task);
    // Not at once: the caller is inside the application of a log entry.
    inBackground(Promise.resolve().then(() => this.#run(key, task)));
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

  async #run(key: string, task: Task): Promise<void> {
    const { state, clock, random, logger } = this.#context;
    const backoff = new Backoff({ ...RETRY, random });
    const isCurrent = (): boolean => this.#tasks.get(key) === task;
    let hasWaitedForNode = false;
    while (isCurrent()) {
      const claim = state.get("csiClaims", key);
      const action = claim && this.#actionFor(claim);
      if (!claim || !action) return void this.#tasks.delete(key);
      const { signal } = (task.wake = new AbortController());
      if (action === "unmount" && !hasWaitedForNode) {
        hasWaitedForNode = true;
        await pause(clock, NODE_RELEASE_GRACE_MS, signal);
        continue;
      }
      try {
        await this.#perform(action, claim, signal, isCurrent);
        backoff.reset();
      } catch (error) {
        if (signal.aborted) continue;
        const Message = errorMessage(error);
        if (backoff.isNewReason(Message))
          logger.warn(`cannot ${action} a CSI volume, will retry`, { volume: claim.VolumeID, error: Message });
        if (Message !== claim.Message) await this.#update(claim, { Message }).catch(() => undefined);
        await pause(clock, backoff.nextMs(), signal);
      }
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
      await (action === "attach" ? this.#attach(claim) : this.#detach(claim));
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
    const volume = this.#context.state.get("csiVolumes", jobKey(claim.Namespace, claim.VolumeID));
    let published;
    try {
      published = await callController(this.#context, PluginID, "ControllerPublishVolume", {
        volume_id: ExternalID,
        node_id: ExternalNodeID,
        volume_capability: capabilityMessage(claim, volume?.MountOptions ?? null),
        readonly: ReadOnly && !isMultiWriter(claim) && can.SupportsReadOnlyAttach === true,
        secrets: volume?.Secrets ?? {},
        volume_context: volume?.Context ?? {},
      });
    } catch (error) {
      if (isTransient(error)) throw error;
      return await this.#update(claim, { Step: CSIClaimStep.failed, Message: errorMessage(error) });
    }
    return await this.#update(claim, { ...attached, PublishContext: { ...published.publish_context } });
  }

  async #detach(claim: CSIClaim): Promise<unknown> {
    const { state } = this.#context;
    const { PluginID, ExternalID: volume_id, ExternalNodeID: node_id } = claim;
    // The claims of one node share an attachment, which the last of them removes.
    const onNode = this.#claimsOnNode(claim);
    if (node_id !== "" && onNode.length === 1 && controllerAbilities(this.#context, PluginID).SupportsAttachDetach) {
      const secrets = state.get("csiVolumes", jobKey(claim.Namespace, claim.VolumeID))?.Secrets ?? {};
      const request = { volume_id, node_id, secrets };
      await callController(this.#context, PluginID, "ControllerUnpublishVolume", request).catch(ignoreNotFound);
    }
    return await this.#update(claim, null);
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

const DETACHING = { Step: CSIClaimStep.detaching, Message: "" };
