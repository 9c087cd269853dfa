// The repository, and the volumes' files on the nodes. A volume's content is the list of the writes that it has got.
import { Readable } from "node:stream";

import { type WorkRun, WorkSlots } from "@steppe/client";
import type { BackupStorage } from "@steppe/server-context";
import { must } from "@steppe/shared";
import {
  BACKUP_NODE_PATHS,
  type BackupWork,
  type BackupWorkResult,
  decode,
  SavedVolumeSchema,
  type VolumeHandover,
  volumeUses,
} from "@steppe/structs";

import { EPOCH_MS, type SimulatedProcess } from "../process.js";
import type { Machine } from "../product/nodes/machine.js";
import type { SimulatedNodeAgent } from "../product/nodes/node-agent.js";
import type { World } from "../world.js";

const TRANSFER_MS = 1500;
/** What an interrupted download leaves. */
const DAMAGE = -1;

interface Snapshot {
  readonly id: string;
  readonly time: string;
  readonly tags: string[];
  readonly writes: readonly number[];
}

export class SimulatedStorage {
  isUp = true;
  /** By the volume's ID. */
  readonly contents = new Map<string, number[]>();
  /** The volumes that their node has never offered, each with the index of the work that fills it. */
  readonly incoming = new Map<string, { index: number; isFilled: boolean }>();
  readonly #repositories = new Map<string, Snapshot[]>();
  readonly #slots = new WeakMap<SimulatedNodeAgent, WorkSlots>();
  #count = 0;

  constructor(private readonly world: World) {}

  writesIn(snapshotID: string): readonly number[] | undefined {
    return [...this.#repositories.values()].flat().find(({ id }) => id === snapshotID)?.writes;
  }

  forServer(process: SimulatedProcess): BackupStorage {
    const repositories = this.#repositories;
    return {
      progress: new Map(),
      archiveState: () => Promise.resolve({ stream: new Readable(), sizeBytes: 1 }),
      open: ({ Location }, signal) => {
        const call = <T>(effect: () => T): Promise<T> => this.#transfer(process, signal, TRANSFER_MS / 5).then(effect);
        const all = (): Snapshot[] => repositories.get(Location) ?? [];
        return {
          create: () => call(() => void repositories.set(Location, all())),
          unlock: () => call(() => repositories.has(Location)),
          snapshots: () => call(() => [...all()]),
          saveStream: (_name, _input, tags) => call(() => this.#store(Location, tags, [])),
          forget: (ids) =>
            call(
              () =>
                void repositories.set(
                  Location,
                  all().filter(({ id }) => !ids.includes(id)),
                ),
            ),
          check: () => call(() => ""),
        };
      },
    };
  }

  /** Undefined for a request that is not about backups. */
  serve(machine: Machine, agent: SimulatedNodeAgent, path: string, body: unknown): Promise<unknown> | undefined {
    const slots =
      this.#slots.get(agent) ??
      new WorkSlots(agent.process.clock(), (work, run) => this.#perform(machine, agent, work, run));
    this.#slots.set(agent, slots);
    if (path === BACKUP_NODE_PATHS.work) return slots.serve(body as BackupWork);
    if (path !== BACKUP_NODE_PATHS.handOver) return undefined;
    return slots
      .stopFilling((body as VolumeHandover).ID)
      .then(() => this.#handOver(machine, agent, body as VolumeHandover));
  }

  #handOver(machine: Machine, agent: SimulatedNodeAgent, { ID, Name, State }: VolumeHandover): object {
    const offered = machine.settings.hostVolumes;
    if (State === "discarded" && this.incoming.delete(ID)) this.contents.delete(ID);
    if (State === "retired") {
      requireUnused(agent, offered.get(ID));
      offered.delete(ID);
    }
    if (State === "activating" && this.incoming.has(ID)) {
      if ([...offered.values()].includes(Name)) throw new Error("the name is taken");
      this.incoming.delete(ID);
      offered.set(ID, Name);
    }
    agent.fingerprintAgain();
    return { HostPath: `/volumes/${ID}` };
  }

  async #perform(
    machine: Machine,
    agent: SimulatedNodeAgent,
    { Task, Index, Repository }: BackupWork,
    { signal }: WorkRun,
  ) {
    const result: BackupWorkResult = { Copies: {}, Errors: [] };
    for (const { ID, Method } of Task.Kind === "save" ? Task.Volumes : []) {
      const name = machine.settings.hostVolumes.get(ID);
      if (name === undefined) throw new Error("the volume is not on this node");
      if (Method === "stopped") requireUnused(agent, name);
      const writes = [...(this.contents.get(ID) ?? []), ...(Method === "live" ? [DAMAGE] : [])];
      await this.#transfer(agent.process, signal, TRANSFER_MS);
      const Snapshot = this.#store(Repository.Directory ?? "", ["steppe"], writes);
      result.Copies[ID] = decode(SavedVolumeSchema, { Snapshot, Method, Files: 1, Bytes: writes.length });
    }
    for (const { TargetID, Saved } of Task.Kind === "fill" ? Task.Volumes : []) {
      const { index = this.contents.has(TargetID) ? Infinity : 0, isFilled = false } =
        this.incoming.get(TargetID) ?? {};
      if (index > Index) throw new Error("newer work has the volume");
      if (index === Index && isFilled) continue;
      this.incoming.set(TargetID, { index: Index, isFilled: false });
      this.contents.set(TargetID, [DAMAGE]);
      await this.#transfer(agent.process, signal, TRANSFER_MS);
      this.contents.set(TargetID, [...(this.writesIn(Saved?.Snapshot ?? "") ?? [])]);
      this.incoming.set(TargetID, { index: Index, isFilled: true });
    }
    return result;
  }

  async #transfer(process: SimulatedProcess, signal: AbortSignal, delayMs: number): Promise<void> {
    await process.sleep(delayMs);
    signal.throwIfAborted();
    if (!this.isUp) throw new Error("the store does not respond");
  }

  #store(location: string, tags: readonly string[], writes: readonly number[]): string {
    const [id, time] = [`snapshot-${++this.#count}`, new Date(EPOCH_MS + this.world.nowMs).toISOString()];
    must(this.#repositories.get(location), "the leader has created the repository").push({
      id,
      time,
      tags: [...tags],
      writes,
    });
    return id;
  }
}

function requireUnused({ allocations }: SimulatedNodeAgent, name: string | undefined): void {
  for (const { terminal, allocation } of allocations.values())
    if (!terminal && volumeUses(allocation).some((use) => use.name === name)) throw new Error("the volume is in use");
}
