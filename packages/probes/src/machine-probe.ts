import * as net from "node:net";

import { BACKGROUND, systemClock } from "@steppe/shared";

/** Other errors, such as a lack of file descriptors, say nothing about the other machine. */
const UNREACHABLE = ["EHOSTUNREACH", "ENETUNREACH", "EHOSTDOWN", "ETIMEDOUT"];

/**
 * Whether a machine's kernel responds to a TCP connection. It accepts one while the listening program is paused, and
 * refuses one while that program restarts. Both count as a response.
 */
export function probeMachine(host: string, port: number, timeoutMs: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = net.connect({ host, port }).unref();
    const finish = (responds: boolean): void => {
      timer.clear();
      socket.destroy();
      resolve(responds);
    };
    // After a stall of this process, timers run before the socket's events.
    const timer = systemClock.after(timeoutMs, () => systemClock.immediate(() => finish(false)), BACKGROUND);
    socket.once("connect", () => finish(true));
    socket.on("error", ({ code = "" }: NodeJS.ErrnoException) => finish(!UNREACHABLE.includes(code)));
  });
}
