import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";

import { nvidiaSettings, type TaskGpus } from "@steppe/drivers";
import { BACKGROUND, inBackground } from "@steppe/shared";
import { gpuIdsOf } from "@steppe/structs";

import type { HookProvider, TaskContext, TaskHook } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { errors } from "./errors.js";
import { GpuInventory } from "./gpu-inventory.js";

const UNIFIED_MEMORY_FILE = "/dev/nvidia-uvm";
/** The driver's files that belong to no single card. */
const SHARED_FILES = ["/dev/nvidiactl", UNIFIED_MEMORY_FILE, "/dev/nvidia-uvm-tools", "/dev/nvidia-modeset"];
const MODPROBE_TIMEOUT_MS = 10_000;

/** Keeps the node's NVIDIA cards in its row, and gives each task those that the scheduler has assigned to it. */
export async function gpusHook(node: NodeContext): Promise<HookProvider[]> {
  const { clock, logger } = node;
  const { enabled, ignoredIds, periodMs } = nvidiaSettings(node.config, logger);
  const inventory = new GpuInventory(ignoredIds, clock, logger);
  const refresh = async (): Promise<void> => {
    if (enabled) await inventory.refresh();
    const [row, Devices] = [node.node(), inventory.devices];
    if (!isDeepStrictEqual(Devices, row.NodeResources.Devices ?? []))
      node.changeNode({ ...row, NodeResources: { ...row.NodeResources, Devices } });
  };
  await refresh();
  const timer = clock.every(periodMs, () => inBackground(refresh()), BACKGROUND);
  const forTask = (context: TaskContext): TaskHook | undefined => {
    const ids = gpuIdsOf(context.allocation.AllocatedResources.Tasks?.[context.task.Name]);
    if (ids.length === 0) return undefined;
    let gpus: TaskGpus | undefined;
    return {
      name: "gpus",
      get gpus() {
        return gpus;
      },
      async ensure() {
        if (context.running) return;
        await refresh();
        gpus = await reserve(ids, inventory);
      },
    };
  };
  return [{ forTask, close: () => Promise.resolve(timer.clear()) }];
}

/** The numbers of the device files can change with each boot, so they are looked up for each start. */
async function reserve(ids: readonly string[], inventory: GpuInventory): Promise<TaskGpus> {
  const files = ids.flatMap((id) => {
    const { fault = "the node does not have it", minorNumber } = inventory.find(id) ?? {};
    if (fault !== "") throw Object.assign(errors.gpuUnavailable({ id, reason: fault }), { recoverable: true });
    return minorNumber === undefined ? [] : [`/dev/nvidia${minorNumber}`];
  });
  await createUnifiedMemoryFile();
  return { ids, deviceFiles: [...new Set(files), ...SHARED_FILES].filter((file) => existsSync(file)) };
}

/** The first CUDA program after a boot creates this file, but an isolated task may not (nvidia-modprobe(1)). */
function createUnifiedMemoryFile(): Promise<void> {
  if (existsSync(UNIFIED_MEMORY_FILE)) return Promise.resolve();
  return new Promise((resolve) => {
    execFile("nvidia-modprobe", ["-u", "-c=0"], { timeout: MODPROBE_TIMEOUT_MS }, () => resolve());
  });
}
