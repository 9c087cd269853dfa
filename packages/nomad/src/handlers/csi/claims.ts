import { decryptVolume } from "@steppe/access";
import { jobEvaluation, releaseOnNode, volumeUseOf } from "@steppe/leader";
import { restoredAt } from "@steppe/peers";
import type { ServerContext } from "@steppe/server-context";
import { BACKGROUND, errorMessage, nowNs } from "@steppe/shared";
import {
  blockingClaim,
  csiClaimKey,
  csiVolumeKey,
  describeHolder,
  isActiveClaim,
  jobKeyOf,
  needsAttachment,
  newCSIClaim,
  tableWatch,
} from "@steppe/state";
import {
  capabilityMessage,
  clientTerminal,
  type CSIClaim,
  CSIClaimRequestSchema,
  type CSIClaimResponse,
  CSIClaimStep,
  csiUses,
  decode,
  EvalTrigger,
  isUnreachableNode,
  type Node,
  nodePluginOf,
  terminalStatus,
} from "@steppe/structs";

import { authenticatedNode } from "../authorization.js";
import type { Handlers } from "../nomad-context.js";
import { writeResult } from "../response-meta.js";
import { csiErrors } from "./errors.js";
import { parameter } from "./plugins.js";
import { claimsOf } from "./views.js";
import { existingVolume, rangeOf } from "./volumes.js";

/** How long a node agent's request waits for its claim to proceed. */
const CLAIM_WAIT_MS = 5000;
const DETACH_WAIT_MS = 30_000;

/** The claims of allocations on CSI volumes. These handlers record steps, and `CSIClaimDriver` carries them out. */
export const csiClaimHandlers = {
  claimCSIVolume: async (context, request) => {
    const { ID: nodeID } = authenticatedNode(context.state, request);
    const { AllocID, VolumeID } = decode(CSIClaimRequestSchema, request.body ?? {});
    const untilMs = context.clock.monotonicMs() + CLAIM_WAIT_MS;
    for (;;) {
      // A leader that has been replaced must not tell a node to mount a volume.
      await context.raft.readIndex();
      const seenIndex = context.state.tableIndex("csiClaims");
      const data = await advanceClaim(context, nodeID, AllocID, VolumeID);
      if (data.Status !== "waiting" || !(await claimsChange(context, seenIndex, untilMs))) return { data };
    }
  },

  releaseCSIVolume: async (context, request) => {
    // The node agent forgets the volume after this response, so it must not come from an outdated state.
    await context.raft.readIndex();
    const { state } = context;
    const node = authenticatedNode(state, request);
    const { AllocID, VolumeID, Mounted, IsOrphan, IsUnused } = decode(CSIClaimRequestSchema, request.body ?? {});
    // A late copy of a request with `IsOrphan` could arrive when the allocation writes to the volume again.
    const alloc = IsOrphan ? state.get("allocations", AllocID) : undefined;
    if (alloc && !terminalStatus(alloc)) return writeResult(state.index, {});
    const claims = state
      .byIndex("csiClaims", "byNode", node.ID)
      .filter((claim) => claim.AllocID === AllocID && claim.VolumeID === VolumeID);
    const mayBeUnrecorded = Mounted && restoredAt(state) > 0 && !claims.some(isActiveClaim);
    const unrecorded = mayBeUnrecorded ? claimToDetach(context, node, { ...Mounted, AllocID, VolumeID }) : undefined;
    if (claims.length === 0 && !unrecorded) return writeResult(state.index, {});
    if (IsUnused) await recordUnused(context, claims);
    if (IsUnused && unrecorded) unrecorded.UnusedSinceRestore = restoredAt(state);
    const payload = { keys: claims.map(csiClaimKey), ...(unrecorded && { unrecorded }) };
    return writeResult((await context.propose("csiClaimRelease", payload)).index, {});
  },

  detachCSIVolume: async (context, request) => {
    const { state, clock } = context;
    const volume = existingVolume(state, request.namespace, request.params.id);
    // Nomad's client library sends `node`, and its documentation has `node_id` too.
    const nodeID = request.query.get("node_id") || parameter(request, "node");
    const node = state.get("nodes", nodeID);
    const claims = claimsOf(state, volume).filter((claim) => claim.NodeID === nodeID && isActiveClaim(claim));
    if (!node && claims.length === 0) throw csiErrors.unknownNode({ node: nodeID, id: volume.ID });
    const [isUp, force] = [node !== undefined && !isUnreachableNode(node), request.query.bool("force") === true];
    if (node && isUp) for (const claim of claims) await unmount(context, node, claim, force);
    if (!isUp || force) await recordUnused(context, claims);
    const keys = claims.map(csiClaimKey);
    if (keys.length > 0) await context.propose("csiClaimRelease", { keys, abandon: abandonment(context, claims) });
    const untilMs = clock.monotonicMs() + DETACH_WAIT_MS;
    for (;;) {
      const left = keys.flatMap((key) => state.get("csiClaims", key) ?? []);
      if (left.length === 0) return { index: state.index };
      const failure = left.find(({ Message }) => Message !== "")?.Message;
      if (failure === undefined && (await claimsChange(context, state.tableIndex("csiClaims"), untilMs))) continue;
      const reason = failure ?? "the controller has not responded";
      throw csiErrors.detachPending({ id: volume.ID, node: node?.Name ?? nodeID, reason });
    }
  },
} satisfies Partial<Handlers>;

/** Spares the leader its call to the node after a restore or a recovery, so that the node need not stay up. */
async function recordUnused({ state, propose }: ServerContext, claims: readonly CSIClaim[]): Promise<void> {
  const change = { UnusedSinceRestore: restoredAt(state), Message: "" };
  if (change.UnusedSinceRestore === 0) return;
  for (const claim of claims.filter(isActiveClaim))
    await propose("csiClaimUpdate", { key: csiClaimKey(claim), from: claim.Step, change });
}

