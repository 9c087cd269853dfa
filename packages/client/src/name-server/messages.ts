// What the agent and the name server's process send each other. That process outlives an upgrade, so these only grow.
import type { Address } from "@steppe/sidecar";

/** Docker has a name server there, and images have that address built in. */
export const NAME_SERVER_ADDRESS = "127.0.0.11";
/** Port 53 is translated to this one, so that a task can be a name server itself. It is above the ephemeral ports. */
export const NAME_SERVER_PORT = 61_053;
export const MESSAGE_CHARACTERS_MAX = 64 * 1024 * 1024;

export interface ServedNetwork {
  /** The file of the network namespace, and the command prefix that enters it. */
  readonly file: string;
  readonly enter: readonly string[];
  readonly forwarders: readonly Address[];
  /** Each name in lower case, with its address. Without it, the earlier names stay. */
  readonly names?: readonly (readonly [string, string])[] | undefined;
}

export interface ServeResult {
  readonly file: string;
  readonly error?: string;
}

/** Each heartbeat wakes two processes, which is most of what the name server costs an idle node. */
export const HEARTBEAT_INTERVAL_MS = 3000;

/** The process sends this in that interval, also to an agent that has not started it. */
export interface Heartbeat {
  readonly pid: number;
}
