import { Readable } from "node:stream";

import type { sendLimitedRequest } from "@steppe/api";

import { EPOCH_MS, type SimulatedProcess } from "../process.js";
import type { Alert } from "./model.js";

const TRAVEL_MS = 100;
const ALERT = /^((?:NOW |STILL )?[A-Z]+): (.*)\n {2}(On and off )?\w+ (.{16}) UTC(?: to (.{16}) UTC)?/gm;

const secondsOf = (minute: string): number => (Date.parse(`${minute}Z`) - EPOCH_MS) / 1000;

/** A webhook that takes the format of ntfy. No request leaves the simulation. */
export class SimulatedReceiver {
  mode: "works" | "refuses" | "is silent" | "accepts, and its responses are lost" = "works";

  constructor(private readonly onAlert: (summary: string, alert: Alert) => void) {}

  clientFor(process: SimulatedProcess): typeof sendLimitedRequest {
    return async (_url, { body, timeoutMs, signal }) => {
      await process.sleep(TRAVEL_MS);
      signal?.throwIfAborted();
      const { mode } = this;
      if (mode !== "refuses" && mode !== "is silent" && typeof body === "string") this.#accept(body);
      const isAnswered = mode === "works" || mode === "refuses";
      await process.sleep(isAnswered ? TRAVEL_MS : timeoutMs);
      if (!isAnswered) throw new Error("no answer within the timeout");
      return { status: mode === "works" ? 200 : 503, headers: {}, body: Readable.from([]) };
    };
  }

  #accept(message: string): void {
    for (const [, label = "", summary = "", onAndOff, since = "", to] of message.matchAll(ALERT)) {
      const times = { sinceSeconds: secondsOf(since), toSeconds: to === undefined ? undefined : secondsOf(to) };
      this.onAlert(summary, { label, ...times, isOnAndOff: onAndOff !== undefined });
    }
  }
}
