import { mkdir, stat } from "node:fs/promises";
import * as path from "node:path";

import { isDiskFull, type Logger, Mutex } from "@steppe/shared";
import {
  type HostVolume,
  type HostVolumeOperation,
  type HostVolumeReport,
  HostVolumeState,
  type Node,
  type VolumeHandover,
} from "@steppe/structs";

import { errors } from "../errors/index.js";
import { readState, writeState } from "../state/state-file.js";
import { freeBytes, MKDIR_PLUGIN, MkdirPlugin } from "./mkdir-plugin.js";
import { usersOfVolume, type VolumeUser } from "./volume-users.js";

/** A dynamic host volume as it is stored. `PluginID` is "" for one that was registered instead of created. */
interface StoredVolume extends HostVolume {
  readonly PluginID: string;
  /** The node does not offer a retired volume, whatever the servers say after a restore of an older state. */
  readonly IsRetired?: boolean;
  /** Until a volume from a backup is activated: the newest work that has begun to fill it. */
  readonly Incoming?: { readonly Index: number; readonly IsFilled: boolean } | undefined;
}

const isOffered = ({ IsRetired, Incoming }: StoredVolume): boolean => !IsRetired && !Incoming;
const asRetired = (volume: StoredVolume): StoredVolume => ({
  ...volume,
  Name: `retired-${volume.ID}`,
  IsRetired: true,
});

export interface HostVolumesOptions {
  /** The directory of the file that lists the volumes. */
  readonly directory: string;
  /** The parent directory of created volumes. */
  readonly volumesDirectory: string;
  /** Called after each change. */
  readonly onChange: () => void;
  /** The node's allocations. */
  readonly runners?: () => Iterable<VolumeUser>;
  readonly logger?: Logger;
}

const LOSS = "the volumes keep their data, and `steppe volume register` offers each again";

/**
 * The dynamic host volumes that servers have created or registered on this node. They appear in the node's fingerprint
 * with the static ones, and survive restarts of the agent. Changes are applied one at a time.
 */
export class HostVolumes {
  readonly #file: string;
  readonly #options: HostVolumesOptions;
  readonly #plugin: MkdirPlugin;
  #volumes: ReadonlyMap<string, StoredVolume>;
  readonly #changes = new Mutex();

  private constructor(file: string, options: HostVolumesOptions, volumes: ReadonlyMap<string, StoredVolume>) {
    this.#file = file;
    this.#options = options;
    this.#plugin = new MkdirPlugin(options.volumesDirectory);
    this.#volumes = volumes;
  }

  /** @throws `stateUnreadable` */
  static async open(options: HostVolumesOptions): Promise<HostVolumes> {
    const file = path.join(options.directory, "host-volumes.json");
    await mkdir(options.directory, { recursive: true, mode: 0o700 });
    const stored = (await readState<StoredVolume[]>(file, LOSS, options.logger)) ?? [];
    return new HostVolumes(file, options, new Map(stored.map((volume) => [volume.ID, volume])));
  }

