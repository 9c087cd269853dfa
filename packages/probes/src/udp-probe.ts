import { createSocket } from "node:dgram";
import { isIPv6 } from "node:net";

import { systemClock } from "@steppe/shared";

import { respondedFinding, type ProbeFinding, unreachable } from "./finding.js";

/**
 * Sends an empty datagram. A reply passes, and so does silence, because few services reply to one. The probe fails if
 * the host reports that the port is unreachable.
 */
export function probeUdp(host: string, port: number, timeoutMs: number, signal: AbortSignal): Promise<ProbeFinding> {
  return new Promise((resolve) => {
    const socket = createSocket({ type: isIPv6(host) ? "udp6" : "udp4", signal });
    let found: ProbeFinding | undefined;
    const end = (result: ProbeFinding): void => {
      if (found !== undefined) return;
      found = result;
      socket.close();
    };
    const timer = systemClock.after(timeoutMs, () => end(respondedFinding("passing")));
    // The signal closes the socket too.
    socket.once("close", () => {
      timer.clear();
      resolve(found ?? unreachable("the check was stopped"));
    });
    socket.once("message", () => end(respondedFinding("passing")));
    socket.on("error", (error) => end(unreachable(error.message)));
    socket.once("connect", () => socket.send(""));
    socket.connect(port, host);
  });
}
