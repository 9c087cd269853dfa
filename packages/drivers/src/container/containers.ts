import { resolve as resolvePath } from "node:path";

import type { ContainerLocation, TaskConfig, TaskLocation } from "../contract/driver.js";
import { type Engine, engineStatus } from "../engine/engine.js";

/** The same label as in Nomad, because log shippers and operators select containers by it. */
export const ALLOCATION_LABEL = "com.hashicorp.nomad.alloc_id";
export const OWNER_LABEL = "steppe.owner";

/** The same name as in Nomad, because operators and scripts search for it. */
export function containerName(task: Pick<TaskConfig, "taskName" | "allocationId">): string {
  return `${task.taskName.replace(/[^A-Za-z0-9_.-]/g, "_")}-${task.allocationId}`;
}

/** Newer engines report addresses only under `Networks`. */
interface Addresses {
  readonly IPAddress?: string;
  readonly GlobalIPv6Address?: string;
}

/** The fields of the engine's "Inspect a container" response that the driver uses. */
export interface ContainerState {
  readonly Id: string;
  /** The image's ID. */
  readonly Image: string;
  readonly State: {
    readonly Status: string;
    readonly Running: boolean;
    readonly OOMKilled?: boolean;
    readonly ExitCode: number;
    readonly StartedAt?: string;
    readonly FinishedAt?: string;
    readonly Error?: string;
    /** The PID of the container's first process, on the engine's host. */
    readonly Pid?: number;
  };
  readonly NetworkSettings?: Addresses & { readonly Networks?: Readonly<Record<string, Addresses>> | null };
  readonly Config: { readonly Tty?: boolean; readonly User?: string; readonly Labels?: Record<string, string> | null };
  readonly HostConfig?: { readonly UsernsMode?: string; readonly Memory?: number; readonly MemorySwap?: number };
}

/** The container's address in the default network, or else in its first network. Empty if it has none. */
export function addressOf({ NetworkSettings: settings = {} }: ContainerState, field: keyof Addresses): string {
  const networks = Object.values(settings.Networks ?? {});
  return [settings, ...networks].map((addresses) => addresses[field]).find(Boolean) ?? "";
}

/** A container's `StartedAt` or `FinishedAt`. An engine gives the year 1 for what has not happened. */
export function engineTimeMs(text: string | undefined): number | undefined {
  const timeMs = Date.parse(text ?? "");
  return timeMs > 0 ? timeMs : undefined;
}

/** The container was created, and has never run. Podman has a second word for that. */
export const isUnstarted = ({ State: { Status } }: ContainerState): boolean =>
  Status === "created" || Status === "configured";

export function containerLocation(
  engine: Engine,
  container: Pick<ContainerLocation, "id" | "pid" | "isLocal">,
): TaskLocation {
  // The other process has another working directory.
  const files = (["ca", "cert", "key"] as const).flatMap((name) => {
    const file = engine.tls?.[name];
    return file ? [[name, resolvePath(file)] as const] : [];
  });
  const tls = engine.tls && { ...Object.fromEntries(files), verify: engine.tls.verify };
  return { container: { ...container, endpoint: engine.endpoint, tls } };
}

/** Looks a container up by ID or name. Returns undefined if it does not exist. */
export async function inspectContainer(engine: Engine, id: string): Promise<ContainerState | undefined> {
  try {
    return await engine.json<ContainerState>({ path: `/containers/${encodeURIComponent(id)}/json` });
  } catch (error) {
    if (engineStatus(error) === 404) return undefined;
    throw error;
  }
}

/** Removes a container by ID or name, and kills it if it is running. Succeeds if it does not exist. */
export async function removeContainer(engine: Engine, id: string): Promise<void> {
  try {
    await engine.json({ method: "DELETE", path: `/containers/${encodeURIComponent(id)}?force=1&v=1` });
  } catch (error) {
    if (engineStatus(error) !== 404) throw error;
  }
}
