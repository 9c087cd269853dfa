import { randomUUID } from "node:crypto";
import { mkdir, mkdtemp, readdir, rm } from "node:fs/promises";
import * as path from "node:path";

import type { ArchiveDownload, TaskDirectories } from "@steppe/drivers";
import { assertResolvesInside, isWithin } from "@steppe/linux";
import type { Artifact, ImageArchive, ImagePull } from "@steppe/structs";

import { AllocationDirectory, exists } from "../../directory/allocation-directory.js";
import { resolveJobPath, type TaskLayout } from "../../directory/job-path.js";
import { lacksRoom, withRoomIn } from "../../directory/spare-room.js";
import { errors } from "../../errors/index.js";
import { confinedRule } from "../../network/confinement.js";
import type { NodeContext } from "../node-context.js";
import { fetchArtifact } from "./fetch-artifact.js";
import { artifactSettings } from "./settings.js";
import { readSource } from "./source.js";

const PREFIX = ".archive-";
/** The other half is for the extraction of a tar archive, which cannot be interrupted. */
const ROOM = { purpose: "the download of an archive", bytes: 0, share: 0.5 };

/** The node cannot tell whether a task would get its archive. */
class ArchiveUnknown extends Error {}

type ArchiveDownloadsOptions = Pick<NodeContext, "allocationsDirectory" | "config" | "clock">;

/** Downloads the archive of a task that has no allocation yet, into a temporary directory beside the allocations. */
export class ArchiveDownloads {
  readonly #options: ArchiveDownloadsOptions;
  /** Tells this agent's directories from those that an earlier one has left. */
  readonly #prefix = `${PREFIX}${randomUUID()}-`;

  constructor(options: ArchiveDownloadsOptions) {
    this.#options = options;
  }

  async sweep(): Promise<void> {
    const { allocationsDirectory } = this.#options;
    for (const name of await readdir(allocationsDirectory))
      if (name.startsWith(PREFIX) && !name.startsWith(this.#prefix))
        await rm(path.join(allocationsDirectory, name), { recursive: true, force: true });
  }

  /** See `HookProvider.withArchive`. */
  async run<T>(
    pull: ImagePull,
    archive: ImageArchive,
    signal: AbortSignal,
    load: (download: ArchiveDownload) => Promise<T>,
  ): Promise<T | undefined> {
    const root = await mkdtemp(path.join(this.#options.allocationsDirectory, this.#prefix));
    try {
      const directory = new AllocationDirectory({
        allocationsDirectory: root,
        driversDirectory: root,
        allocationId: "",
      });
      const directories = directory.task("task");
      for (const each of [directories.local, directories.shared]) await mkdir(each, { recursive: true });
      const fetch = async (file: string): Promise<void> => {
        await this.#download(pull, archive, directories, file, signal);
        // An artifact may have put a symlink on the path. Podman can also read an archive of the node.
        if (isWithin(root, file)) assertResolvesInside(root, file);
        if (await exists(file)) return;
        throw archive.HasOtherSource ? new ArchiveUnknown() : errors.archiveMissing({ file: path.basename(file) });
      };
      const stateDirectory = directory.stateDirectory("state");
      return await load({ directories, stateDirectory, jobID: archive.JobID, taskName: archive.TaskName, fetch });
    } catch (error) {
      if (error instanceof ArchiveUnknown) return undefined;
      throw error;
    } finally {
      await rm(root, { recursive: true, force: true });
    }
  }

  async #download(
    { Namespace = "", Driver = "docker" }: ImagePull,
    { Artifacts, ConfinedFrom }: ImageArchive,
    directories: TaskDirectories,
    file: string,
    signal: AbortSignal,
  ): Promise<void> {
    const { config, clock } = this.#options;
    const layout: TaskLayout = { directories, isolated: true, task: { Driver } };
    const artifacts = Artifacts.filter(({ RelativeDest }) =>
      isWithin(resolveJobPath(layout, RelativeDest || "local/"), file),
    );
    // A task's secrets must not reach the disk, and nothing stops a clone that fills it.
    if (isWithin(directories.secrets, file) || artifacts.some(isRepository)) throw new ArchiveUnknown();
    const destinationRule = ConfinedFrom ? confinedRule(Namespace, ConfinedFrom) : undefined;
    const download = async (stop: AbortSignal): Promise<void> => {
      const settings = { ...artifactSettings(config), destinationRule, signal: stop };
      for (const artifact of artifacts)
        await fetchArtifact(artifact, layout, settings).finally(() => stop.throwIfAborted());
    };
    const disk = { minFreeMB: config.disk_min_free_mb, clock, signal };
    await withRoomIn(directories.task, disk, ROOM, download).catch((error: unknown) => {
      // The task itself may use more room than this download.
      throw lacksRoom(error) ? new ArchiveUnknown() : error;
    });
  }
}

const isRepository = (artifact: Artifact): boolean => ["git", "hg"].includes(readSource(artifact).getter);
