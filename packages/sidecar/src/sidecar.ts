import { once } from "node:events";
import { connect, type Server, type Socket } from "node:net";

import { errorMessage, inBackground, systemClock } from "@steppe/shared";

import { AgentQueries } from "./agent-queries.js";
import { exposedServer } from "./exposed-paths.js";
import { Inbound } from "./inbound.js";
import { log } from "./log.js";
import { MeshView } from "./mesh-view.js";
import {
  type Address,
  AGENT_SOCKET,
  readMessages,
  sendMessage,
  type SidecarReport,
  type SidecarSettings,
  type SidecarUpdate,
  type TransparentSettings,
} from "./messages.js";
import { Metrics } from "./metrics.js";
import { nameServer } from "./name-server.js";
import { Outbound } from "./outbound.js";

const RECONNECT_MS = 250;
const MESSAGE_CHARACTERS_MAX = 64 * 1024 * 1024;
/** For each listener. It bounds the memory that callers can use up. */
const CONNECTIONS_MAX = 10_000;

/** Follows the agent, and opens the listeners once it knows enough to decide every connection. */
export class Sidecar {
  readonly #view = new MeshView();
  readonly #servers: Server[] = [];
  readonly #watched = new Set<string>();
  readonly #agentQueries = new AgentQueries((dnsQuery) => this.#report({ dnsQuery }));
  readonly #onListening: () => void;
  readonly #onFailure: (reason: string) => void;
  #agent: Socket | undefined;
  #settings: SidecarSettings | undefined;
  /** Set when the listeners begin to open. */
  #metrics: Metrics | undefined;
  #ready = false;

  /**
   * `onListening` is called before the first connection is accepted: all listeners have IP addresses, so they open
   * within one iteration of the event loop. `onFailure` is called if one cannot be opened.
   */
  constructor(onListening: () => void, onFailure: (reason: string) => void) {
    this.#onListening = onListening;
    this.#onFailure = onFailure;
  }

  get openConnections(): number {
    return this.#metrics?.openConnections ?? 0;
  }

  /** Connects to the agent, and again whenever the connection is lost. */
  follow(): void {
    const agent = connect(AGENT_SOCKET, () => {
      this.#agent = agent;
      this.#report({ watch: [...this.#watched], ...(this.#ready && { ready: true }) });
    });
    readMessages(agent, MESSAGE_CHARACTERS_MAX, (update) => this.#apply(update));
    let reason = "the connection was closed";
    agent.on("error", (error: NodeJS.ErrnoException) => (reason = error.code ?? error.message));
    agent.on("close", () => {
      this.#agent = undefined;
      log(`no connection to the node agent (${reason}): using the last certificates, intentions and addresses`);
      systemClock.after(RECONNECT_MS, () => this.follow());
    });
  }

  /** Stops accepting connections. Open ones continue. */
  closeListeners(): void {
    for (const server of this.#servers) server.close();
  }

  #report(report: SidecarReport): void {
    if (this.#agent) sendMessage(this.#agent, report);
  }

  #apply(update: SidecarUpdate): void {
    if (update.dnsResponse) return this.#agentQueries.receive(update.dnsResponse);
    this.#settings ??= update.settings;
    try {
      this.#view.apply(update);
    } catch (error) {
      log(`cannot use the certificate from the node agent: ${errorMessage(error)}`);
    }
    if (this.#metrics || !this.#settings || !this.#isInformed(this.#settings)) return;
    this.#metrics = new Metrics(this.#settings.service);
    inBackground(this.#open(this.#settings, this.#metrics).catch((error) => this.#onFailure(errorMessage(error))));
  }

  #isInformed({ inbound, upstreams, transparent }: SidecarSettings): boolean {
    const { credentials, intentions, splits, virtualAddresses } = this.#view;
    if (!credentials || (inbound && !intentions) || (transparent && !virtualAddresses)) return false;
    return upstreams.every(({ service }) => splits.has(service));
  }

  async #open(settings: SidecarSettings, metrics: Metrics): Promise<void> {
    const { inbound, upstreams, exposed, transparent } = settings;
    const view = this.#view;
    const outbound = new Outbound(view, metrics, (service) => {
      if (!this.#watched.has(service)) this.#report({ watch: [service] });
      this.#watched.add(service);
    });
    for (const { listen, service, connectTimeoutMs } of upstreams) {
      const server = outbound.createServer(() => service, connectTimeoutMs);
      await this.#listen(server, listen, `the upstream ${JSON.stringify(service)}`);
    }
    for (const listen of new Map(exposed.map(({ listen }) => [listen.port, listen])).values()) {
      const paths = exposed.filter((path) => path.listen.port === listen.port);
      await this.#listen(exposedServer(paths), listen, "exposed paths");
    }
    if (settings.metrics) {
      const server = metrics.createServer(() => ({
        instances: [...view.splits.keys()].map((service) => [service, view.instanceCount(service)]),
        expiryMs: view.credentials?.expiryMs ?? 0,
      }));
      await this.#listen(server, settings.metrics, "metrics");
    }
    if (transparent) await this.#openTransparent(transparent, outbound);
    // The health check probes this listener, so it opens last.
    if (inbound)
      await this.#listen(new Inbound(inbound.target, view, metrics).createServer(), inbound.listen, "other services");
    this.#onListening();
    this.#ready = true;
    this.#report({ ready: true });
  }

  async #openTransparent({ port, connectTimeoutMs, dns }: TransparentSettings, outbound: Outbound): Promise<void> {
    // The firewall changes only the port, so the local address is the virtual one that the application has dialed.
    const destination = ({ localAddress = "" }: Socket): string | undefined =>
      this.#view.servicesByAddress.get(localAddress);
    const server = outbound.createServer(destination, connectTimeoutMs);
    await this.#listen(server, { host: "0.0.0.0", port }, "virtual addresses");
    if (!dns) return;
    const socket = nameServer(dns, this.#view, this.#agentQueries).bind(dns.listen.port, dns.listen.host);
    await opened(socket, dns.listen, "DNS");
  }

  async #listen(server: Server, address: Address, purpose: string): Promise<void> {
    server.maxConnections = CONNECTIONS_MAX;
    this.#servers.push(server);
    await opened(server.listen(address), address, purpose);
  }
}

async function opened(listener: NodeJS.EventEmitter, { host, port }: Address, purpose: string): Promise<void> {
  await once(listener, "listening").catch((error: unknown) => {
    throw new Error(`cannot listen for ${purpose}: ${errorMessage(error)}`);
  });
  listener.on("error", (error: Error) => log(`the listener for ${purpose} has an error: ${error.message}`));
  log(`listening on ${host}:${port} for ${purpose}`);
}
