import { inBackground } from "@steppe/shared";

import type { HookProvider } from "../hook.js";
import type { NodeContext, VolumeContext } from "../node-context.js";
import { PluginHook, removeSockets } from "./plugin-hook.js";
import { releaseVolume } from "./release.js";
import { csiVolumeIds, VolumeHook } from "./volume-hook.js";

/** Gives tasks with a `csi_plugin` block their directories, probes them, and reports them in the node's row. */
export function csiPluginHook(node: NodeContext): HookProvider {
  /** The socket directories of the allocations that have not finished. */
  const sockets = new Set<string>();
  return {
    forAllocation: (context) =>
      context.group.Tasks.some((task) => task.CSIPluginConfig) ? new PluginHook(node, context, sockets) : undefined,
    sweep: () => removeSockets(node, sockets),
  };
}

/** Claims, stages and publishes a group's CSI volumes before its tasks start, and releases them afterwards. */
export function csiVolumeHook(node: VolumeContext): HookProvider {
  return {
    forAllocation: (context) => (csiVolumeIds(context).length > 0 ? new VolumeHook(node, context) : undefined),
    sweep: (isLive) => {
      for (const { use } of node.csi.journal.records)
        if (!isLive(use.AllocID))
          inBackground(releaseVolume(node, { AllocID: use.AllocID, VolumeID: use.VolumeID, IsOrphan: true }));
      return Promise.resolve();
    },
  };
}