/** A claim through which the leader detaches a volume from the node. Undefined if its plugin attaches nothing. */
function claimToDetach(
  { state }: ServerContext,
  node: Node,
  use: Pick<CSIClaim, "Namespace" | "VolumeID" | "PluginID" | "ExternalID" | "AllocID">,
): CSIClaim | undefined {
  const plugin = nodePluginOf(node, use.PluginID);
  if (!plugin?.NodeInfo || !needsAttachment(state, use)) return undefined;
  const { Name: AllocName = use.AllocID, JobID = "" } = state.get("allocations", use.AllocID) ?? {};
  // Without an access mode, no other claim shares the volume until it is detached.
  const modes = { AccessMode: "", AttachmentMode: "", ReadOnly: false };
  const progress = { Step: CSIClaimStep.detaching, Message: "", CreateIndex: 0, ModifyIndex: 0 };
  return { ...use, AllocName, JobID, NodeID: node.ID, ExternalNodeID: plugin.NodeInfo.ID, ...modes, ...progress };
}

/** Resolves with true when a claim has changed since that index, and with false when the time is over. */
function claimsChange({ state, clock }: ServerContext, seenIndex: number, untilMs: number): Promise<boolean> {
  const leftMs = untilMs - clock.monotonicMs();
  if (leftMs <= 0 || state.tableIndex("csiClaims") > seenIndex) return Promise.resolve(leftMs > 0);
  return new Promise((resolve) => {
    const finish = (changed: boolean): void => {
      timer.clear();
      cancel();
      resolve(changed);
    };
    const timer = clock.after(leftMs, () => finish(false), BACKGROUND);
    const cancel = state.watch([tableWatch("csiClaims")], () => finish(true));
  });
}

const waiting = (Message: string): CSIClaimResponse => ({ Status: "waiting", Message });
const failed = (Message: string): CSIClaimResponse => ({ Status: "failed", Message });

/** Starts to attach the volume if that is possible now, and says what the node agent is to do. */
async function advanceClaim(
  { state, propose, keyring }: ServerContext,
  nodeID: string,
  allocID: string,
  volumeID: string,
): Promise<CSIClaimResponse> {
  const alloc = state.get("allocations", allocID);
  const request = alloc?.NodeID === nodeID ? csiUses(alloc).find(({ name }) => name === volumeID)?.request : undefined;
  if (!alloc || !request) return failed(`the node has no allocation ${allocID} with CSI volume ${volumeID}`);
  const volume = state.get("csiVolumes", csiVolumeKey(alloc.Namespace, volumeID));
  if (!volume || volume.Deleting) return failed(`CSI volume ${volumeID} has been deleted or deregistered`);
  const wanted = newCSIClaim(alloc, volume, request);
  const claim = state.get("csiClaims", csiClaimKey(wanted));
  if (claim?.Step === CSIClaimStep.attached && !clientTerminal(alloc)) {
    const { MountOptions, Secrets } = decryptVolume(keyring, volume);
    const Capability = capabilityMessage(claim, MountOptions, request.MountOptions);
    const texts = { PublishContext: claim.PublishContext ?? {}, Context: volume.Context ?? {} };
    const Mount = { ...volumeUseOf(claim), Capability, ...texts, Secrets: Secrets ?? {} };
    const expands = volume.NodeExpansionPending && !claim.ReadOnly;
    return { Status: "ready", Mount: expands ? { ...Mount, Expansion: rangeOf(volume) } : Mount };
  }
  if (claim?.Step === CSIClaimStep.failed) return failed(claim.Message);
  if (terminalStatus(alloc)) return failed("the allocation has been stopped");
  if (claim && isActiveClaim(claim)) return waiting(claim.Message || `CSI volume ${volumeID} is ${claim.Step}`);
  const holder = blockingClaim(state, wanted);
  if (holder) return waiting(`CSI volume ${volumeID} is in use by ${describeHolder(state, holder, alloc.Namespace)}`);
  const node = state.get("nodes", nodeID);
  const plugin = node && nodePluginOf(node, volume.PluginID);
  if (!plugin?.Healthy || !plugin.NodeInfo) return waiting(`CSI plugin ${volume.PluginID} is not healthy on this node`);
  const externalNodeID = needsAttachment(state, volume) ? plugin.NodeInfo.ID : "";
  await propose("csiClaimAttach", { allocID, volumeID, externalNodeID });
  return waiting(`CSI volume ${volumeID} is ${CSIClaimStep.attaching}`);
}

/** On a node that is up, the operator's word is not needed: its agent says whether the volume is unmounted. */
async function unmount(context: ServerContext, node: Node, claim: CSIClaim, force: boolean): Promise<void> {
  const alloc = context.state.get("allocations", claim.AllocID);
  if (alloc && !clientTerminal(alloc))
    throw csiErrors.detachRunning({ alloc: alloc.ID, id: claim.VolumeID, node: node.Name });
  if (claim.Step !== CSIClaimStep.attached || force) return;
  try {
    await releaseOnNode(context, node, claim);
  } catch (error) {
    throw csiErrors.detachUnmount({ reason: errorMessage(error) });
  }
}

/** The evaluations that replace the allocations which a detachment marks as lost. */
function abandonment(context: ServerContext, claims: readonly CSIClaim[]) {
  const keys = new Set(claims.map(jobKeyOf));
  const jobs = [...keys].flatMap((key) => context.state.get("jobs", key) ?? []);
  const evaluations = jobs.map((job) => jobEvaluation(context, job, EvalTrigger.allocStop));
  return { evaluations, nowNs: nowNs(context.clock) };
}
