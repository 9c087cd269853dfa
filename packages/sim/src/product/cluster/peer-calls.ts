import { Readable } from "node:stream";

import { bufferResponse, toWireResponse, type WireRequest, type WireResponse } from "@steppe/pipeline";
import { errorMessage, inBackground, SteppeError } from "@steppe/shared";

import type { Network } from "../../network.js";
import type { SimulatedProcess } from "../../process.js";

/** How soon a caller notices that the other process has died. */
const POLL_MS = 500;

interface Caller {
  readonly id: number;
  readonly process: SimulatedProcess;
}

/** A request from one server to another. Like the RPC transport, it rejects with `notSent` if a retry is safe. */
export async function callPeer(
  network: Network,
  from: Caller,
  to: number,
  request: WireRequest,
  signal: AbortSignal = new AbortController().signal,
): Promise<WireResponse> {
  const target = await network.hop(from.process, from.id, to).catch((error: unknown) => {
    throw new SteppeError("notSent", errorMessage(error), 500);
  });
  return await new Promise((resolve, reject) => {
    const lose = (): void => reject(new Error("the connection is lost"));
    const watch = (): void => (target.process.alive ? void (timer = from.process.after(POLL_MS, watch)) : lose());
    let timer = from.process.after(POLL_MS, watch);
    const serve = async (): Promise<void> => {
      // As on a real connection, each attempt has its own signal. `AbortSignal.any` would keep the run in memory.
      const attempt = new AbortController();
      const abort = (): void => attempt.abort(signal.reason);
      if (signal.aborted) abort();
      signal.addEventListener("abort", abort);
      const response = await target.handlers.onRequest(request, { signal: attempt.signal });
      signal.removeEventListener("abort", abort);
      const whole = toWireResponse(await bufferResponse(response));
      const body = response.body instanceof Readable ? Readable.from([whole.body], { objectMode: false }) : whole.body;
      if (!target.process.alive) return;
      timer.clear();
      await network.hop(from.process, from.id, to).then(() => resolve({ ...whole, body }), lose);
    };
    target.process.after(0, () => inBackground(serve()));
  });
}
