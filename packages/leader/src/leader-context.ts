import type { ServerConfig, ServerContext } from "@steppe/server-context";
import type { Change } from "@steppe/state";

/** The part of `ServerContext` that the leader loops use, so that tests can supply less. */
export type LeaderContext = Pick<ServerContext, "state" | "clock" | "random" | "logger" | "propose"> & {
  readonly metrics: Pick<ServerContext["metrics"], "increment" | "sample">;
  readonly config: Pick<ServerConfig, "settings">;
};

/** Runs only on the leader; `start` rebuilds everything from state. */
export interface LeaderLoop {
  start(): void;
  stop(): void;
  /** Called for every log entry that is applied while the loop runs. */
  observe?(changes: readonly Change[], index: number): void;
}
