import { once } from "node:events";
import net from "node:net";

import { type Clock, errorMessage, type Logger, Mutex, type Random } from "@steppe/shared";
import type { Answer } from "dns-packet";

import { errors } from "../errors.js";
import { type DnsAnswer, type DnsQuery, readQuery, writeAnswer } from "./messages.js";
import { parseName } from "./names.js";
import { type Protocol, Recursors } from "./recursors.js";
import { type GetJson, DnsResolution, type OwnNode } from "./resolution.js";
import type { DnsSettings } from "./settings.js";
import { UdpListener } from "./udp-listener.js";

export interface DnsServerOptions {
  readonly host: string;
  /** The port for both UDP and TCP. 0 picks a free one. */
  readonly port: number;
  readonly settings: DnsSettings;
  readonly region: string;
  readonly getJson: GetJson;
  readonly ownNode?: OwnNode | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/** The maximum number of concurrent UDP queries. Further ones are dropped, and the client retries. */
const IN_FLIGHT_MAX = 1000;
const CONNECTIONS_MAX = 256;
const CONNECTION_IDLE_MS = 10_000;
const PIPELINED_MAX = 16;
const TCP_BYTES_MAX = 65_535;

/**
 * Serves the catalog over DNS, on UDP and TCP. It is authoritative for its domain, and forwards other names to its
 * recursors. Sources: RFC 1035, RFC 2782, RFC 6891; Consul's documentation, "Discover services with DNS".
 */
export class DnsServer {
  readonly #options: DnsServerOptions;
  readonly #resolution: DnsResolution;
  readonly #recursors: Recursors | undefined;
  readonly #connections = new Set<net.Socket>();
  #udp: UdpListener | undefined;
  #tcp: net.Server | undefined;
  #inFlight = 0;
  #hasReportedDenial = false;

  constructor(options: DnsServerOptions) {
    this.#options = options;
    this.#recursors = options.settings.recursors.length > 0 ? new Recursors(options) : undefined;
    this.#resolution = new DnsResolution({ ...options, getJson: (url) => this.#read(url), recursors: this.#recursors });
  }

