import { type Clock, errorMessage, type Random, shuffle, SteppeError, systemClock } from "@steppe/shared";

import { withRemainingWait } from "../blocking/wait-spec.js";
import { type ApiRequest, type ApiResponse, isRead } from "../messages/api-message.js";
import { NO_LEADER_HEADER, NO_STATE_HEADER } from "../messages/response.js";
import { httpErrors } from "../errors.js";
import { FORWARDED_REGION_HEADER } from "./forwarding-servers.js";
import { type HopOptions, HttpHop, mayWait, type PeerStatus } from "./http-hop.js";
import { type ProbedServer, ServerProbes } from "./server-probes.js";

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
  /** Whether to probe the servers, and avoid those that are silent or have no leader. Default: false. */
  readonly probes?: boolean;
}

/**
 * Forwards requests to the servers of other regions over HTTP. If a server fails, another one is tried, as long as the
 * request cannot have had an effect.
 */
export class RegionForwarder {
  readonly #options: RegionForwarderOptions;
  readonly #clock: Clock;
  readonly #hop: HttpHop;
  #ownHop: HttpHop | undefined;
  readonly #probes: ServerProbes | undefined;
  /** One function for all pending reads at a server, so that thousands of them cost one check. */
  readonly #readStatuses = new WeakMap<ProbedServer, () => PeerStatus>();

  /** Sends this server's own calls. They share neither connections nor limits with the requests of clients. */
  readonly own: Pick<RegionForwarder, "forward"> = {
    forward: (request, region) => this.#forward((this.#ownHop ??= new HttpHop(this.#options)), request, region),
  };

  constructor(options: RegionForwarderOptions) {
    this.#options = options;
    this.#clock = options.clock ?? systemClock;
    this.#hop = new HttpHop(options);
    this.#probes = options.probes === true ? new ServerProbes(options) : undefined;
  }

  /**
   * Forwards a request to a server of the region.
   * @throws `noRegionPath`, `regionLoop`, `regionUnreachable`, and the errors of `HttpHop.forward`
   */
  forward(request: ApiRequest, region: string): Promise<ApiResponse> {
    return this.#forward(this.#hop, request, region);
  }

  close(): void {
    this.#hop.close();
    this.#ownHop?.close();
    this.#probes?.close();
  }

  async #forward(hop: HttpHop, request: ApiRequest, region: string): Promise<ApiResponse> {
    const { region: own, addsRegionHeader = true, regionServers } = this.#options;
    const passed = request.header(FORWARDED_REGION_HEADER)?.split(",") ?? [];
    if (passed.includes(own)) throw httpErrors.regionLoop({ region });
    const known = regionServers(region);
    if (known.length === 0) throw httpErrors.noRegionPath();
    const mark = addsRegionHeader ? { [FORWARDED_REGION_HEADER]: [...passed, own].join(",") } : {};
    const startMs = this.#clock.monotonicMs();
    let failure: unknown = "all its known servers have failed";
    let refusal: ApiResponse | undefined;
    let untried = known.map(({ address }) => address);
    let usable = known.filter(({ failed }) => failed !== true).map(({ address }) => address);
    for (let attempt = request; ; attempt = withRemainingWait(request, this.#clock.monotonicMs() - startMs)) {
      const address = this.#chooseServer(usable, request, region);
      if (address === undefined) break;
      untried.splice(untried.indexOf(address), 1);
      try {
        const statusOf = this.#statusFunction(region, address, request);
        const response = await hop.forward(attempt, address, mark, { role: "server", region }, statusOf);
        // A server that has returned must not lose reads until its next probe.
        if (this.#probes !== undefined) this.#probes.use(region, address).silentRounds = 0;
        if (response.status < 500 || !isRead(request)) return response;
        // That server has already waited for an election. The client must not wait for it at each of the others.
        if (response.headers[NO_LEADER_HEADER] === region)
          untried = untried.filter((other) => this.#probes?.use(region, other).isReady);
        else if (response.headers[NO_STATE_HEADER] !== region) return response;
        refusal = response;
      } catch (error) {
        if (error instanceof SteppeError) throw error;
        failure = error;
      }
      // A server that had failed at first may have returned during a blocking query.
      usable = untried.filter((other) => !this.#hasFailed(region, other));
    }
    if (refusal !== undefined) return refusal;
    throw httpErrors.regionUnreachable({ region, reason: errorMessage(failure) }, failure);
  }

  /** The server that is to be tried next. It reorders the list. */
  #chooseServer(addresses: string[], request: ApiRequest, region: string): string | undefined {
    const { random } = this.#options;
    const probes = this.#probes;
    if (random !== undefined) shuffle(addresses, random);
    if (probes === undefined) return addresses[0];
    // A follower would pass such a read on to the leader. The connections of watchers are spread over all servers.
    const { query } = request;
    const prefersLeader = isRead(request) && !query.has("stale") && !query.has("consistent") && !mayWait(request);
    const ranks = addresses.map((address) => probes.use(region, address).rank(prefersLeader));
    const best = ranks.reduce((lowest, rank) => Math.min(lowest, rank), Infinity);
    return addresses[ranks.indexOf(best)];
  }

  /** A write is abandoned only after its server's failure or a long silence, because it cannot be repeated. */
  #statusFunction(region: string, address: string, request: ApiRequest): () => PeerStatus {
    const probes = this.#probes;
    const isLost = (): boolean => this.#hasFailed(region, address) || probes?.use(region, address).isLost === true;
    if (probes === undefined || !isRead(request)) return () => (isLost() ? "lost" : "unknown");
    const server = probes.use(region, address);
    let statusOf = this.#readStatuses.get(server);
    if (statusOf === undefined) this.#readStatuses.set(server, (statusOf = () => this.#readStatus(probes, server)));
    return statusOf;
  }

  #readStatus(probes: ServerProbes, server: ProbedServer): PeerStatus {
    const { region, address } = server;
    if (server.isLost || this.#hasFailed(region, address)) return "lost";
    const alive = this.#options.regionServers(region).filter(({ failed }) => failed !== true);
    const all = alive.map((other) => probes.use(region, other.address));
    // Instead of a silent server, even one without a leader is better: it serves stale reads, and fails the others.
    const hasBetter = all.some((other) => (server.responds ? other.isReady : other.responds));
    if (server.isUnfit && hasBetter) return "lost";
    return server.responds ? "responding" : "unknown";
  }

  #hasFailed(region: string, address: string): boolean {
    return this.#options.regionServers(region).some((server) => server.address === address && server.failed === true);
  }
}
