import { type Logger, Mutex } from "@steppe/shared";
import type { CSIVolumeUse } from "@steppe/structs";

import { readState, writeState } from "../../state/state-file.js";

/** An allocation's volume that may be staged or published on this node. It has no secrets. */
export interface MountRecord {
  readonly use: CSIVolumeUse;
  /** Relative to the plugin's directory of mounts. The users of a volume in the same mode share the path. */
  readonly staging: string;
  /** Paths at which earlier users have staged the volume. Its last user on the node unstages them. */
  readonly inherited?: readonly string[];
  /** `published`: the plugin has reported success without making a mount that this agent can see. */
  readonly step: "publishing" | "published" | "mounted";
}

/**
 * The allocations that have the volume. Without the volume's ID in the storage system, its name has to do, which can
 * also match a volume of another namespace.
 */
export function usersOf(
  { records }: Pick<MountJournal, "records">,
  volume: Pick<CSIVolumeUse, "VolumeID"> & Partial<Pick<CSIVolumeUse, "PluginID" | "ExternalID">>,
): string[] {
  const isSame = ({ VolumeID, PluginID, ExternalID }: CSIVolumeUse): boolean =>
    volume.ExternalID === undefined
      ? VolumeID === volume.VolumeID
      : PluginID === volume.PluginID && ExternalID === volume.ExternalID;
  return records.filter(({ use }) => isSame(use)).map(({ use }) => use.AllocID);
}

/** A record is written before the first call to the plugin, and removed after the last. */
export class MountJournal {
  readonly #file: string;
  #records: readonly MountRecord[];
  readonly #writes = new Mutex();

  private constructor(file: string, records: readonly MountRecord[]) {
    this.#file = file;
    this.#records = records;
  }

  /** @throws `stateUnreadable` */
  static async open(file: string, logger?: Logger): Promise<MountJournal> {
    const loss = "the node forgets its CSI mounts, so reboot it before the agent starts again";
    return new MountJournal(file, (await readState<MountRecord[]>(file, loss, logger)) ?? []);
  }

  /** What is on disk. */
  get records(): readonly MountRecord[] {
    return this.#records;
  }

  get(allocationId: string, volumeId: string): MountRecord | undefined {
    return this.#records.find(({ use }) => use.AllocID === allocationId && use.VolumeID === volumeId);
  }

  put(record: MountRecord): Promise<void> {
    return this.#replace(record.use, [record]);
  }

  remove(use: CSIVolumeUse): Promise<void> {
    return this.#replace(use, []);
  }

  #replace({ AllocID, VolumeID }: CSIVolumeUse, replacement: readonly MountRecord[]): Promise<void> {
    return this.#writes.run(async () => {
      const old = this.get(AllocID, VolumeID);
      const records = [...this.#records.filter((record) => record !== old), ...replacement];
      await writeState(this.#file, records);
      this.#records = records;
    });
  }
}
