import { connect } from "node:net";

const TIMEOUT_MS = 5000;

/** Whether a TCP connection to the port can be opened. */
export function acceptsConnection(host: string, port: number, signal?: AbortSignal): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, timeout: TIMEOUT_MS, ...(signal && { signal }) });
    const finish = (isAccepted: boolean): void => {
      socket.destroy();
      resolve(isAccepted);
    };
    socket.once("connect", () => finish(true));
    for (const failure of ["error", "timeout"]) socket.on(failure, () => finish(false));
  });
}
