import * as http from "node:http";
import * as https from "node:https";
import type { Socket } from "node:net";
import { pipeline, type Readable, Transform } from "node:stream";

import { BACKGROUND, formatDuration, NS_PER_MS, systemClock } from "@steppe/shared";
import { connectOptions, destinationOf, type DestinationRule } from "@steppe/shared/destinations";
import { HttpsProxyAgent } from "https-proxy-agent";

import { addressForProxy, proxyAgent, proxyOf } from "./proxy.js";
import { sendBody } from "./send-body.js";

const MIB = 1024 * 1024;

export interface LimitedRequest {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** A stream cannot follow a redirect. If it fails, so does the request. */
  readonly body?: string | Readable | undefined;
  /** For the whole exchange, with its redirects and the response's body. */
  readonly timeoutMs: number;
  /** For each pause of the server. */
  readonly idleTimeoutMs?: number;
  /** The response's body fails with an error when it exceeds this. */
  readonly bytesMax: number;
  /** By default, a redirect is returned as the response. `headers` are not sent to another host. */
  readonly redirectsMax?: number;
  readonly tls?: Pick<https.RequestOptions, "ca" | "cert" | "key" | "servername" | "rejectUnauthorized">;
  /** Ignores HTTP_PROXY and HTTPS_PROXY. */
  readonly direct?: boolean;
  /** In place of the HTTP_PROXY, HTTPS_PROXY and NO_PROXY of this process. */
  readonly proxyVariables?: Readonly<Record<string, string | undefined>> | undefined;
  /** Also applies to redirects, and behind a proxy on this machine. */
  readonly destinationRule?: DestinationRule | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface LimitedResponse {
  readonly status: number;
  readonly headers: http.IncomingHttpHeaders;
  /** The caller must read it or destroy it. */
  readonly body: Readable;
}

/** Sends one request to a server outside of the cluster, with limits on time and size, through the configured proxy. */
export async function sendLimitedRequest(url: URL, request: LimitedRequest): Promise<LimitedResponse> {
  const deadlineMs = performance.now() + request.timeoutMs;
  let { headers = {} } = request;
  for (let redirects = 0; ; redirects++) {
    const response = await open(url, { ...request, headers }, deadlineMs);
    const { statusCode: status = 502, headers: received } = response;
    if (request.redirectsMax === undefined || status < 300 || status >= 400 || received.location === undefined)
      // The pipeline passes any error on to the returned stream.
      return { status, headers: received, body: pipeline(response, limitBytes(request.bytesMax), () => undefined) };
    response.destroy();
    if (redirects === request.redirectsMax) throw new Error("too many redirects");
    const next = new URL(received.location, url);
    if (next.protocol !== "http:" && next.protocol !== "https:") throw new Error(`redirected to ${next.protocol}`);
    if (next.host !== url.host) headers = {};
    url = next;
  }
}

/** A stream that fails when more than `bytesMax` bytes pass through it. */
export function limitBytes(bytesMax: number): Transform {
  let bytes = 0;
  return new Transform({
    transform(chunk: Buffer, _encoding, done) {
      bytes += chunk.length;
      if (bytes > bytesMax)
        done(new Error(`it is larger than ${bytesMax % MIB === 0 ? `${bytesMax / MIB} MiB` : `${bytesMax} bytes`}`));
      else done(null, chunk);
    },
  });
}

/** The options that lead a request to its server, through the proxy and within the destination rule. */
async function routeTo(url: URL, request: LimitedRequest): Promise<http.RequestOptions> {
  const { direct, proxyVariables, destinationRule: rule } = request;
  const checked = connectOptions(destinationOf(url), rule);
  const proxy = direct === true ? undefined : proxyOf(url, proxyVariables);
  // An idle connection of the shared agent may lead to an address that the rule refuses.
  if (proxy === undefined) return { agent: rule && false, ...checked };
  const address = rule && (await addressForProxy(url, proxy, rule));
  if (address === undefined) return { agent: proxyAgent(url, proxyVariables) };
  // Plain HTTP needs a tunnel too, because a proxy would replace the Host header with the address.
  return { agent: new TunnelAgent(proxy, address) };
}

/** Sends CONNECT with a fixed address. The Host header and the check of the certificate still use the URL's name. */
class TunnelAgent extends HttpsProxyAgent<string> {
  readonly #address: string;

  constructor(proxy: URL, address: string) {
    super(proxy);
    this.#address = address;
  }

  override connect(...[request, options]: Parameters<HttpsProxyAgent<string>["connect"]>): Promise<Socket> {
    return super.connect(request, { ...options, host: this.#address });
  }
}

async function open(url: URL, request: LimitedRequest, deadlineMs: number): Promise<http.IncomingMessage> {
  const { method = "GET", headers, body, timeoutMs, idleTimeoutMs, tls, signal } = request;
  const options = { method, headers: { "User-Agent": "steppe", ...headers }, signal, ...(await routeTo(url, request)) };
  return await new Promise((resolve, reject) => {
    const outgoing =
      url.protocol === "https:" ? https.request(url, { ...options, ...tls }) : http.request(url, options);
    let incoming: http.IncomingMessage | undefined;
    const timeOut = (afterMs: number): void =>
      void (incoming ?? outgoing).destroy(new Error(`no answer within ${formatDuration(afterMs * NS_PER_MS)}`));
    const timer = systemClock.after(deadlineMs - performance.now(), () => timeOut(timeoutMs), BACKGROUND);
    if (idleTimeoutMs !== undefined) outgoing.setTimeout(idleTimeoutMs, () => timeOut(idleTimeoutMs));
    outgoing.on("response", (response) => resolve((incoming = response)));
    outgoing.on("error", reject);
    outgoing.on("close", () => timer.clear());
    if (typeof body === "object") sendBody(body, outgoing);
    else outgoing.end(body);
  });
}
