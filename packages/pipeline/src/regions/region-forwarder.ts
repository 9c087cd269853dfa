import { errorMessage, type Random, shuffle, SteppeError } from "@steppe/shared";

import type { ApiRequest, ApiResponse } from "../messages/api-message.js";
import { httpErrors } from "../errors.js";
import { type HopOptions, HttpHop } from "./http-hop.js";

/** Lists the regions that have forwarded a request. None of them forwards it again, but any of them may serve it. */
const FORWARDED_REGION_HEADER = "X-Steppe-Forwarded-Region";

export interface RegionServer {
  readonly address: string;
  /** Whether the server is known to be down. It gets no requests, and pending ones are abandoned. */
  readonly failed?: boolean;
}

export interface RegionForwarderOptions extends HopOptions {
  /** This server's region. */
  readonly region: string;
  /** The HTTP addresses (`host:port`) of a region's servers. Empty for an unknown region. */
  readonly regionServers: (region: string) => readonly RegionServer[];
  /** Shuffles the servers, which spreads the load. Without it they are tried in the order given. */
  readonly random?: Random;
  /**
   * Whether to add this region to `X-Steppe-Forwarded-Region`. Default: true. It is false when forwarding to servers of
   * the same region, which may have to forward the request again.
   */
  readonly addsRegionHeader?: boolean;
}

/**
 * Forwards requests to the servers of other regions over HTTP. If a server fails, another one is tried, as long as the
 * request cannot have had an effect.
 */
export class RegionForwarder {
  readonly #options: RegionForwarderOptions;
  readonly #hop: HttpHop;

  constructor(options: RegionForwarderOptions) {
    this.#options = options;
    this.#hop = new HttpHop(options);
  }

  /**
   * Forwards a request to a server of the region.
   * @throws `noRegionPath`, `regionLoop`, `regionUnreachable`, `answerLost`
   */
  async forward(request: ApiRequest, region: string): Promise<ApiResponse> {
    const { region: own, addsRegionHeader = true, regionServers, random } = this.#options;
    const passed = request.header(FORWARDED_REGION_HEADER.toLowerCase())?.split(",") ?? [];
    if (passed.includes(own)) throw httpErrors.regionLoop({ region });
    const known = regionServers(region);
    if (known.length === 0) throw httpErrors.noRegionPath();
    const hasFailed = (address: string): boolean =>
      regionServers(region).some((server) => server.address === address && server.failed === true);
    const mark: Record<string, string> = addsRegionHeader
      ? { [FORWARDED_REGION_HEADER]: [...passed, own].join(",") }
      : {};
    let failure: unknown = new Error("all its known servers have failed");
    for (const { address } of random === undefined ? known : shuffle([...known], random)) {
      if (hasFailed(address)) continue;
      try {
        return await this.#hop.forward(request, address, mark, { role: "server", region }, () => !hasFailed(address));
      } catch (error) {
        if (error instanceof SteppeError) throw error;
        failure = error;
      }
    }
    throw httpErrors.regionUnreachable({ region, reason: errorMessage(failure) }, failure);
  }

  close(): void {
    this.#hop.close();
  }
}
