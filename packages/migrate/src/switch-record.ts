// A switch records each step before it takes it, in a variable of the new cluster that is also the job's lock.
// The record outlives the switch, because it tells a later command which side has changed the job since.
import { hostname } from "node:os";

import type { VariableMetadata } from "@steppe/structs";

import { type ClusterApi, keyOf, mapConcurrently, type NamespacedId, type Side } from "./clusters.js";
import { errors } from "./errors.js";
import { waitFor } from "./job-runs.js";
import { hashRevision } from "./originals.js";
import { deleteVariable, readVariable, VariableLock } from "./variable-lock.js";

/** A variable's path cannot hold every job ID, so it ends with a hash. */
const PREFIX = "steppe/migrate/jobs/";
/** The shortest that variables allow. */
const LOCK_TTL_MS = 10_000;
/** Long enough for the lock of a command that was killed to expire, although each new leader starts its time again. */
const LOCK_WAIT_MS = 90_000;

/** `starting` is about the side that the job goes to. `draining` and `stopping` are about the side that it leaves. */
type Step = "starting" | "draining" | "stopping" | "undoing" | "done";

/** What is known about the job's versions. A version is identified by `fingerprintOf`. */
export interface Comparison {
  /** The latest version of each side that is accounted for. Empty if the side had no such job. */
  readonly Seen: Readonly<Record<Side, string>>;
  /** The side whose version the other has not got. Null if both versions of `Seen` are equivalent. */
  readonly Ahead: Side | null;
  /** The side on which a finished switch has left the job stopped. Starting it there is a change, in any version. */
  readonly Idle: Side | null;
  /** The version that this switch has accepted, so that it needs no approval again. */
  readonly Chosen: string;
  /** The side on which this switch has started a version that is not known to be healthy yet. */
  readonly Started: Side | null;
  /** Whether the job has had a version in Steppe that did not come from Nomad. */
  readonly HasOwnVersions: boolean;
}

export interface SwitchRecord extends NamespacedId, Comparison {
  readonly To: Side;
  readonly Step: Step;
  /** The version numbers of both sides, for people. */
  readonly Versions: Readonly<Record<Side, number | null>>;
  readonly StopsFirst: boolean;
  /** Whether the job has run on the side that it leaves during this switch, and whether this switch has stopped it. */
  readonly HasRun: boolean;
  readonly HasStopped: boolean;
  /** The version that ran on the side that the job goes to, before this switch updated it there. */
  readonly Replaced: string;
  /** The sides whose catalog may lack instances that still run. */
  readonly Delisted: readonly Side[];
  /** The machine on which the command ran. */
  readonly Host: string;
}

export interface ListedSwitch extends SwitchRecord {
  /** Whether a command holds the lock. */
  readonly isLocked: boolean;
}

export const isUnfinished = <T extends SwitchRecord>(
  record: T | undefined,
): record is T & { Step: Exclude<Step, "done"> } => record !== undefined && record.Step !== "done";

const pathOf = (name: NamespacedId): string => PREFIX + hashRevision([name.Namespace, name.ID]);

async function readSwitch(here: ClusterApi, path: string): Promise<ListedSwitch | undefined> {
  const variable = await readVariable(here, path);
  const text = variable?.Items?.["switch"];
  if (!text) return undefined;
  try {
    const record = JSON.parse(text) as SwitchRecord;
    if (pathOf(record) === path) return { ...record, isLocked: Boolean(variable.Lock) };
  } catch {
    // It is reported below.
  }
  throw errors.invalid({
    reason: `the variable ${path} is not the record of a switch: remove it with \`steppe var purge\``,
  });
}

const listVariables = (here: ClusterApi): Promise<VariableMetadata[]> =>
  here.list(`/v1/vars?namespace=default&prefix=${PREFIX}`);

/** The records of all switches, by `keyOf` their jobs. */
export async function listSwitches(here: ClusterApi): Promise<Map<string, ListedSwitch>> {
  const records = await mapConcurrently(await listVariables(here), ({ Path }) => readSwitch(here, Path));
  return new Map(records.flatMap((record) => (record ? [[keyOf(record), record]] : [])));
}

export const isAnySwitchRunning = async (here: ClusterApi): Promise<boolean> =>
  (await listVariables(here)).some(({ Lock }) => Lock);

export async function deleteSwitches(here: ClusterApi): Promise<void> {
  await mapConcurrently(await listVariables(here), ({ Path }) => deleteVariable(here, Path));
}

/** A job's record while this command holds its lock. */
export class LockedRecord {
  readonly #lock: VariableLock;
  /** Undefined if the job has none. */
  value: SwitchRecord | undefined;

  private constructor(lock: VariableLock) {
    this.#lock = lock;
  }

  /** Waits a while for another holder. @throws if that keeps the lock */
  static async acquire(here: ClusterApi, name: NamespacedId, say: (text: string) => void): Promise<LockedRecord> {
    const path = pathOf(name);
    let record: LockedRecord | undefined;
    let hasSaid = false;
    await waitFor(LOCK_WAIT_MS, async () => {
      const lock = await VariableLock.acquire(here, path, { ttlMs: LOCK_TTL_MS });
      if (lock) return void (record = new LockedRecord(lock));
      const other = await readSwitch(here, path);
      const holder = isUnfinished(other)
        ? `a command on ${other.Host} is switching it to ${other.To}`
        : "another command is switching it";
      if (!hasSaid) say(`${holder}: waiting for its lock`);
      hasSaid = true;
      return `${holder}: run this command again when that one has ended`;
    });
    const locked = record as LockedRecord;
    locked.value = await readSwitch(here, path).catch(async (error: unknown) => {
      await locked.#lock.release({ deletesVariable: false });
      throw error;
    });
    return locked;
  }

  get lost(): AbortSignal {
    return this.#lock.lost;
  }

  /** Stores the record, or forgets it. @throws if the lock is lost, so that the step that it announces is not taken */
  async save(here: ClusterApi, record: Omit<SwitchRecord, "Host"> | undefined): Promise<void> {
    const value = record && { ...record, Host: hostname() };
    await this.#lock.write({ switch: value ? JSON.stringify(value) : "" }, here);
    this.value = value;
  }

  release(): Promise<void> {
    return this.#lock.release({ deletesVariable: this.value === undefined });
  }
}
