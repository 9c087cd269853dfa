import type { ReadView } from "@steppe/state";
import type { Allocation, ControllerHost, Task } from "@steppe/structs";

import type { HostActionLaunch } from "../schemas/hosts.js";
import { launchSecret } from "../tokens.js";
import { VCPU_UNITS } from "./host-node.js";

/** The job metadata keys for the build's ID and for the lifetime of an instance. */
export const BUILD_META = "controller.build_id";
export const RUNTIME_META = "controller.runtime_ttl";

const MIB = 1024 * 1024;

/** The reason why a host cannot run an allocation, or undefined if it can. A host runs one container per allocation. */
export function whyUnlaunchable(alloc: Allocation): string | undefined {
  const tasks = tasksOf(alloc);
  if (tasks.length !== 1) return `A host runs groups of one task: ${alloc.TaskGroup} has ${tasks.length}`;
  if (tasks[0]?.Driver !== "docker")
    return `A host runs only containers: task ${tasks[0]?.Name} uses driver ${tasks[0]?.Driver}`;
  return undefined;
}

const tasksOf = (alloc: Allocation): readonly Task[] =>
  alloc.Job.TaskGroups.find(({ Name }) => Name === alloc.TaskGroup)?.Tasks ?? [];

/**
 * The order to launch an allocation. A job that does not belong to an engine is launched from its task's settings. With
 * `useSecret`, `LAUNCH_ID` is a secret instead of the allocation's ID, which many callers can read.
 */
export function launchOf(
  view: ReadView,
  host: ControllerHost,
  alloc: Allocation,
  useSecret: boolean,
): HostActionLaunch {
  const [task] = tasksOf(alloc);
  const { image, ...config } = (task?.Config ?? {}) as { image?: unknown } & Record<string, unknown>;
  const engine = view.get("engines", alloc.JobID);
  const buildID = alloc.Job.Meta?.[BUILD_META] ?? "";
  const runtime = runtimeSeconds(alloc);
  const resources = alloc.AllocatedResources.Tasks?.[task?.Name ?? ""];
  const env = {
    ENGINE_ID: alloc.JobID,
    BUILD_ID: buildID,
    LAUNCH_ID: useSecret ? launchSecret(host, alloc.ID) : alloc.ID,
    HOST_ID: host.ID,
    RUNTIME_TTL: String(runtime),
    ...task?.Env,
  };
  return {
    buildId: buildID,
    containerConfig: config,
    containerType: engine === undefined ? "service" : "engine",
    dockerImage: typeof image === "string" ? image : "",
    engineId: alloc.JobID,
    env: Object.entries(env).map(([key, value]) => ({ key, value })),
    launchId: alloc.ID,
    name: engine?.Name || alloc.Name,
    runtime: "",
    runtimeTTL: runtime,
    softMinMemory: (resources?.Memory.MemoryMB ?? 0) * MIB,
    softMinvCPU: Math.round(((resources?.Cpu.CpuShares ?? 0) * 1024) / VCPU_UNITS),
  };
}

/** An allocation's maximum runtime in seconds, or 0 if it is unlimited. */
export const runtimeSeconds = (alloc: Allocation): number => Number(alloc.Job.Meta?.[RUNTIME_META] ?? 0);
