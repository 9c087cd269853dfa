import { httpErrors } from "../errors.js";
import { bodyText, indexOf, makeRequest } from "../messages/api-message.js";
import type { RegionForwarder } from "./region-forwarder.js";

/** What a server asks of another region in its own name, or in that of who asked it. */
export interface RegionCall {
  readonly method?: string;
  /** Path and query, without the region. */
  readonly url: string;
  readonly body?: unknown;
  /** The token that counts there; "" for none. */
  readonly token: string;
}

export interface RegionAnswer {
  readonly status: number;
  readonly text: string;
  /** The `X-Nomad-Index` of that region; 0 where it did not say. */
  readonly index: number;
}

/** The other regions, for what concerns several of them. */
export interface RegionCalls {
  /** The regions that this server knows, its own included. */
  names(): readonly string[];
  /** @throws `noRegionPath`, `regionUnreachable`, `regionSilent`, `answerLost` */
  call(region: string, call: RegionCall): Promise<RegionAnswer>;
}

const CALL_TIMEOUT_MS = 10_000;
const ANSWER_BYTES_MAX = 16 * 1024 * 1024;

/** Calls over HTTP, as the requests that are passed on. */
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
        const answer = await forwarder.forward(request, region);
        return { status: answer.status, text: await bodyText(answer, ANSWER_BYTES_MAX), index: indexOf(answer) };
      } catch (error) {
        throw signal.aborted ? httpErrors.regionSilent({ region, seconds: timeoutMs / 1000 }, error) : error;
      }
    },
  };
}
