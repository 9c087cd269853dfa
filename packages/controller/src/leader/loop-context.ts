import type { ServerContext } from "@steppe/server-context";

/** The part of the server context that the leader loops use. */
export type LoopContext = Pick<ServerContext, "state" | "clock" | "random" | "logger" | "propose">;

/** The maximum number of rows in one command. A larger entry would delay other writes. */
export const ROWS_PER_COMMAND = 500;

/** The timer resolution for a deadline of this length. */
export const resolutionOf = (spanMs: number): number => Math.min(1000, Math.max(20, Math.round(spanMs / 50)));
