// The steps that fill new volumes, and take the old ones from their users.
import { instanceAt, type ServerContext } from "@steppe/server-context";
import type { ReadView } from "@steppe/state";
import {
  type Allocation,
  AllocClientStatus,
  type BackupOperation,
  clientTerminal,
  type DynamicHostVolume,
  EvalTrigger,
  findGroup,
  groupVolumeUses,
  stopTimeMs,
  HostVolumeState,
  isUnresponsiveNode,
  NodeEligibility,
  nodeVolume,
  serverTerminal,
} from "@steppe/structs";

import { moveAllocations, withoutDelay } from "../allocations/move-allocations.js";
import { errors } from "./errors.js";
import { checkMachinesAreOff } from "./old-machine.js";
import { sourcesOf, type StepResult, volumeOf } from "./operation.js";
import { saveVolumes } from "./saving-steps.js";
import { runTask, type StepRun, waitUntilClear } from "./step-run.js";
import { allocationsOfVolume, groupsOfVolume, nodeNameOf } from "./volume-sets.js";

const WAIT_MS = 120_000;

export function isNodeSilent(view: ReadView, id: string): boolean {
  const node = view.get("nodes", id);
  return !node || isUnresponsiveNode(node);
}

/** Whether the team has declared the old node off, and it is silent. */
const countsAsOff = ({ context, row }: StepRun, nodeID: string): boolean =>
  row.Operation.Request?.OldNodeIsOff === true && isNodeSilent(context.state, nodeID);

/** The allocations that may have the old volumes. Those on a node that is off count until the scheduler stops them. */
export function usersOf(run: StepRun): Allocation[] {
  const { state } = run.context;
  const all = new Set(sourcesOf(state, run.row.Operation).flatMap((volume) => allocationsOfVolume(state, volume)));
  return [...all].filter(
    (alloc) => !clientTerminal(alloc) && !(countsAsOff(run, alloc.NodeID) && serverTerminal(alloc)),
  );
}

/** A move needs every volume. The first copy is `live`, and only saves time: the second one corrects it. */
export async function saveForMove(run: StepRun, method: "live" | "stopped"): Promise<StepResult> {
  const { Transfers, Errors } = await saveVolumes(run, method);
  if (Errors.length > 0) throw new Error(Errors.join("; "));
  const unsaved = Transfers.find(({ Saved }) => !Saved);
  if (unsaved) throw errors.volumeGone({ name: unsaved.Name });
  return { Transfers };
}

export async function fillVolumes(run: StepRun): Promise<StepResult> {
  const { Transfers, Kind } = run.row.Operation;
  for (const [nodeID, Volumes] of Map.groupBy(
    Transfers,
    (each) => volumeOf(run.context.state, each, "TargetID").NodeID,
  )) {
    const { Errors } = await runTask(run, nodeID, { Kind: "fill", Volumes, ReadsBack: Kind === "verify" });
    if (Errors.length > 0) throw new Error(Errors.join("; "));
  }
  return {};
}

/** Has the scheduler stop the allocations, as `alloc stop` does. Their replacements wait for a volume. */
export async function stopAllocations(context: ServerContext, allocs: readonly Allocation[]): Promise<void> {
  const isMarked = (alloc: Allocation): boolean =>
    alloc.DesiredTransition?.Migrate === true && Object.keys(withoutDelay(alloc)).length === 0;
  const unmarked = allocs.filter((alloc) => !serverTerminal(alloc) && !isMarked(alloc));
  if (unmarked.length > 0) await moveAllocations(context, unmarked, EvalTrigger.allocStop, withoutDelay);
}

/** The node may have become silent only after the request was checked, or its machine may have been switched on. */
async function checkOldMachines({ context, row: { Operation } }: StepRun): Promise<void> {
  if (Operation.Request?.OldNodeIsOff && !Operation.Request.Force)
    await checkMachinesAreOff(context, sourcesOf(context.state, Operation));
}

/**
 * A node is still ready for some seconds after its agent has stopped. A stop that it cannot carry out would only take
 * its database out of the catalog. Returns the obstacle, if there is one.
 */
