import { existsSync } from "node:fs";
import { mkdir, stat } from "node:fs/promises";
import * as path from "node:path";

import { findTrackingCgroup, quoted, Restic } from "@steppe/linux";
import { type Clock, errorMessage, inBackground, pause } from "@steppe/shared";
import type { BackupWork, BackupWorkResult, Node, RepositoryAccess, VolumeToSave } from "@steppe/structs";

import type { AllocationRunner } from "../runners/allocation-runner.js";
import { HostNames } from "../volumes/host-names.js";
import type { HostVolumes } from "../volumes/host-volumes.js";
import { usersOfVolume } from "../volumes/volume-users.js";
import { errors } from "./errors.js";
import { fillDirectory } from "./fill.js";
import { Pauses } from "./pauses.js";
import { type RelayOptions, RepositoryRelay } from "./repository-relay.js";
import { COPIES_DIRECTORY, removeCopies, saveVolumes, type Source } from "./save.js";
import { type WorkRun, WorkSlots } from "./work-slots.js";
import { progressText, type Workspace } from "./workspace.js";
import { writersOf } from "./writers.js";

const RECOVERY_WAIT_MS = 30_000;
/** restic gets the processor as a small task does, and not with the agent's priority. */
const RESTIC_SHARE = { cpuShares: 500, cpuFraction: 0, cores: [], memoryMB: 0, memoryMaxMB: 0 };

export interface NodeBackupsOptions {
  readonly clientDirectory: string;
  readonly volumesDirectory: string;
  readonly minFreeMB: number | undefined;
  readonly volumes: HostVolumes;
  readonly node: () => Node;
  readonly runners: () => Iterable<AllocationRunner>;
  readonly pool: () => RelayOptions["pool"];
  readonly clock: Clock;
}

/** Saves this node's volumes and fills new ones, as the leader requests. */
export class NodeBackups {
  readonly slots: WorkSlots;
  readonly pauses: Pauses;
  readonly #hostNames: HostNames;
  #swept: Promise<unknown> | undefined;

  constructor(private readonly options: NodeBackupsOptions) {
    this.slots = new WorkSlots(options.clock, (work, run) => this.#perform(work, run));
    this.#hostNames = new HostNames(options.clientDirectory);
    this.pauses = new Pauses(path.join(options.clientDirectory, "paused-cgroups"), options.clock);
  }

  /** Undoes what an earlier agent has left. Call it before the tasks are recovered. */
  async recover(): Promise<void> {
    await this.pauses.recover();
    const copies = path.join(this.options.volumesDirectory, COPIES_DIRECTORY);
    if (existsSync(copies)) inBackground((this.#swept = removeCopies(copies)));
  }

  async #perform(work: BackupWork, run: WorkRun): Promise<BackupWorkResult> {
    if (process.getuid?.() !== 0) throw errors.needsRoot();
    const { Password, Directory = "", Grant: grant } = work.Repository;
    if (!grant && !(await stat(Directory).catch(() => false))) throw errors.noRepositoryDirectory({ path: Directory });
    const { pool, node, clock } = this.options;
    const relay = grant ? new RepositoryRelay({ pool: pool(), nodeId: node().ID, grant, clock }) : undefined;
    try {
      const place = (await relay?.listen()) ?? { Location: Directory, Environment: {} };
      return await this.#runTask(work, await this.#workspace({ ...place, Password }, run));
    } finally {
      relay?.close();
    }
  }

  async #runTask({ Task: task, Index, Namespace = "" }: BackupWork, workspace: Workspace): Promise<BackupWorkResult> {
    if (task.Kind === "save") return await this.#save(workspace, Namespace, task.Volumes);
    if (task.Kind !== "fill") await workspace.restic("").probe();
    else
      for (const { TargetID, Name, Saved } of task.Volumes)
        await this.options.volumes.fill(TargetID, Index, async (directory) => {
          if (Saved) await fillDirectory(workspace, Saved, directory, task.ReadsBack);
          if (Saved?.Hostname && !task.ReadsBack) await this.#hostNames.adopt(Namespace, Name, Saved.Hostname);
        });
    return { Copies: {}, Errors: [] };
  }

  async #save(workspace: Workspace, namespace: string, wanted: readonly VolumeToSave[]): Promise<BackupWorkResult> {
    const { volumes, node, runners, clock } = this.options;
    // A task that the agent has yet to find again could not be paused.
    const recovered = Promise.all([...runners()].map((runner) => runner.recovered)).then(() => undefined);
    await pause(clock, RECOVERY_WAIT_MS, workspace.signal, recovered);
    const [sources, refusals]: [Source[], string[]] = [[], []];
    for (const each of wanted) {
      try {
        const volume = volumes.offered(each.ID);
        const [allocation] = each.Method === "stopped" ? usersOfVolume(volume.Name, runners()) : [];
        if (allocation !== undefined) throw errors.stillInUse({ allocation, name: volume.Name });
        sources.push({
          ...each,
          name: volume.Name,
          directory: volume.Path,
          hostname: await this.#hostNames.ofVolume(namespace, volume.Name),
          writers: () => writersOf(volume, node(), runners()),
        });
      } catch (error) {
        refusals.push(errorMessage(error));
      }
    }
    const { Copies, Errors } = await saveVolumes(workspace, this.pauses, sources);
    return { Copies, Errors: [...refusals, ...Errors] };
  }

  async #workspace(access: RepositoryAccess, run: WorkRun): Promise<Workspace> {
    await this.#swept?.catch(() => undefined);
    const root = path.join(this.options.clientDirectory, "backup-root");
    await mkdir(root, { recursive: true });
    const prefix = await asSmallTask();
    const restic = (action: string, signal = run.signal): Restic => {
      run.report(action);
      const onProgress = (done: number, total: number): void => run.report(progressText(action, done, total));
      return new Restic(access, { root, prefix, signal, onProgress });
    };
    return { ...this.options, ...run, root, restic };
  }
}

/** The words to put before a command. The kernel also kills it first when memory runs out. */
async function asSmallTask(): Promise<string[]> {
  const cgroup = await findTrackingCgroup("backup", RESTIC_SHARE);
  await cgroup?.create().catch(() => undefined);
  const steps = [
    ...(cgroup?.joinFiles ?? []).map((file) => `echo 0 >${quoted(file)}`),
    "echo 1000 >/proc/self/oom_score_adj",
  ];
  return ["sh", "-c", `{ ${steps.join("; ")}; } 2>/dev/null; exec "$@"`, "sh"];
}
