import type { VolumeContext } from "@steppe/client";
import { SteppeError } from "@steppe/shared";
import type { CSIVolumeUse } from "@steppe/structs";

import type { SimulatedProcess } from "../../process.js";
import type { Machine } from "./machine.js";
import type { StorageSystem } from "./storage-system.js";

const MOUNT_MS = 100;

/** The node half of the CSI plugin, with the agent's journal of mounts. A task's mount is the name of its disk. */
export function simulatedMounts(
  machine: Machine,
  agent: SimulatedProcess,
  storage: StorageSystem,
): VolumeContext["csi"] {
  const { volumeUses, mounted } = machine;
  const recordOf = (use: CSIVolumeUse) => ({ use, staging: "", step: "mounted" as const });
  const absent = (): never => {
    throw new Error("simulated volumes do not grow");
  };
  return {
    signal: new AbortController().signal,
    releases: new Set(),
    plugins: { find: absent },
    journal: {
      get records() {
        return [...volumeUses.values()].map(recordOf);
      },
      get: (allocationId) => {
        const use = volumeUses.get(allocationId);
        return use && recordOf(use);
      },
    },
    mounter: {
      target: ({ ExternalID }) => ExternalID,
      isPublished: (allocationId) => Promise.resolve(mounted.has(allocationId)),
      publish: async (use, cancel) => {
        cancel.throwIfAborted();
        const { AllocID, ExternalID } = use;
        if ([...volumeUses.values()].some((other) => other.ExternalID === ExternalID && other.AllocID !== AllocID))
          throw new SteppeError("csiVolumeBusy", "another allocation of this node has the volume", 409);
        volumeUses.set(AllocID, use);
        await agent.sleep(MOUNT_MS);
        if (!storage.isAttached(ExternalID, machine.name)) throw new Error(`${ExternalID} is not attached`);
        mounted.add(AllocID);
      },
      unpublish: async ({ AllocID }) => {
        await agent.sleep(MOUNT_MS);
        mounted.delete(AllocID);
        volumeUses.delete(AllocID);
      },
      expand: absent,
    },
  };
}
