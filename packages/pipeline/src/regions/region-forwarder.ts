import { errorMessage, type Random, shuffle, SteppeError } from "@steppe/shared";

import type { ApiRequest, ApiResponse } from "../messages/api-message.js";
import { httpErrors } from "../errors.js";
import { type HopOptions, HttpHop } from "./http-hop.js";

/** Names the regions that a request has passed, with commas: none of them passes it on again, but one may well answer it. */
const FORWARDED_REGION_HEADER = "X-Steppe-Forwarded-Region";

export interface RegionServer {
  readonly address: string;
  /** It is known to answer nobody: it is not asked, and who waits for it waits no longer. */
  readonly failed?: boolean;
}

export interface RegionForwarderOptions extends HopOptions {
  /** This server's region. */
  readonly region: string;
  /** Servers of a region, `host:port` of their HTTP API; none for a region that nobody has heard of. */
  readonly regionServers: (region: string) => readonly RegionServer[];
  readonly random: Random;
  /** False where requests are handed to servers of the own region, which may pass them on to another. Default true. */
  readonly marks?: boolean;
}

/**
 * Passes requests on to servers of other regions, over HTTP as any client would, with connections that are kept. Bodies are streamed both
 * ways. A server that does not answer is replaced by another as long as nothing can have been done.
 */
export class RegionForwarder {
  readonly #options: RegionForwarderOptions;
  readonly #hop: HttpHop;

  constructor(options: RegionForwarderOptions) {
    this.#options = options;
    this.#hop = new HttpHop(options);
  }

  /**
   * The answer of a server of that region.
   * @throws `noRegionPath`, `regionLoop`, `regionUnreachable`, `answerLost`
   */
  async forward(request: ApiRequest, region: string): Promise<ApiResponse> {
    const { region: own, marks = true, regionServers, random } = this.#options;
    const passed = request.header(FORWARDED_REGION_HEADER.toLowerCase())?.split(",") ?? [];
    if (passed.includes(own)) throw httpErrors.regionLoop({ region });
    const known = regionServers(region);
    if (known.length === 0) throw httpErrors.noRegionPath();
    const hasFailed = (address: string): boolean =>
      regionServers(region).some((server) => server.address === address && server.failed === true);
    const mark: Record<string, string> = marks ? { [FORWARDED_REGION_HEADER]: [...passed, own].join(",") } : {};
    let failure: unknown = new Error("all that are known have failed");
    // Load is spread over the servers, and whoever fails is not everybody's first.
    for (const { address } of shuffle([...known], random)) {
      if (hasFailed(address)) continue;
      try {
        return await this.#hop.pass(request, address, mark, { role: "server", region }, () => !hasFailed(address));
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
