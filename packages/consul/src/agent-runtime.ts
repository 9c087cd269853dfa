import type { Server } from "node:http";
import { join } from "node:path";

import {
  closeServer,
  createHttpServer,
  DNS_HEADER,
  type HttpServerOptions,
  listen,
  makeRequest,
  type RequestServer,
} from "@steppe/pipeline";
import { BACKGROUND, type Clock, type Logger, type Random, SteppeError } from "@steppe/shared";
import type { CatalogNode } from "@steppe/structs";

import type { TokenLookup } from "./access/token-lookup.js";
import { AntiEntropy, type AntiEntropyOptions } from "./agent/anti-entropy.js";
import { CheckRunner, type CheckRunnerOptions } from "./agent/check-runner.js";
import { LocalAgent } from "./agent/local-agent.js";
import { RegistrationFile } from "./agent/registration-file.js";
import { confirmWrites } from "./agent/write-confirmation.js";
import type { JsonResponse } from "./dependencies.js";
import { DnsServer } from "./dns/dns-server.js";
import { LastResponses } from "./dns/last-responses.js";
import type { OwnNode } from "./dns/resolution.js";
import { type DnsOptions, dnsSettings } from "./dns/settings.js";
import { jsonOf } from "./response-json.js";

const REAP_INTERVAL_MS = 1000;
const CHECK_UPDATE_INTERVAL_MS = 300_000;

/** Where the DNS interface listens. */
export interface DnsListener {
  readonly host: string;
  readonly port: number;
  /** True if the operator did not configure DNS explicitly. The agent then starts without it if the port is in use. */
  readonly optional: boolean;
  /** The token for lookups. Unlike the default token, it gives HTTP clients no permissions. */
  readonly token?: string;
}

/** The settings of the Consul API that servers and node agents have in common. */
export interface AgentSettings {
  readonly host: string;
  readonly port: number;
  /** TLS, limits and response headers of the HTTP listener. */
  readonly listener?: Pick<HttpServerOptions, "tls" | "limiter" | "bodyBytesMax" | "headers">;
  /** The directory in which registrations are stored. */
  readonly directory: string;
  readonly nodeName: string;
  /** Whether checks may run programs; default false. */
  readonly scriptChecks?: boolean;
  /** The token for requests that have none. */
  readonly defaultToken?: string;
  /** What the listener serves besides the API, by path: the web interface. */
  readonly mounts?: NonNullable<HttpServerOptions["mounts"]>;
  /** How long to delay syncing a check whose output has changed but whose status has not. Default: 5 minutes. */
  readonly checkUpdateIntervalMs?: number;
  readonly ownNode?: OwnNode;
  /** The DNS interface; undefined for none. */
  readonly dns?: (DnsOptions & DnsListener) | undefined;
}

export interface AgentRuntimeOptions {
  readonly settings: AgentSettings;
  readonly region: string;
  readonly node: () => CatalogNode;
  readonly aliasStatus: CheckRunnerOptions["aliasStatus"];
  /** Sends a request to the catalog with the agent's own token. */
  readonly callCatalog: AntiEntropyOptions["callCatalog"];
  readonly ownToken: () => string;
  readonly tokens: TokenLookup;
  /** Set on a node agent, whose DNS needs a server for each query. */
  readonly isCatalogRemote?: true;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/**
 * The part that servers and node agents share: local registrations, checks, anti-entropy, and the HTTP and DNS
 * listeners.
 */
export class AgentRuntime {
  readonly agent: LocalAgent;
  readonly #options: AgentRuntimeOptions;
  readonly #antiEntropy: AntiEntropy;
  readonly #file: RegistrationFile;
  #http: Server | undefined;
  #dns: DnsServer | undefined;
  #stopReaping: () => void = () => undefined;

  constructor(options: AgentRuntimeOptions) {
    const { settings, node, aliasStatus, callCatalog, tokens, clock, random, logger } = options;
    this.#options = options;
    this.#file = new RegistrationFile(join(settings.directory, "registrations.json"), logger);
    this.agent = new LocalAgent({
      node,
      runner: new CheckRunner({ clock, random, aliasStatus }),
      file: this.#file,
      clock,
      checkUpdateIntervalMs: settings.checkUpdateIntervalMs ?? CHECK_UPDATE_INTERVAL_MS,
      onChange: () => this.#antiEntropy.changed(),
    });
    this.#antiEntropy = new AntiEntropy({
      agent: this.agent,
      clock,
      logger,
      callCatalog,
      confirmWrites: () => confirmWrites(this.agent, tokens, logger),
    });
  }

  get isListening(): boolean {
    return this.#http !== undefined;
  }

  /** `requests` serves HTTP clients. DNS lookups use `unaudited`, so that they stay out of the audit log. */
  async start(requests: RequestServer, unaudited: RequestServer): Promise<void> {
    const { settings, clock, logger } = this.#options;
    const { host, port, listener = {}, mounts = {} } = settings;
    await this.agent.load();
    const http = createHttpServer({ ...listener, pipeline: requests, logger, mounts });
    await listen(http, host, port);
    this.#http = http;
    await this.#startDns(unaudited);
    this.#antiEntropy.start();
    const timer = clock.every(REAP_INTERVAL_MS, () => this.agent.reapCritical(), BACKGROUND);
    this.#stopReaping = () => timer.clear();
  }

  /** Compares all local registrations with the catalog now, instead of at the next full sync. */
  syncCatalog(): void {
    if (this.isListening) this.#antiEntropy.scheduleFullSync();
  }

  async stop(): Promise<void> {
    this.#stopReaping();
    this.#antiEntropy.stop();
    this.agent.stop();
    await this.#dns?.stop();
    if (this.#http !== undefined) await closeServer(this.#http);
    await this.#file.settled();
  }

  async #startDns(unaudited: RequestServer): Promise<void> {
    const { settings, region, ownToken, clock, random, logger } = this.#options;
    const { dns, ownNode } = settings;
    if (dns === undefined) return;
    const read = (url: string, signal?: AbortSignal) =>
      getJsonFrom(unaudited, url, dns.token ?? "", { signal, headers: { [DNS_HEADER]: ownToken() } });
    const getJson = this.#options.isCatalogRemote ? new LastResponses(read, clock).getJson : read;
    const { host, port } = dns;
    const server = new DnsServer({
      host,
      port,
      settings: dnsSettings(dns),
      region,
      getJson,
      ownNode,
      clock,
      random,
      logger,
    });
    try {
      await server.start();
      this.#dns = server;
    } catch (error) {
      if (!(dns.optional && error instanceof SteppeError && error.code === "dnsPortInUse")) throw error;
      logger.warn(`The catalog is not served over DNS: ${error.message}`);
    }
  }
}

/** Sends an in-process GET request with the given token, and returns the response's status and JSON. */
export async function getJsonFrom(
  server: RequestServer,
  url: string,
  token: string,
  { signal, headers: others = {} }: { signal?: AbortSignal | undefined; headers?: Record<string, string> } = {},
): Promise<JsonResponse> {
  const headers = token === "" ? others : { ...others, "x-consul-token": token };
  const request = makeRequest({ url, headers }, signal && { signal });
  const respond = server.find(request.path);
  if (respond === undefined) return { status: 404, data: undefined, headers: {} };
  const response = await respond(request);
  return { status: response.status, data: await jsonOf(response), headers: response.headers };
}