async function findAbsentAgent(run: StepRun): Promise<Error | undefined> {
  const { context } = run;
  const running = usersOf(run).filter((alloc) => !serverTerminal(alloc));
  // These are chosen before the probe, so a node that becomes silent meanwhile does not count as off.
  const ids = [...new Set(running.map(({ NodeID }) => NodeID))].filter((id) => !countsAsOff(run, id));
  await checkOldMachines(run);
  for (const node of ids.flatMap((id) => context.state.get("nodes", id) ?? []))
    if ((await instanceAt(context, node)) === undefined) return errors.nodeSilent({ node: node.Name });
  return undefined;
}

export async function stopUsers(run: StepRun): Promise<StepResult> {
  await waitUntilClear(run, WAIT_MS, () => findAbsentAgent(run));
  const longestMs = usersOf(run).reduce(
    (longest, { Job, TaskGroup }) => Math.max(longest, stopTimeMs(findGroup(Job, TaskGroup))),
    0,
  );
  // A drain may have marked one long ago, which now needs another evaluation.
  const unknown = usersOf(run).filter(({ ClientStatus }) => ClientStatus === AllocClientStatus.unknown);
  if (unknown.length > 0) await moveAllocations(run.context, unknown, EvalTrigger.allocStop, withoutDelay);
  await waitUntilClear(run, WAIT_MS + longestMs, async () => {
    const users = usersOf(run);
    await stopAllocations(run.context, users);
    const [name] = users.map(({ Name }) => Name);
    if (name !== undefined) run.report(`Stopping ${name}`);
    return name === undefined ? undefined : errors.notStopped({ name });
  });
  return {};
}

/** The last look before the switch, which is the entry that ends this step. */
export async function checkSwitch(run: StepRun): Promise<StepResult> {
  await checkOldMachines(run);
  const { state } = run.context;
  const { Operation } = run.row;
  const [user] = usersOf(run);
  if (user) throw errors.notStopped({ name: user.Name });
  if (!Operation.Request?.Force) checkNewNode(state, Operation);
  // The allocations of a silent node count as lost, and may still run. In a move, the node has confirmed their end.
  const unconfirmed = Operation.Kind === "move" || Operation.Request?.OldNodeIsOff ? [] : sourcesOf(state, Operation);
  const needed = [...unconfirmed, ...Operation.Transfers.map((each) => volumeOf(state, each, "TargetID"))];
  const silent = needed.find(({ NodeID }) => isNodeSilent(state, NodeID));
  if (silent) throw errors.nodeSilent({ node: nodeNameOf(state, silent.NodeID) });
  return {};
}

/** The job could not start there if a drain has begun meanwhile, or a release has added a volume on the old node. */
function checkNewNode(view: ReadView, { Transfers }: BackupOperation): void {
  for (const transfer of Transfers.filter(({ SourceID }) => SourceID !== "")) {
    const [source, target] = [volumeOf(view, transfer, "SourceID"), volumeOf(view, transfer, "TargetID")];
    if (source.NodeID === target.NodeID) continue;
    if (view.get("nodes", target.NodeID)?.SchedulingEligibility === NodeEligibility.ineligible)
      throw errors.nodeIneligible({ node: nodeNameOf(view, target.NodeID) });
    const isLeft = ({ ID, Name }: DynamicHostVolume): boolean =>
      Transfers.every(({ SourceID }) => SourceID !== ID) && !view.get("nodes", target.NodeID)?.HostVolumes?.[Name];
    const left = view.byIndex("hostVolumes", "byNode", source.NodeID).filter(isLeft);
    for (const { job, group, index } of groupsOfVolume(view, source))
      for (const { name } of job.Stop ? [] : groupVolumeUses(group, index))
        if (left.some(({ Name }) => Name === name)) throw errors.volumeAdded({ job: job.ID, name });
  }
}

/** `VolumeHandovers` does the work, also after this wait has failed. */
export async function awaitActivation(run: StepRun): Promise<StepResult> {
  const { state } = run.context;
  run.report("Switching to the new volumes");
  await waitUntilClear(run, WAIT_MS, () => {
    const targets = run.row.Operation.Transfers.map((each) => volumeOf(state, each, "TargetID"));
    const waiting = targets.find(({ ID, Name, NodeID, State }) => {
      const node = state.get("nodes", NodeID);
      return State !== HostVolumeState.ready || !node || nodeVolume(node, Name)?.ID !== ID;
    });
    return waiting && errors.notActivated({ node: nodeNameOf(state, waiting.NodeID), name: waiting.Name });
  });
  return {};
}
