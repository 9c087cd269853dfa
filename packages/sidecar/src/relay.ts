import type { Socket } from "node:net";

/** How long a socket whose counterpart has failed may make no progress with the data that is still buffered for it. */
const FLUSH_TIMEOUT_MS = 30_000;

/** Keep-alive probes find the peers that vanished with their machine. */
export const SOCKET_OPTIONS = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 60_000 } as const;

/** For sockets whose failure is handled when they close. */
export const ignoreError = (): void => undefined;

/**
 * Copies bytes in both directions, with back-pressure. The end of one direction leaves the other open. If one socket
 * fails, the other gets what has already been read, and is then closed.
 */
export function relay(one: Socket, other: Socket): void {
  forward(one, other);
  forward(other, one);
}

function forward(from: Socket, to: Socket): void {
  from.allowHalfOpen = true;
  const closeOther = (): void => {
    if (to.destroyed) return;
    to.setTimeout(FLUSH_TIMEOUT_MS, () => to.destroy());
    to.destroySoon();
  };
  if (from.destroyed) return closeOther();
  from.once("close", closeOther).pipe(to);
}
