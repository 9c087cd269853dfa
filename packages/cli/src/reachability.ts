import { connect, type Socket, type TcpNetConnectOpts } from "node:net";
import type { ConnectionOptions } from "node:tls";

const TIMEOUT_MS = 5000;

/** Whether a TCP connection to the port can be opened. */
export async function acceptsConnection(host: string, port: number): Promise<boolean> {
  return (await connectedIp({ host, port })) !== undefined;
}

/** The IP address that has accepted a TCP connection, if any has. */
export function connectedIp(options: TcpNetConnectOpts, signal?: AbortSignal): Promise<string | undefined> {
  return reaches(connect({ ...options, timeout: TIMEOUT_MS }), "connect", signal);
}

/** Like `connectedIp`, but the server must also have a certificate that these options accept. */
export async function handshakenIp(options: ConnectionOptions, signal: AbortSignal): Promise<string | undefined> {
  const tls = await import("node:tls");
  return reaches(tls.connect({ ...options, timeout: TIMEOUT_MS }), "secureConnect", signal);
}

function reaches(socket: Socket, event: string, signal?: AbortSignal): Promise<string | undefined> {
  return new Promise((resolve) => {
    const finish = (ip: string | undefined): void => {
      signal?.removeEventListener("abort", fail);
      socket.destroy();
      resolve(ip);
    };
    const fail = (): void => finish(undefined);
    socket.once(event, () => finish(socket.remoteAddress));
    socket.on("error", fail).on("timeout", fail);
    if (signal?.aborted) fail();
    else signal?.addEventListener("abort", fail);
  });
}
