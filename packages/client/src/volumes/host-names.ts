import { createHash } from "node:crypto";
import { mkdir } from "node:fs/promises";
import * as path from "node:path";

import { Mutex } from "@steppe/shared";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";
import { AccessMode, type Allocation, JobType, nameIndex, type TaskGroup, volumeName } from "@steppe/structs";

/** As long as the host names that Docker gives. */
const NAME_LENGTH = 12;

/**
 * The host names of containers in the cluster network, where the job gives none. Programs such as RabbitMQ file their
 * data under that name, so a service with storage passes it on to its replacements. The name follows from the storage,
 * and is recorded on the node because 0.2.0 took it from the ID of the pause container.
 */
export class HostNames {
  readonly #directory: string;
  readonly #mutex = new Mutex();

  constructor(clientDirectory: string) {
    this.#directory = path.join(clientDirectory, "host-names");
  }

  /** `held` is the name that the allocation has had so far. */
  choose(allocation: Allocation, group: TaskGroup, held: string | undefined): Promise<string> {
    return this.#mutex.run(async () => {
      const keys = storageKeys(allocation, group).map((key) => fileName(allocation.Namespace, key));
      const files = keys.map((key) => path.join(this.#directory, key));
      const recorded = await Promise.all(files.map((file) => readIfExists(file)));
      const name = held ?? recorded.find(Boolean) ?? (keys[0] ?? hash(allocation.ID)).slice(0, NAME_LENGTH);
      for (const file of files.filter((_, index) => recorded[index] !== name)) {
        await mkdir(this.#directory, { recursive: true });
        await writeDurably(file, name);
      }
      return name;
    });
  }

  /** The name of the volume's only writer, which its backup records. */
  ofVolume(namespace: string, volume: string): Promise<string | undefined> {
    return readIfExists(path.join(this.#directory, fileName(namespace, volumeKey(volume))));
  }

  /** Takes the name from a backup. A recorded one stays, because the restore may yet be cancelled. */
  async adopt(namespace: string, volume: string, name: string): Promise<void> {
    if (!/^[0-9a-f]+$/.test(name) || name.length !== NAME_LENGTH || (await this.ofVolume(namespace, volume))) return;
    await mkdir(this.#directory, { recursive: true });
    await writeDurably(path.join(this.#directory, fileName(namespace, volumeKey(volume))), name);
  }
}

/** The host name that an engine has given to a pause container which was created without one. */
export const engineHostname = (containerId: string): string => containerId.slice(0, NAME_LENGTH);

/** A volume that only this copy writes to outlasts a rename of the group, so it comes first. Empty without storage. */
function storageKeys(allocation: Allocation, { Volumes, Constraints }: TaskGroup): string[] {
  const requests = Object.values(Volumes ?? {});
  const isPinned = Constraints?.some(({ LTarget, Operand }) => LTarget === "${node.unique.id}" && Operand === "=");
  if (allocation.Job.Type !== JobType.service || (requests.length === 0 && !isPinned)) return [];
  const own = requests
    .filter((request) => !request.ReadOnly && request.AccessMode === AccessMode.singleWriter)
    .map((request) => volumeKey(volumeName(request, nameIndex(allocation))));
  return [...own.sort(), `copy ${allocation.Name}`];
}

const volumeKey = (name: string): string => `volume ${name}`;
const fileName = (namespace: string, key: string): string => hash(`${namespace}\0${key}`);
const hash = (text: string): string => createHash("sha256").update(text).digest("hex");