  /**
   * Adds the volumes and the plugin's attribute to the node's row. `configured`: the static volumes, which take
   * precedence.
   */
  fingerprint(node: Node, configured: Node["HostVolumes"]): Node {
    const made = Object.fromEntries(
      [...this.#volumes.values()]
        .filter(isOffered)
        .map(({ ID, Name, Path, ReadOnly }) => [Name, { Name, Path, ReadOnly, ID }]),
    );
    const all = { ...made, ...configured };
    return {
      ...node,
      Attributes: { ...node.Attributes, [`plugins.host_volume.${MKDIR_PLUGIN.id}.version`]: MKDIR_PLUGIN.version },
      HostVolumes: Object.keys(all).length === 0 ? null : all,
    };
  }

  create(volume: HostVolumeOperation): Promise<HostVolumeReport> {
    return this.#changes.run(() => this.#create(volume));
  }

  register(volume: HostVolumeOperation): Promise<HostVolumeReport> {
    return this.#changes.run(() => this.#register(volume));
  }

  delete(volume: HostVolumeOperation): Promise<Record<string, never>> {
    return this.#changes.run(() => this.#delete(volume));
  }

  /** @throws `volumeMissing` */
  offered(id: string): HostVolume {
    const volume = this.#volumes.get(id);
    if (!volume || !isOffered(volume)) throw errors.volumeMissing({ volume: id });
    return volume;
  }

  /** Has `write` fill the directory of a new volume, unless this work or a newer one has done so. */
  async fill(ID: string, Index: number, write: (directory: string) => Promise<void>): Promise<void> {
    const Path = this.#plugin.pathOf(ID);
    const record = (IsFilled: boolean): Promise<void> =>
      this.#changes.run(() =>
        this.#put({
          ID,
          Name: `incoming-${ID}`,
          Path,
          ReadOnly: false,
          PluginID: MKDIR_PLUGIN.id,
          Incoming: { Index, IsFilled },
        }),
      );
    const known = this.#volumes.get(ID);
    const { Index: lastIndex = known ? Infinity : 0, IsFilled = false } = known?.Incoming ?? {};
    if (lastIndex > Index) throw errors.volumeNameTaken({ name: ID });
    if (lastIndex === Index && IsFilled) return;
    await record(false);
    await mkdir(this.#options.volumesDirectory, { recursive: true });
    await mkdir(Path, { recursive: true, mode: 0o700 });
    await write(Path);
    await record(true);
  }

  /** Can be repeated. It deletes only a volume that has never been offered. */
  handOver({ ID, Name, State }: VolumeHandover): Promise<Pick<HostVolumeReport, "HostPath">> {
    return this.#changes.run(async () => {
      const volume = this.#volumes.get(ID);
      if (State === HostVolumeState.activating) {
        if (!volume || volume.Incoming?.IsFilled === false) throw errors.volumeNotFilled({ id: ID });
        if (volume.Incoming) await this.#put({ ...volume, Name, Incoming: undefined });
      } else if (State === HostVolumeState.retired && volume) {
        this.#requireUnused(volume);
        await this.#put(asRetired(volume));
      } else if (State === HostVolumeState.discarded && volume?.Incoming) {
        // The files go first, because they may be what has filled the disk.
        await this.#plugin.delete(ID);
        await this.#store([...this.#volumes.values()].filter((other) => other.ID !== ID));
      }
      return { HostPath: volume?.Path ?? "" };
    });
  }

  /** The servers may count an allocation as lost or failed while its tasks still run. */
  #requireUnused({ Name: name }: StoredVolume): void {
    const users = usersOfVolume(name, this.#options.runners?.() ?? []);
    if (users.length > 0) throw errors.volumeInUse({ name, allocations: users.join(", ") });
  }

  async #create(volume: HostVolumeOperation): Promise<HostVolumeReport> {
    if (volume.PluginID !== MKDIR_PLUGIN.id)
      throw errors.volumePlugin({ plugin: volume.PluginID, known: MKDIR_PLUGIN.id });
    const known = this.#volumes.get(volume.ID);
    if (known && known.Path !== this.#plugin.pathOf(volume.ID))
      throw errors.volumeMoves({ name: known.Name, path: known.Path });
    const report = await this.#plugin.create(volume);
    await this.#save(volume, report.HostPath, MKDIR_PLUGIN.id);
    return report;
  }

  async #register(volume: HostVolumeOperation): Promise<HostVolumeReport> {
    const { HostPath } = volume;
    const found = path.isAbsolute(HostPath) ? await stat(HostPath).catch(() => undefined) : undefined;
    if (found?.isDirectory() !== true) throw errors.volumePath({ path: HostPath });
    await this.#save(volume, HostPath, "");
    return { HostPath, CapacityBytes: await freeBytes(HostPath) };
  }

  async #delete({ ID }: HostVolumeOperation): Promise<Record<string, never>> {
    const volume = this.#volumes.get(ID);
    if (volume === undefined) return {};
    this.#requireUnused(volume);
    // The directory of a registered volume is never removed.
    if (volume.PluginID === MKDIR_PLUGIN.id) {
      await this.#withdraw(volume);
      await this.#plugin.delete(ID);
    }
    // The record goes last, so that a repeated request finishes an interrupted one.
    await this.#store([...this.#volumes.values()].filter((other) => other.ID !== ID));
    return {};
  }

  /** No task may start on files that are being deleted. A full disk must not prevent the deletion that frees it. */
  async #withdraw(volume: StoredVolume): Promise<void> {
    const retired = asRetired(volume);
    try {
      await this.#put(retired);
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      this.#volumes = new Map(this.#volumes).set(volume.ID, retired);
      this.#options.onChange();
    }
  }

  #save({ ID, Name }: HostVolumeOperation, Path: string, PluginID: string): Promise<void> {
    return this.#put({ ID, Name, Path, ReadOnly: false, PluginID });
  }

  async #put(volume: StoredVolume): Promise<void> {
    const others = [...this.#volumes.values()].filter(({ ID }) => ID !== volume.ID);
    if (others.some(({ Name }) => Name === volume.Name)) throw errors.volumeNameTaken({ name: volume.Name });
    await this.#store([...others, volume]);
  }

  async #store(volumes: readonly StoredVolume[]): Promise<void> {
    await writeState(this.#file, volumes);
    this.#volumes = new Map(volumes.map((volume) => [volume.ID, volume]));
    this.#options.onChange();
  }
}
