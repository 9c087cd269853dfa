import { mkdir, realpath, rmdir } from "node:fs/promises";
import * as path from "node:path";

import { readMountTable } from "@steppe/linux";
import { type CSIMount, type CSINodeExpansion, type CSIVolumeUse, isMultiWriter } from "@steppe/structs";

import { errors } from "./errors.js";
import type { MountJournal, MountRecord } from "./mount-journal.js";
import { type CsiDirectories, stagingPath, targetPath } from "./paths.js";
import { callPlugin, type CallOptions, hasStatus } from "./plugin-call.js";
import type { Plugins } from "./plugins.js";
import type { Calls } from "./protocol.js";
import type { VolumeLocks } from "./volume-locks.js";

/** Staging can format a disk or check its file system. */
const NODE_CALL_TIMEOUT_MS = 10 * 60_000;

interface MounterOptions {
  readonly directories: CsiDirectories;
  readonly journal: MountJournal;
  readonly plugins: Plugins;
  readonly locks: VolumeLocks;
  /** Aborted when the agent exits. */
  readonly signal: AbortSignal;
}

/** Calls the Node service in the specification's order. Each method makes one attempt, and is idempotent. */
export class Mounter {
  readonly #options: MounterOptions;

  constructor(options: MounterOptions) {
    this.#options = options;
  }

  /** The path on the node that tasks get. */
  target(use: CSIVolumeUse): string {
    return this.#onNode(use, targetPath(use));
  }

  /** False if the mount has disappeared, as after a reboot: a task would write to the node's own disk. */
  async isPublished(allocationId: string, volumeId: string): Promise<boolean> {
    const record = this.#options.journal.get(allocationId, volumeId);
    if (!record || record.step === "publishing") return false;
    const target = this.target(record.use);
    return record.step === "mounted" ? await isMounted(target) : await isRealPath(target);
  }

  /** Stages and publishes, unless `cancel` is aborted first. A call that has begun is always awaited. */
  publish(mount: CSIMount, cancel: AbortSignal): Promise<void> {
    const { journal, locks } = this.#options;
    const use = withoutSecrets(mount);
    return locks.run(use.PluginID, use.ExternalID, async () => {
      cancel.throwIfAborted();
      const writer = this.#otherUsers(use).find((other) => writesAlone(use) && !other.use.ReadOnly);
      // The servers free a lost allocation's claim on `volume detach`, and only its node knows when it has exited.
      if (writer) throw errors.csiVolumeBusy({ allocation: writer.use.AllocID });
      const { options, stages, inPlugin } = this.#plugin(use);
      // Drivers stage read-only for a reader, and skip a path that is mounted, so each mode needs its own path.
      const staging = stagingPath({ ...use, ReadOnly: use.ReadOnly || hasReadOnlyFlag(mount) });
      const record = withStagingPaths({ use, staging, step: "publishing" }, this.#stagingPaths(use));
      await journal.put(record);
      const request = {
        volume_id: use.ExternalID,
        publish_context: mount.PublishContext,
        staging_target_path: stages ? inPlugin(staging) : "",
        volume_capability: mount.Capability,
        secrets: mount.Secrets,
        volume_context: mount.Context,
      };
      if (stages) {
        await mkdir(this.#onNode(use, staging), { recursive: true });
        await callPlugin("NodeStageVolume", request, options);
      }
      cancel.throwIfAborted();
      const target = this.target(use);
      await mkdir(path.dirname(target), { recursive: true });
      const publication = { target_path: inPlugin(targetPath(use)), readonly: use.ReadOnly };
      await callPlugin("NodePublishVolume", { ...request, ...publication }, options);
      if (!(await isRealPath(target))) throw errors.csiTargetMissing({ path: target });
      await journal.put({ ...record, step: (await isMounted(target)) ? "mounted" : "published" });
    });
  }

  /** Unpublishes, and unstages after the volume's last user. Needs no plugin if the allocation never got that far. */
  unpublish(use: CSIVolumeUse): Promise<void> {
    const { journal, locks } = this.#options;
    return locks.run(use.PluginID, use.ExternalID, async () => {
      const target = this.target(use);
      // The mount table still shows the use if the journal was lost.
      if (!journal.get(use.AllocID, use.VolumeID) && !(await isMounted(target))) return;
      const { options, stages, inPlugin } = this.#plugin(use);
      const unpublish = { volume_id: use.ExternalID, target_path: inPlugin(targetPath(use)) };
      await callPlugin("NodeUnpublishVolume", unpublish, options).catch(ignoreNotFound);
      await this.#removeMountPoint(use, targetPath(use));
      const recorded = this.#stagingPaths(use);
      const paths = recorded.length > 0 ? recorded : [stagingPath(use)];
      // Unstaging can disconnect the device, which the volume's other users need whatever their path is.
      const [other] = this.#otherUsers(use);
      if (stages && other) await journal.put(withStagingPaths(other, paths));
      else if (stages) await this.#unstage(use, paths);
      await journal.remove(use);
    });
  }

  expand(expansion: CSINodeExpansion): Promise<Calls["NodeExpandVolume"]["response"]> {
    return this.#options.locks.run(expansion.PluginID, expansion.ExternalID, () => {
      const { options, stages, inPlugin } = this.#plugin(expansion);
      const request = {
        volume_id: expansion.ExternalID,
        volume_path: inPlugin(targetPath(expansion)),
        staging_target_path: stages ? inPlugin(this.#stagingPaths(expansion)[0] ?? stagingPath(expansion)) : "",
        capacity_range: expansion.CapacityRange,
        volume_capability: expansion.Capability,
        secrets: expansion.Secrets,
      };
      return callPlugin("NodeExpandVolume", request, options);
    });
  }

  #plugin(use: CSIVolumeUse): { options: CallOptions; stages: boolean; inPlugin: (relative: string) => string } {
    const { plugins, signal } = this.#options;
    const { socketDirectory, mountsDirectory, fingerprint } = plugins.find(use.PluginID, "NodeInfo");
    return {
      options: { directory: socketDirectory, timeoutMs: NODE_CALL_TIMEOUT_MS, signal },
      stages: fingerprint.NodeInfo?.RequiresNodeStageVolume === true,
      inPlugin: (relative) => path.join(mountsDirectory, relative),
    };
  }

