import { mkdir, stat } from "node:fs/promises";
import * as path from "node:path";

import { writeDurably } from "@steppe/shared/small-file";
import type { HostVolume, HostVolumeOrder, HostVolumeReport, Node } from "@steppe/structs";

import { errors } from "../errors/index.js";
import { readState } from "../state/state-file.js";
import { freeBytes, MKDIR_PLUGIN, MkdirPlugin } from "./mkdir-plugin.js";
import { usersOfVolume, type VolumeUser } from "./volume-users.js";

/** A volume of this node, as it is kept on its disk. `PluginID` is "" for one that was only made known. */
interface Kept extends HostVolume {
  readonly PluginID: string;
}

export interface HostVolumesOptions {
  /** Where the list of volumes is kept. */
  readonly directory: string;
  /** Below it volumes are made. */
  readonly volumesDirectory: string;
  /** Called after each change that is on disk. */
  readonly onChange: () => void;
  /** The node's allocations. */
  readonly runners?: () => Iterable<VolumeUser>;
}

/**
 * The volumes of this node that servers have made or made known. They are in the node's fingerprint beside those of the configuration, and
 * survive restarts of the agent; the servers order, one at a time.
 */
export class HostVolumes {
  readonly #file: string;
  readonly #options: HostVolumesOptions;
  readonly #plugin: MkdirPlugin;
  #volumes: ReadonlyMap<string, Kept>;
  #last: Promise<unknown> = Promise.resolve();

  private constructor(file: string, options: HostVolumesOptions, volumes: ReadonlyMap<string, Kept>) {
    this.#file = file;
    this.#options = options;
    this.#plugin = new MkdirPlugin(options.volumesDirectory);
    this.#volumes = volumes;
  }

  /** @throws `stateUnreadable` */
  static async open(options: HostVolumesOptions): Promise<HostVolumes> {
    const file = path.join(options.directory, "host-volumes.json");
    await mkdir(options.directory, { recursive: true, mode: 0o700 });
    const kept = await readState<Kept[]>(file, []);
    return new HostVolumes(file, options, new Map(kept.map((volume) => [volume.ID, volume])));
  }

  /** The node with its volumes and the plugin that makes them; `configured` are those of the configuration, which come first. */
  fingerprint(node: Node, configured: Node["HostVolumes"]): Node {
    const made = Object.fromEntries(
      [...this.#volumes.values()].map(({ ID, Name, Path, ReadOnly }) => [Name, { Name, Path, ReadOnly, ID }]),
    );
    const all = { ...made, ...configured };
    return {
      ...node,
      Attributes: { ...node.Attributes, [`plugins.host_volume.${MKDIR_PLUGIN.id}.version`]: MKDIR_PLUGIN.version },
      HostVolumes: Object.keys(all).length === 0 ? null : all,
    };
  }

  create(order: HostVolumeOrder): Promise<HostVolumeReport> {
    return this.#serialized(() => this.#create(order));
  }

  register(order: HostVolumeOrder): Promise<HostVolumeReport> {
    return this.#serialized(() => this.#register(order));
  }

  delete(order: HostVolumeOrder): Promise<Record<string, never>> {
    return this.#serialized(() => this.#delete(order));
  }

  #serialized<T>(change: () => Promise<T>): Promise<T> {
    const done = this.#last.then(change);
    this.#last = done.catch(() => undefined);
    return done;
  }

  async #create(order: HostVolumeOrder): Promise<HostVolumeReport> {
    if (order.PluginID !== MKDIR_PLUGIN.id)
      throw errors.volumePlugin({ plugin: order.PluginID, known: MKDIR_PLUGIN.id });
    const known = this.#volumes.get(order.ID);
    if (known && known.Path !== this.#plugin.pathOf(order.ID))
      throw errors.volumeMoves({ name: known.Name, path: known.Path });
    const report = await this.#plugin.create(order);
    await this.#keep(order, report.HostPath, MKDIR_PLUGIN.id);
    return report;
  }

  async #register(order: HostVolumeOrder): Promise<HostVolumeReport> {
    const { HostPath } = order;
    const found = path.isAbsolute(HostPath) ? await stat(HostPath).catch(() => undefined) : undefined;
    if (found?.isDirectory() !== true) throw errors.volumePath({ path: HostPath });
    await this.#keep(order, HostPath, "");
    return { HostPath, CapacityBytes: await freeBytes(HostPath) };
  }

  async #delete({ ID }: HostVolumeOrder): Promise<Record<string, never>> {
    const volume = this.#volumes.get(ID);
    if (volume === undefined) return {};
    // The servers may count an allocation as lost or failed while its tasks still run.
    const users = usersOfVolume(volume.Name, this.#options.runners?.() ?? []);
    if (users.length > 0) throw errors.volumeInUse({ name: volume.Name, allocations: users.join(", ") });
    // First nothing is placed on it any more, then it goes. What was only made known is not this agent's to remove.
    await this.#store([...this.#volumes.values()].filter((other) => other.ID !== ID));
    if (volume.PluginID === MKDIR_PLUGIN.id) await this.#plugin.delete(ID);
    return {};
  }

  async #keep({ ID, Name }: HostVolumeOrder, Path: string, PluginID: string): Promise<void> {
    const others = [...this.#volumes.values()].filter((volume) => volume.ID !== ID);
    if (others.some((volume) => volume.Name === Name)) throw errors.volumeNameTaken({ name: Name });
    await this.#store([...others, { ID, Name, Path, ReadOnly: false, PluginID }]);
  }

  async #store(volumes: readonly Kept[]): Promise<void> {
    await writeDurably(this.#file, JSON.stringify(volumes));
    this.#volumes = new Map(volumes.map((volume) => [volume.ID, volume]));
    this.#options.onChange();
  }
}
