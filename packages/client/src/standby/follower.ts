import type { NodeCallOptions } from "../servers/server-pool.js";
import type { Handover } from "./messages.js";

export interface FollowerContext extends NodeCallOptions {
  /** Call this when the servers have sent something new. */
  readonly onChange: () => void;
}

/** Keeps one part of the node's routing up to date in the standby. */
export interface Follower {
  /** False once the tasks that it works for have been removed. */
  isNeeded(): boolean;
  /** Brings the node into line with what the servers have last sent. It is called each second, and after a change. */
  step(): Promise<void>;
  stop(): Promise<Handover>;
}
