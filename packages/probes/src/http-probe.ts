import * as http from "node:http";
import * as https from "node:https";

import { systemClock } from "@steppe/shared";
import { connectOptions, destinationOf, type DestinationRule } from "@steppe/shared/destinations";

import { type ProbeFinding, unreachable } from "./finding.js";
import { tlsOptions, type TlsProbe } from "./tls.js";

export interface HttpProbe extends TlsProbe {
  readonly url: string;
  readonly method: string;
  readonly headers: Readonly<Record<string, readonly string[] | null>>;
  readonly body: string;
  /** How much of the response body is returned. 3 KB by default. */
  readonly outputBytesMax?: number;
  /** How many consecutive redirects are followed. None by default. */
  readonly redirectsMax?: number;
  /** Also applies to redirects. */
  readonly destinationRule?: DestinationRule | undefined;
}

const OUTPUT_BYTES = 3072;

/** Status 2xx is passing and 429 a warning. The timeout covers all redirects together. */
export function probeHttp(probe: HttpProbe, timeoutMs: number, signal: AbortSignal): Promise<ProbeFinding> {
  const { url, method, body } = probe;
  const startMs = performance.now();
  return new Promise((resolve) => {
    const secure = url.startsWith("https:");
    let request: http.ClientRequest;
    try {
      const destination = destinationOf(new URL(url));
      request = (secure ? https : http).request(url, {
        method,
        headers: {
          "User-Agent": "Steppe Health Check",
          Accept: "text/plain, text/*, */*",
          Connection: "close",
          ...sentHeaders(probe.headers),
        },
        agent: false,
        // Health pages are often sloppy, with bare newlines for example. The connection carries nothing else.
        insecureHTTPParser: true,
        signal,
        ...connectOptions(destination, probe.destinationRule),
        // Always set the server name, because Node.js would otherwise take it from the Host header.
        ...(secure && tlsOptions(probe, destination.host)),
      });
    } catch (error) {
      // The URL or a header is invalid, or the address is not permitted.
      return resolve(unreachable((error as Error).message));
    }
    const timer = systemClock.after(timeoutMs, () => request.destroy(new Error(`no answer within ${timeoutMs} ms`)));
    const finish = (result: ProbeFinding | Promise<ProbeFinding>): void => {
      timer.clear();
      resolve(result);
    };
    let received: http.IncomingMessage | undefined;
    request.on("error", (error) => {
      // Bytes after a complete response, such as the body of a 204, do not change the result.
      if (!received?.complete) finish(unreachable(error.message));
    });
    request.on("response", (response) => {
      received = response;
      const next = redirected(probe, response);
      if (next === undefined) return readResponse(response, probe.outputBytesMax ?? OUTPUT_BYTES, finish);
      const remainingMs = Math.max(1, Math.round(timeoutMs - (performance.now() - startMs)));
      finish(probeHttp(next, remainingMs, signal));
      request.destroy();
    });
    request.end(body === "" ? undefined : body);
  });
}

/**
 * A request has one Host header (RFC 9112 3.2), and Node.js accepts only a string for it, so the first value is used.
 */
function sentHeaders(headers: HttpProbe["headers"]): http.OutgoingHttpHeaders {
  return Object.fromEntries(
    Object.entries(headers)
      .filter(([, values]) => values !== null && values.length > 0)
      .map(([name, values]) => [name, name.toLowerCase() === "host" ? values?.[0] : [...(values ?? [])]]),
  );
}

/** Headers that are dropped when a redirect leads to another host. */
const HOST_HEADERS: ReadonlySet<string> = new Set(["authorization", "cookie", "host"]);

/** The next request, if the response is a redirect that may be followed (RFC 9110 15.4). */
function redirected(probe: HttpProbe, { statusCode = 0, headers }: http.IncomingMessage): HttpProbe | undefined {
  const { url, redirectsMax = 0, method } = probe;
  const { location } = headers;
  if (redirectsMax === 0 || ![301, 302, 303, 307, 308].includes(statusCode)) return undefined;
  if (location === undefined || !URL.canParse(location, url)) return undefined;
  const next = new URL(location, url);
  const headerEntries = Object.entries(probe.headers).filter(
    ([name]) => next.host === new URL(url).host || !HOST_HEADERS.has(name.toLowerCase()),
  );
  const keepsMethod = statusCode >= 307 || method === "HEAD";
  return {
    ...probe,
    url: next.href,
    headers: Object.fromEntries(headerEntries),
    redirectsMax: redirectsMax - 1,
    ...(keepsMethod ? {} : { method: "GET", body: "" }),
  };
}

function readResponse(response: http.IncomingMessage, bytesMax: number, finish: (found: ProbeFinding) => void): void {
  const { statusCode: code = 0, statusMessage: message = "" } = response;
  let text = "";
  response.setEncoding("utf8");
  response.on("data", (chunk: string) => {
    if (text.length < bytesMax) text += chunk;
  });
  // A connection that breaks during the response is reported by the request's "error" event.
  response.on("error", () => undefined);
  response.on("close", () => {
    const status = code >= 200 && code < 300 ? "passing" : code === 429 ? "warning" : "critical";
    finish({ status, reached: true, code, message, detail: text.slice(0, bytesMax) });
  });
}
