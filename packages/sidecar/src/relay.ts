import type { Socket } from "node:net";

/** How long a socket whose counterpart has failed may make no progress with the data that is still buffered for it. */
const FLUSH_TIMEOUT_MS = 30_000;

/** A collection of the young heap takes under a millisecond, and these bytes take about twenty. */
const COLLECT_AFTER_BYTES = 4 * 1024 * 1024;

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
  from.once("close", closeOther).on("data", countGarbage).pipe(to);
}

let garbageBytes = 0;

/**
 * Node allocates a buffer for each read, and V8 lets about 60 MB of them pile up before it collects. That would take
 * a sidecar beyond its 128 MB during a long transfer. `gc` exists with the flag `--expose-gc`.
 */
function countGarbage({ length }: Buffer): void {
  garbageBytes += length;
  if (garbageBytes < COLLECT_AFTER_BYTES) return;
  garbageBytes = 0;
  (globalThis.gc as ((options: { type: "minor" }) => void) | undefined)?.({ type: "minor" });
}
