// What the beginning, each step and the end of an operation write, as functions of the state.
import { withoutOperation } from "@steppe/backup";
import { must, type Random } from "@steppe/shared";
import type { BackupUpdate, ReadView } from "@steppe/state";
import {
  BACKUP_STEPS,
  type BackupOperation,
  type BackupSet,
  type BackupStep,
  type DynamicHostVolume,
  HostVolumeState,
  type VolumeTransfer,
} from "@steppe/structs";

import { errors } from "./errors.js";
import { firstIdOf } from "./volume-sets.js";

const RESULTS_KEPT = 5;
const ERROR_CHARACTERS_MAX = 1000;
const NAME_CHARACTERS_MAX = 128;

export type RunningSet = BackupSet & { readonly Operation: BackupOperation };

/** What a step has found out. */
export type StepResult = Partial<Pick<BackupOperation, "Transfers" | "Errors"> & Pick<BackupSet, "Saved" | "Check">>;

export const isRunning = (row: BackupSet | undefined): row is RunningSet => Boolean(row?.Operation);

/** A volume that no job may mount has another name, because names are unique on a node. */
export const nameInState = (State: string, id: string, name: string): string =>
  `${State}-${id.slice(0, 8)}-${name}`.slice(0, NAME_CHARACTERS_MAX);

export const savingOf = ({ ID, Name }: DynamicHostVolume): VolumeTransfer => ({
  SourceID: ID,
  TargetID: "",
  Name,
  Saved: null,
});

export function newOperation(
  random: Random,
  nowMs: number,
  wanted: Pick<BackupOperation, "Kind" | "Request" | "Transfers">,
): BackupOperation {
  return {
    ...wanted,
    ID: random.uuid().slice(0, 8),
    Step: BACKUP_STEPS[wanted.Kind][0],
    StartMs: Math.round(nowMs),
    Errors: [],
  };
}

/** @throws `volumeGone` */
export function volumeOf(view: ReadView, transfer: VolumeTransfer, side: "SourceID" | "TargetID"): DynamicHostVolume {
  const volume = view.get("hostVolumes", transfer[side]);
  if (!volume || volume.State === HostVolumeState.deleting) throw errors.volumeGone({ name: transfer.Name });
  return volume;
}

export const sourcesOf = (view: ReadView, { Transfers }: BackupOperation): DynamicHostVolume[] =>
  Transfers.flatMap((transfer) => (transfer.SourceID === "" ? [] : volumeOf(view, transfer, "SourceID")));

/** The current step has succeeded. @throws `volumeGone` */
export function afterStep(view: ReadView, row: RunningSet, result: StepResult, nowMs: number): BackupUpdate {
  const { Saved = row.Saved, Check = row.Check, ...found } = result;
  const done: RunningSet = { ...row, Saved, Check, Operation: { ...row.Operation, ...found } };
  const steps: readonly BackupStep[] = BACKUP_STEPS[row.Operation.Kind];
  const Step = steps[steps.indexOf(row.Operation.Step) + 1];
  if (Step === undefined) return afterEnd(view, done, done.Operation.Errors.join("; "), nowMs);
  const next = { ...done, Operation: { ...done.Operation, Step } };
  if (Step === "activate") return switched(view, next);
  const locked = Step === "stop" ? sourcesOf(view, next.Operation) : [];
  return { sets: [next], volumes: locked.map((volume) => ({ ...volume, State: HostVolumeState.locked })) };
}

/** The new volumes take the old ones' names and settings. */
function switched(view: ReadView, row: RunningSet): BackupUpdate {
  const { retired, activating } = HostVolumeState;
  const volumes: DynamicHostVolume[] = [];
  let { Saved } = row;
  for (const transfer of row.Operation.Transfers) {
    const source = transfer.SourceID === "" ? undefined : volumeOf(view, transfer, "SourceID");
    const target = { ...volumeOf(view, transfer, "TargetID"), Name: transfer.Name, State: activating };
    if (source) {
      volumes.push({ ...source, Name: nameInState(retired, source.ID, source.Name), State: retired });
      target.FormerIDs = [...(source.FormerIDs ?? []), source.ID];
      target.FormerNodeIDs = [...new Set([...(source.FormerNodeIDs ?? []), source.NodeID])];
      target.RequestedCapabilities = source.RequestedCapabilities;
      if (source.BackupMethod) target.BackupMethod = source.BackupMethod;
      if (source.BackupMaxPauseMs) target.BackupMaxPauseMs = source.BackupMaxPauseMs;
    } else if (transfer.Saved && !row.Operation.Request?.As) {
      // It replaces a deleted volume. A node can write to the repository, so the backup must not name a living one.
      const { FirstID, ID, NodeIDs } = transfer.Saved;
      target.FormerIDs = [...new Set([FirstID, ID])].filter(
        (id) => id && (view.get("hostVolumes", id)?.State ?? retired) === retired,
      );
      target.FormerNodeIDs = NodeIDs;
    }
    volumes.push(target);
    // The next backup is compared with the one that was restored.
    const FirstID = firstIdOf(target);
    if (row.Operation.Kind === "restore" && transfer.Saved && !row.Operation.Request?.As)
      Saved = [...Saved.filter((each) => each.FirstID !== FirstID), { ...transfer.Saved, FirstID, ShrunkFromBytes: 0 }];
  }
  return { sets: [{ ...row, Saved }], volumes };
}

/** Ends the operation, with an error or "". Before its switch, that unlocks the old volumes and discards the new. */
export function afterEnd(view: ReadView, row: RunningSet, error: string, nowMs: number): BackupUpdate {
  const { ID, Kind, Transfers } = row.Operation;
  const result = { ID, Kind, EndMs: Math.round(nowMs), Error: error.slice(0, ERROR_CHARACTERS_MAX) };
  const Count = (row.Failures.find((each) => each.Kind === Kind)?.Count ?? 0) + 1;
  const others = row.Failures.filter((each) => each.Kind !== Kind);
  const Failures = error === "" ? others : [...others, { ...result, Count }];
  const volumes = Transfers.flatMap(({ SourceID, TargetID }) => (TargetID === "" ? [] : [SourceID, TargetID]))
    .flatMap((id) => view.get("hostVolumes", id) ?? [])
    .filter((volume) => withoutOperation(volume) !== volume)
    .map(withoutOperation);
  const Results = [result, ...row.Results].slice(0, RESULTS_KEPT);
  return { sets: [{ ...row, Operation: null, Results, Failures }], volumes };
}

/** Ends the operation without a failure, so it is no problem, and the schedule does not wait. */
export function afterCancel(view: ReadView, row: RunningSet, reason: string, nowMs: number): BackupUpdate {
  const { sets, volumes } = afterEnd(view, row, reason, nowMs);
  return { sets: [{ ...must(sets[0], "an end writes its row"), Failures: row.Failures }], volumes };
}
