import { connect, type Socket } from "node:net";
import type { ConnectionOptions } from "node:tls";

const TIMEOUT_MS = 5000;

/** Whether a TCP connection to the port can be opened. */
export function acceptsConnection(host: string, port: number, signal?: AbortSignal): Promise<boolean> {
  return reaches(connect({ host, port, timeout: TIMEOUT_MS, ...(signal && { signal }) }), "connect");
}

/** Whether the server also has a certificate that these options accept. */
export async function completesHandshake(options: ConnectionOptions, signal: AbortSignal): Promise<boolean> {
  const tls = await import("node:tls");
  const socket = tls.connect({ ...options, timeout: TIMEOUT_MS });
  signal.addEventListener("abort", () => socket.destroy(new Error("another server was chosen")));
  return reaches(socket, "secureConnect");
}

function reaches(socket: Socket, event: string): Promise<boolean> {
  return new Promise((resolve) => {
    const finish = (isAccepted: boolean): void => {
      socket.destroy();
      resolve(isAccepted);
    };
    socket.once(event, () => finish(true));
    for (const failure of ["error", "timeout"]) socket.on(failure, () => finish(false));
  });
}
