import { httpErrors } from "../errors.js";
import { bodyText, indexOf, makeRequest } from "../messages/api-message.js";
import type { RegionForwarder } from "./region-forwarder.js";

/** A server's request to another region, on its own behalf or on a caller's. */
export interface RegionCall {
  readonly method?: string;
  /** Path and query, without the region. */
  readonly url: string;
  readonly body?: unknown;
  /** The token for that region, or "" for none. */
  readonly token: string;
}

export interface RegionResponse {
  readonly status: number;
  readonly text: string;
  /** That region's `X-Nomad-Index`, or 0 if the response has none. */
  readonly index: number;
}

/** Access to the other regions, for features that span several. */
export interface RegionCalls {
  /** The regions that this server knows, its own included. */
  names(): readonly string[];
  /** @throws `noRegionPath`, `regionUnreachable`, `regionSilent`, `answerLost` */
  call(region: string, call: RegionCall): Promise<RegionResponse>;
}

const CALL_TIMEOUT_MS = 10_000;
const RESPONSE_BYTES_MAX = 16 * 1024 * 1024;

/** Sends the calls over HTTP, in the same way as forwarded requests. */
export function regionCalls(
  forwarder: Pick<RegionForwarder, "forward">,
  names: () => readonly string[],
  timeoutMs = CALL_TIMEOUT_MS,
): RegionCalls {
  return {
    names,
    call: async (region, { method = "GET", url, body, token }) => {
      const headers: Record<string, string> = { "content-type": "application/json" };
      if (token !== "") headers["x-nomad-token"] = token;
      const signal = AbortSignal.timeout(timeoutMs);
      const request = makeRequest(
        {
          method,
          url: `${url}${url.includes("?") ? "&" : "?"}region=${encodeURIComponent(region)}`,
          headers,
          body: body === undefined ? undefined : Buffer.from(JSON.stringify(body)),
        },
        { signal },
      );
      try {
        const response = await forwarder.forward(request, region);
        return {
          status: response.status,
          text: await bodyText(response, RESPONSE_BYTES_MAX),
          index: indexOf(response),
        };
      } catch (error) {
        throw signal.aborted ? httpErrors.regionSilent({ region, seconds: timeoutMs / 1000 }, error) : error;
      }
    },
  };
}
