import { connect } from "node:http2";

import { systemClock } from "@steppe/shared";

import { respondedFinding, type ProbeFinding, unreachable } from "./finding.js";
import { tlsOptions, type TlsProbe } from "./tls.js";

export interface Http2Probe extends TlsProbe {
  /** `host:port`. */
  readonly address: string;
  readonly tls: boolean;
}

/** Passes if the server acknowledges a PING (RFC 9113 6.7). */
export function probeHttp2(probe: Http2Probe, timeoutMs: number, signal: AbortSignal): Promise<ProbeFinding> {
  const { address, tls } = probe;
  return new Promise((resolve) => {
    const url = new URL(`${tls ? "https" : "http"}://${address}`);
    const session = connect(url, tls ? tlsOptions(probe, url.hostname.replace(/^\[|\]$/g, "")) : {});
    const finish = (result: ProbeFinding): void => {
      timer.clear();
      signal.removeEventListener("abort", stop);
      session.destroy();
      resolve(result);
    };
    const stop = (): void => finish(unreachable("the check was stopped"));
    const timer = systemClock.after(timeoutMs, () => finish(unreachable(`no answer within ${timeoutMs} ms`)));
    signal.addEventListener("abort", stop, { once: true });
    session.on("error", (error: Error) => finish(unreachable(error.message)));
    session.once("close", () => finish(unreachable("the connection was closed")));
    session.once("connect", () => {
      session.ping((error) => finish(error === null ? respondedFinding("passing") : unreachable(error.message)));
    });
  });
}
