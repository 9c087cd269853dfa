import * as net from "node:net";
import { addAbortSignal } from "node:stream";
import * as tls from "node:tls";

import { systemClock } from "@steppe/shared";

import { respondedFinding, type ProbeFinding, unreachable } from "./finding.js";
import { tlsOptions, type TlsProbe } from "./tls.js";

/** Passes if the connection is accepted and, with `secure`, the certificate is valid. */
export function probeTcp(
  host: string,
  port: number,
  timeoutMs: number,
  signal?: AbortSignal,
  secure?: TlsProbe,
): Promise<ProbeFinding> {
  return new Promise((resolve) => {
    const target = { host, port };
    const socket = secure === undefined ? net.connect(target) : tls.connect({ ...target, ...tlsOptions(secure, host) });
    // With the option `signal`, Node.js would keep each socket for as long as the check's signal exists.
    if (signal) addAbortSignal(signal, socket);
    const finish = (result: ProbeFinding): void => {
      timer.clear();
      socket.destroy();
      resolve(result);
    };
    const timer = systemClock.after(timeoutMs, () => finish(unreachable(`no connection within ${timeoutMs} ms`)));
    socket.once(secure === undefined ? "connect" : "secureConnect", () => finish(respondedFinding("passing")));
    socket.on("error", (error: Error) => finish(unreachable(error.message)));
  });
}
