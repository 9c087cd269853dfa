import { createSocket } from "node:dgram";
import { isIPv6 } from "node:net";

import type { Clock } from "@steppe/shared";
import type { Address } from "@steppe/sidecar";

const TIMEOUT_MS = 3_000;

/** Sends a DNS query to the agent's own listener. Resolves with undefined if that does not answer. */
export function queryCatalog(listener: Address, query: Buffer, clock: Clock): Promise<Buffer | undefined> {
  const host = { "0.0.0.0": "127.0.0.1", "::": "::1" }[listener.host] ?? listener.host;
  const socket = createSocket(isIPv6(host) ? "udp6" : "udp4").unref();
  return new Promise((resolve) => {
    const finish = (response?: Buffer): void => {
      timer.clear();
      socket
        .removeAllListeners()
        .on("error", () => undefined)
        .close();
      resolve(response);
    };
    const timer = clock.after(TIMEOUT_MS, () => finish());
    socket.on("error", () => finish()).on("message", finish);
    socket.send(query, listener.port, host);
  });
}
