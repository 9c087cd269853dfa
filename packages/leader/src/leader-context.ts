import type { ServerConfig, ServerContext } from "@steppe/access";
import type { Change } from "@steppe/state";

/** What the leader loops use of the server. `ServerContext` is one; tests make do with less. */
export type LeaderContext = Pick<ServerContext, "state" | "clock" | "random" | "logger" | "propose"> & {
  readonly metrics: Pick<ServerContext["metrics"], "increment">;
  readonly config: Pick<ServerConfig, "settings">;
};

/** Runs only on the leader; `start` rebuilds everything from state. */
export interface LeaderLoop {
  start(): void;
  stop(): void;
  /** Told of every entry that is applied while it runs. */
  observe?(changes: readonly Change[], index: number): void;
}
