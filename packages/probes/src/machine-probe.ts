import * as net from "node:net";

import { BACKGROUND, systemClock } from "@steppe/shared";

/** Other errors, such as a lack of file descriptors, say nothing about the other machine. */
const UNREACHABLE = ["EHOSTUNREACH", "ENETUNREACH", "EHOSTDOWN", "ETIMEDOUT"];
/** The kernel repeats a lost packet only after a second, which is longer than most callers wait. */
const ATTEMPTS = 3;

/**
 * Whether a machine's kernel responds to a TCP connection. It accepts one while the listening program is paused, and
 * refuses one while that program restarts. Both count as a response, unless it `mustAccept`.
 */
export function probeMachine(
  host: string,
  port: number,
  timeoutMs: number,
  { mustAccept = false } = {},
): Promise<boolean> {
  return new Promise((resolve) => {
    const sockets: net.Socket[] = [];
    const finish = (responds: boolean): void => {
      for (const one of [timer, retries]) one.clear();
      for (const socket of sockets) socket.destroy();
      resolve(responds);
    };
    const attempt = (): void => {
      const socket = net.connect({ host, port }, () => finish(true)).unref();
      socket.on("error", ({ code = "" }: NodeJS.ErrnoException) => finish(!mustAccept && !UNREACHABLE.includes(code)));
      if (sockets.push(socket) === ATTEMPTS) retries.clear();
    };
    const retries = systemClock.every(timeoutMs / ATTEMPTS, attempt, BACKGROUND);
    // After a stall of this process, timers run before the socket's events.
    const timer = systemClock.after(timeoutMs, () => systemClock.immediate(() => finish(false)), BACKGROUND);
    attempt();
  });
}