  /** A denial gives SERVFAIL, because the service may exist. Only the log can say why. */
  async #read(url: string): ReturnType<GetJson> {
    const response = await this.#options.getJson(url);
    if (response.status === 403 && !this.#hasReportedDenial) {
      this.#hasReportedDenial = true;
      this.#options.logger.warn(
        "dns: the catalog denies the lookup: create the policy steppe-dns, or set consul_api.dns.acl_token (docs/running-jobs/service-discovery.md#dns-with-acls)",
      );
    }
    return response;
  }

  /** Listens; resolves with the port. Rejects with `dnsPortInUse` or `dnsListenFailed`. */
  async start(): Promise<number> {
    const { host, clock } = this.#options;
    const tcp = net.createServer((connection) => this.#serveConnection(connection));
    tcp.maxConnections = CONNECTIONS_MAX;
    const onError = (error: unknown): void => this.#options.logger.warn(`dns: ${errorMessage(error)}`);
    try {
      await once(tcp.listen(this.#options.port, host), "listening");
      this.#tcp = tcp.on("error", onError);
      const { port } = tcp.address() as net.AddressInfo;
      this.#udp = new UdpListener({ host, port, clock, onError, respond: (message) => this.#serveDatagram(message) });
      await this.#udp.start();
      return port;
    } catch (error) {
      await this.stop();
      const about = { host, port: this.#options.port, reason: errorMessage(error) };
      const isInUse = (error as NodeJS.ErrnoException).code === "EADDRINUSE";
      throw isInUse ? errors.dnsPortInUse(about, error) : errors.dnsListenFailed(about, error);
    }
  }

  async stop(): Promise<void> {
    this.#recursors?.stop();
    for (const connection of this.#connections) connection.destroy();
    const [udp, tcp] = [this.#udp, this.#tcp];
    this.#udp = undefined;
    this.#tcp = undefined;
    await udp?.close();
    if (tcp !== undefined) await new Promise<void>((resolve) => void tcp.close(() => resolve()));
  }

  async #serveDatagram(message: Buffer): Promise<Buffer | undefined> {
    const query = readQuery(message);
    if (query === undefined || this.#inFlight >= IN_FLIGHT_MAX) return undefined;
    return this.#respond(query, message, "udp").catch((error: unknown) => void this.#failed(error));
  }

  #serveConnection(connection: net.Socket): void {
    this.#connections.add(connection);
    let pending = Buffer.alloc(0);
    const responses = new Mutex();
    let unanswered = 0;
    connection.setTimeout(CONNECTION_IDLE_MS, () => connection.destroy());
    connection.once("close", () => this.#connections.delete(connection));
    connection.on("error", () => connection.destroy());
    connection.on("data", (chunk: Buffer) => {
      pending = Buffer.concat([pending, chunk]);
      while (pending.length >= 2 && pending.length >= 2 + pending.readUInt16BE(0)) {
        const message = pending.subarray(2, 2 + pending.readUInt16BE(0));
        pending = pending.subarray(2 + message.length);
        // Back-pressure: pause a pipelining client until its responses have been written.
        if (++unanswered > PIPELINED_MAX) connection.pause();
        responses
          .run(() => this.#serveMessage(connection, Buffer.from(message)))
          .catch((error: unknown) => {
            this.#failed(error);
            connection.destroy();
          })
          .finally(() => {
            if (--unanswered === 0) connection.resume();
          });
      }
    });
  }

  async #serveMessage(connection: net.Socket, message: Buffer): Promise<void> {
    const query = readQuery(message);
    if (query === undefined || connection.destroyed) return void connection.destroy();
    const bytes = await this.#respond(query, message, "tcp");
    const length = Buffer.alloc(2);
    length.writeUInt16BE(bytes.length);
    await new Promise((resolve) => connection.write(Buffer.concat([length, bytes]), resolve));
  }

  /** Clients can register any data in the catalog, so encoding an answer can fail as well as looking it up. */
  async #respond(query: DnsQuery, message: Buffer, protocol: Protocol): Promise<Buffer> {
    const bytesMax = protocol === "udp" ? query.udpBytesMax : TCP_BYTES_MAX;
    const write = (answer: DnsAnswer): Buffer =>
      writeAnswer(query, { ...answer, offersRecursion: this.#recursors !== undefined }, bytesMax);
    this.#inFlight++;
    try {
      const answer = await this.#answer(query);
      if (this.#recursors === undefined || !answer.isForeign) return write(answer);
      return (await this.#recursors.forward(message, protocol)) ?? write({ code: "SERVFAIL" });
    } catch (error) {
      this.#options.logger.warn(`dns: ${query.question?.name} cannot be answered: ${errorMessage(error)}`);
      return write({ code: "SERVFAIL" });
    } finally {
      this.#inFlight--;
    }
  }

  #failed(error: unknown): void {
    this.#options.logger.warn(`dns: a query failed: ${errorMessage(error)}`);
  }

  /** `isForeign` marks a question for the recursors. */
  async #answer(query: DnsQuery): Promise<DnsAnswer & { isForeign?: boolean }> {
    const { question, refusal } = query;
    if (refusal !== undefined || question === undefined) return { code: refusal ?? "FORMERR" };
    const lookup = parseName(question.name, this.#options.settings.domain);
    if (lookup === undefined || (question.class ?? "IN") !== "IN")
      return { code: "REFUSED", isForeign: lookup === undefined };
    const resolved = await this.#resolution.resolve(question.name, question.type, lookup);
    if (lookup.kind === "apex" && isStartOfAuthority(question.type))
      return { ...resolved, answers: [this.#startOfAuthority(), ...resolved.answers] };
    // A negative answer carries the SOA record, which sets its TTL. This server is no authority for reverse zones.
    if (lookup.kind === "reverse") return { ...resolved, isForeign: resolved.code === "NXDOMAIN" };
    return resolved.answers.length > 0 ? resolved : { ...resolved, authorities: [this.#startOfAuthority()] };
  }

  #startOfAuthority(): Answer {
    const { settings, clock } = this.#options;
    const { domain } = settings;
    const serial = Math.floor(clock.nowMs() / 1000);
    const times = { refresh: 3600, retry: 600, expire: 86_400, minimum: 0 };
    const data = { mname: `ns.${domain}`, rname: `hostmaster.${domain}`, serial, ...times };
    return { name: domain, type: "SOA", class: "IN", ttl: 0, data };
  }
}

const isStartOfAuthority = (type: string): boolean => type === "SOA" || type === "ANY";
