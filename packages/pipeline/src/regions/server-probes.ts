import type { IncomingMessage } from "node:http";

import { endpoints } from "@steppe/api";
import type { Raft } from "@steppe/peers";
import { BACKGROUND, type Clock, inBackground, systemClock, type Timer } from "@steppe/shared";

import { type ApiResponse, bodyText, makeRequest } from "../messages/api-message.js";
import { textResponse } from "../messages/response.js";
import { FORWARDED_REGION_HEADER } from "./forwarding-servers.js";
import { type HopOptions, HttpHop } from "./http-hop.js";

/** Older servers ignore this header, and respond with their leader's address, or with `NOT_READY`. */
const PROBE_HEADER = "x-steppe-probe";
const [LEADING, FOLLOWING, NOT_READY] = ['"leader"', '"follower"', '""'];
const RESPONSE_BYTES_MAX = 4096;

// Time is counted in rounds, so that a pause of this process makes no other server look silent.
const ROUND_MS = 1000;
const SILENT_ROUNDS = 4;
/** An election must not move the pending reads of all its servers. */
const LEADERLESS_PROBES = 2;
/** After this long a silence, reads fail although there is no other server. */
const LOST_ROUNDS = 15;
/** A probe is repeated on a new connection, because TCP retries ever more rarely. */
const PROBE_TIMEOUT_ROUNDS = 5;
const UNUSED_ROUNDS = 60;

/** The response to a probe, or undefined for other requests. It reveals no more than `/v1/agent/health`. */
export function probeResponse(
  { headers, url }: IncomingMessage,
  { raft, hasCaughtUp }: { readonly raft: Raft; readonly hasCaughtUp?: () => boolean },
): ApiResponse | undefined {
  if (url !== endpoints.getLeader.path || headers[PROBE_HEADER] === undefined) return undefined;
  if (raft.leaderId() === 0 || hasCaughtUp?.() === false) return textResponse(200, NOT_READY);
  return textResponse(200, raft.isLeader() ? LEADING : FOLLOWING);
}

/** What the probes have shown about one server. */
export class ProbedServer {
  /** The body of the last response. Undefined before the first, and after a probe that has failed. */
  response: string | undefined;
  silentRounds = 0;
  leaderlessProbes = 0;
  unusedRounds = 0;
  isProbing = false;

  constructor(
    readonly region: string,
    readonly address: string,
  ) {}

  get responds(): boolean {
    return this.response !== undefined && this.silentRounds < SILENT_ROUNDS;
  }

  get isReady(): boolean {
    return this.responds && this.response !== NOT_READY;
  }

  /** Whether its pending reads should move to a server that is ready. */
  get isUnfit(): boolean {
    return this.silentRounds >= SILENT_ROUNDS || this.leaderlessProbes >= LEADERLESS_PROBES;
  }

  get isLost(): boolean {
    return this.silentRounds >= LOST_ROUNDS;
  }

  /** Servers are tried in rising order of this number. */
  rank(prefersLeader: boolean): number {
    if (!this.responds) return 4;
    if (!this.isReady) return 3;
    // The last probe has been pending for a whole round.
    if (this.silentRounds > 1) return 2;
    return prefersLeader && this.response === LEADING ? 0 : 1;
  }
}

/**
 * Asks the servers to which requests are forwarded, once a second, whether they have a leader. Gossip cannot tell: it
 * uses another port, and also reaches a server that is cut off from its own region. No request waits for a probe.
 * A timeout for each read was rejected, because a blocking query or a long list cannot be told from silence.
 */
export class ServerProbes {
  readonly #clock: Clock;
  readonly #hop: HttpHop;
  readonly #headers: Readonly<Record<string, string>>;
  readonly #servers = new Map<string, ProbedServer>();
  #timer: Timer | undefined;
  #round = 0;
  #isClosed = false;

  /** `region` is this server's own. */
  constructor(options: HopOptions & { readonly region: string }) {
    this.#clock = options.clock ?? systemClock;
    this.#hop = new HttpHop(options);
    this.#headers = { [PROBE_HEADER]: "1", [FORWARDED_REGION_HEADER]: options.region };
  }

  /** What is known about a server. It is probed until a minute after the last call. */
  use(region: string, address: string): ProbedServer {
    const key = `${region} ${address}`;
    let server = this.#servers.get(key);
    if (server === undefined) {
      server = new ProbedServer(region, address);
      if (this.#isClosed) return server;
      this.#servers.set(key, server);
      this.#timer ??= this.#clock.every(ROUND_MS, () => this.#runRound(), BACKGROUND);
      inBackground(this.#probe(server));
    }
    server.unusedRounds = 0;
    return server;
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.clear();
    this.#hop.close();
  }

  #runRound(): void {
    this.#round++;
    for (const [key, server] of this.#servers) {
      server.silentRounds++;
      if (++server.unusedRounds > UNUSED_ROUNDS) this.#servers.delete(key);
      else if (!server.isProbing) inBackground(this.#probe(server));
    }
  }

  async #probe(server: ProbedServer): Promise<void> {
    const { region, address } = server;
    const lastRound = this.#round + PROBE_TIMEOUT_ROUNDS;
    server.isProbing = true;
    try {
      const request = makeRequest({ url: endpoints.getLeader.path });
      const response = await this.#hop.forward(request, address, this.#headers, { role: "server", region }, () =>
        this.#round > lastRound ? "lost" : "unknown",
      );
      server.response = await bodyText(response, RESPONSE_BYTES_MAX);
      server.silentRounds = 0;
      server.leaderlessProbes = server.response === NOT_READY ? server.leaderlessProbes + 1 : 0;
    } catch {
      // The requests that fail in the same way report the reason.
      server.response = undefined;
    } finally {
      server.isProbing = false;
    }
  }
}
