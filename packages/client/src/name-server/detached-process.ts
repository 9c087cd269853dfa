// Starts and watches a name server that outlives the agent: that of the containers, or that of an ingress proxy.
import { type ChildProcessByStdio, spawn } from "node:child_process";
import type { Readable, Writable } from "node:stream";

import { BACKGROUND, type Clock } from "@steppe/shared";
import { HEARTBEAT_MS } from "@steppe/sidecar";

export const startDetached = (
  program: string,
  args: readonly string[],
  cwd: string,
): ChildProcessByStdio<Writable, Readable, null> =>
  spawn(process.execPath, ["--max-semi-space-size=1", program, ...args], {
    cwd,
    env: {},
    detached: true,
    stdio: ["pipe", "pipe", "ignore"],
  });

/** Calls `onStall` when too many heartbeats in a row are missing. Counting them ignores a pause of the agent. */
export function watchHeartbeats(
  source: Readable,
  clock: Clock,
  missedMax: Record<"starting" | "running", number>,
  onStall: () => void,
  intervalMs = HEARTBEAT_MS,
): void {
  let remaining = missedMax.starting;
  const timer = clock.every(intervalMs, () => --remaining === 0 && onStall(), BACKGROUND);
  source.on("data", () => (remaining = missedMax.running)).on("close", () => timer.clear());
}
