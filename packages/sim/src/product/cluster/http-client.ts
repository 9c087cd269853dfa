import { Readable } from "node:stream";

import {
  aborted,
  type JsonRequest,
  type JsonResponse,
  type JsonTransport,
  readJsonResponse,
  timedOut,
  unreachable,
} from "@steppe/api";
import { type ApiResponse, bodyText, makeRequest } from "@steppe/pipeline";
import { inBackground, type Random } from "@steppe/shared";

import { exponential } from "../../faults.js";
import type { SimulatedProcess } from "../../process.js";
import type { Servers } from "./servers.js";

/** How soon a client notices that the server's process has died. */
const POLL_MS = 1000;

/** A client's HTTP connections to the servers, on the simulated network. */
export class SimulatedHttpClient implements JsonTransport {
  /** Called for each request that has succeeded. */
  onSuccess: ((request: JsonRequest) => void) | undefined;
  readonly #servers: Servers;
  readonly #process: SimulatedProcess;
  readonly #random: Random;
  readonly #isCutOff: () => boolean;

  constructor(servers: Servers, process: SimulatedProcess, random: Random, isCutOff = (): boolean => false) {
    this.#servers = servers;
    this.#process = process;
    this.#random = random;
    this.#isCutOff = isCutOff;
  }

  async request<T>(request: JsonRequest): Promise<JsonResponse<T>> {
    const response = await this.#exchange(request);
    if (response.status === 200) this.onSuccess?.(request);
    const headers = Object.entries(response.headers).map(([name, value]) => [name.toLowerCase(), value] as const);
    return readJsonResponse(request, response.status, Object.fromEntries(headers), await bodyText(response, Infinity));
  }

  async stream(request: JsonRequest): Promise<Readable> {
    const response = await this.#exchange(request);
    const text = await bodyText(response, Infinity);
    // This throws the error that the real transport has for the status.
    if (response.status !== 200) readJsonResponse(request, response.status, {}, text);
    return Readable.from([Buffer.from(text)]);
  }

  close(): void {
    // No connection stays open.
  }

  #exchange(request: JsonRequest): Promise<ApiResponse> {
    const { method, path: url, address, signal, timeoutMs } = request;
    if (signal?.aborted) return Promise.reject(aborted(request));
    const body = request.body === undefined ? undefined : Buffer.from(JSON.stringify(request.body));
    const headers = Object.fromEntries(Object.entries(request.headers ?? {}).map(([k, v]) => [k.toLowerCase(), v]));
    const connection = new AbortController();
    return new Promise((resolve, reject) => {
      let isOver = false;
      const finish = (): void => {
        isOver = true;
        timeout.clear();
        signal?.removeEventListener("abort", onAbort);
      };
      const fail = (error: Error): void => {
        finish();
        reject(error);
        connection.abort(error);
      };
      const onAbort = (): void => fail(aborted(request));
      const timeout = this.#process.after(timeoutMs, () => fail(timedOut(request, timeoutMs)));
      signal?.addEventListener("abort", onAbort);
      const arrive = (): void => {
        const program = this.#servers.programOf(this.#servers.at(address));
        const apis = program?.parts?.apis;
        if (!program || !apis) return fail(unreachable(request, new Error("connection refused")));
        const { process } = program.opened;
        const watch = (): void => {
          if (isOver) return;
          if (process.alive || this.#isCutOff()) this.#process.after(POLL_MS, watch);
          else fail(unreachable(request, new Error("connection reset")));
        };
        this.#process.after(POLL_MS, watch);
        // A request that has arrived is served even if its client has given up, as after a pause of the server.
        const serve = async (): Promise<void> => {
          const parsed = makeRequest({ method, url, headers, body }, connection);
          const response = await (apis.find(parsed.path)?.(parsed) ?? apis.notFound(parsed.path));
          if (process.alive)
            this.#travel(
              () => isOver,
              () => (finish(), resolve(response)),
            );
        };
        process.after(0, () => inBackground(serve()));
      };
      this.#travel(() => isOver, arrive);
    });
  }

  /** Like TCP, it sends again until the link is back or the connection has been closed. */
  #travel(isClosed: () => boolean, onArrival: () => void, delayMs = exponential(this.#random, 1)): void {
    this.#process.after(delayMs, () => {
      if (isClosed()) return;
      if (this.#isCutOff()) this.#travel(isClosed, onArrival, POLL_MS);
      else onArrival();
    });
  }
}
