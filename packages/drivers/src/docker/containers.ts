import { type Engine, engineStatus } from "../engine/engine.js";

/** Newer engines tell them by network only. */
interface Addresses {
  readonly IPAddress?: string;
  readonly GlobalIPv6Address?: string;
}

/** What is read of the Engine's "Inspect a container". */
export interface ContainerState {
  readonly Id: string;
  readonly State: {
    readonly Status: string;
    readonly Running: boolean;
    readonly OOMKilled?: boolean;
    readonly ExitCode: number;
    readonly Error?: string;
    /** Of its first process, on the Engine's machine. */
    readonly Pid?: number;
  };
  readonly NetworkSettings?: Addresses & { readonly Networks?: Readonly<Record<string, Addresses>> | null };
  readonly Config: { readonly Tty?: boolean; readonly Labels?: Record<string, string> | null };
}

/** In the Engine's default network, else in the first that it is in; empty where it has none of its own. */
export function addressOf({ NetworkSettings: settings = {} }: ContainerState, field: keyof Addresses): string {
  const networks = Object.values(settings.Networks ?? {});
  return [settings, ...networks].map((addresses) => addresses[field]).find(Boolean) ?? "";
}

/** By id or name; undefined where there is none. */
export async function inspectContainer(engine: Engine, id: string): Promise<ContainerState | undefined> {
  try {
    return await engine.json<ContainerState>({ path: `/containers/${encodeURIComponent(id)}/json` });
  } catch (error) {
    if (engineStatus(error) === 404) return undefined;
    throw error;
  }
}

/** Ends it, if need be; by id or name. Resolves too where there is none. */
export async function removeContainer(engine: Engine, id: string): Promise<void> {
  try {
    await engine.json({ method: "DELETE", path: `/containers/${encodeURIComponent(id)}?force=1&v=1` });
  } catch (error) {
    if (engineStatus(error) !== 404) throw error;
  }
}