  #onNode(use: CSIVolumeUse, relative: string): string {
    return path.join(this.#options.directories.mounts(use.PluginID), relative);
  }

  #otherUsers({ Namespace, VolumeID, PluginID, AllocID }: CSIVolumeUse): MountRecord[] {
    return this.#options.journal.records.filter(
      ({ use }) =>
        use.VolumeID === VolumeID &&
        use.Namespace === Namespace &&
        use.PluginID === PluginID &&
        use.AllocID !== AllocID,
    );
  }

  /** The allocation's own staging path first, and then those that it has inherited. Empty without a record. */
  #stagingPaths({ AllocID, VolumeID }: CSIVolumeUse): string[] {
    const record = this.#options.journal.get(AllocID, VolumeID);
    return record ? [record.staging, ...(record.inherited ?? [])] : [];
  }

  /** Tries every path before it throws, because a driver may be unable to free a device that another path holds. */
  async #unstage(use: CSIVolumeUse, paths: readonly string[]): Promise<void> {
    const { options, inPlugin } = this.#plugin(use);
    const failures: unknown[] = [];
    for (const staging of paths) {
      const request = { volume_id: use.ExternalID, staging_target_path: inPlugin(staging) };
      try {
        await callPlugin("NodeUnstageVolume", request, options).catch(ignoreNotFound);
        await this.#removeMountPoint(use, staging);
      } catch (error) {
        failures.push(error);
      }
    }
    if (failures.length > 0) throw failures[0];
  }

  /** Removes only empty directories, and so never a volume's data. @throws `csiStillMounted` */
  async #removeMountPoint(use: CSIVolumeUse, relative: string): Promise<void> {
    const point = this.#onNode(use, relative);
    if (await isMounted(point)) throw errors.csiStillMounted({ path: point });
    // Other volumes may be about to use a namespace's directory, but not that of an allocation that has ended.
    const parents = [path.dirname(point), ...(relative === targetPath(use) ? [path.join(point, "../..")] : [])];
    for (const directory of [point, ...parents]) await rmdir(directory).catch(() => undefined);
  }
}

function withoutSecrets(mount: CSIVolumeUse): CSIVolumeUse {
  const { AllocID, Namespace, VolumeID, PluginID, ExternalID, AccessMode, AttachmentMode, ReadOnly } = mount;
  return { AllocID, Namespace, VolumeID, PluginID, ExternalID, AccessMode, AttachmentMode, ReadOnly };
}

function withStagingPaths(record: MountRecord, paths: readonly string[]): MountRecord {
  const inherited = [...new Set([...(record.inherited ?? []), ...paths])].filter((one) => one !== record.staging);
  return inherited.length > 0 ? { ...record, inherited } : record;
}

const hasReadOnlyFlag = ({ Capability }: CSIMount): boolean =>
  (Capability.mount?.mount_flags ?? []).some((flag) => flag.split(",").includes("ro"));

const writesAlone = (use: CSIVolumeUse): boolean => !use.ReadOnly && !isMultiWriter(use);

const isMounted = async (file: string): Promise<boolean> =>
  (await readMountTable()).some(({ point }) => point === file);

/** A link that the plugin made would be resolved on the node, and could give a task any of the node's directories. */
const isRealPath = async (file: string): Promise<boolean> => (await realpath(file).catch(() => "")) === file;

/** A volume that the storage system no longer has needs no undoing. */
function ignoreNotFound(error: unknown): void {
  if (!hasStatus(error, "NOT_FOUND")) throw error;
}
