import type { IncomingMessage, Server, ServerResponse } from "node:http";
import { join } from "node:path";

import {
  closeServer,
  createHttpServer,
  type HttpServerOptions,
  listen,
  makeRequest,
  type RequestServer,
} from "@steppe/pipeline";
import { type Clock, type Logger, type Random, SteppeError } from "@steppe/shared";
import type { CatalogNode } from "@steppe/structs";

import { AntiEntropy, type AntiEntropyOptions } from "./agent/anti-entropy.js";
import { CheckRunner, type CheckRunnerOptions } from "./agent/check-runner.js";
import { LocalAgent } from "./agent/local-agent.js";
import { RegistrationFile } from "./agent/registration-file.js";
import { DnsServer } from "./dns/dns-server.js";
import { type DnsOptions, dnsSettings } from "./dns/settings.js";
import { jsonOf } from "./translated-addresses.js";

const REAP_INTERVAL_MS = 1000;
const CHECK_UPDATE_INTERVAL_MS = 300_000;

/** Where the DNS interface listens. */
export interface DnsListener {
  readonly host: string;
  readonly port: number;
  /** Nobody asked for it: where its port is taken, the agent does without. */
  readonly optional: boolean;
}

/** What its operator sets for an agent of this API, be it a server or not. */
export interface AgentSettings {
  readonly host: string;
  readonly port: number;
  /** How the agent's listeners are set up: certificates and limits. */
  readonly listener?: Pick<HttpServerOptions, "tls" | "limiter" | "bodyBytesMax" | "headers">;
  /** Where registrations are kept. */
  readonly directory: string;
  readonly nodeName: string;
  /** Whether checks may run programs; default false. */
  readonly scriptChecks?: boolean;
  /** What requests without a token may do is what this one may. */
  readonly defaultToken?: string;
  /** The port of the main API, which has the web interface. */
  readonly mainPort?: number;
  /** How long a check's output may be new before the catalog is told of it alone; 5 minutes unless told. */
  readonly checkUpdateIntervalMs?: number;
  /** The DNS interface; undefined for none. */
  readonly dns?: (DnsOptions & DnsListener) | undefined;
}

export interface AgentSideOptions {
  readonly settings: AgentSettings;
  readonly region: string;
  readonly node: () => CatalogNode;
  readonly aliasStatus: CheckRunnerOptions["aliasStatus"];
  /** Asks the catalog in the agent's own name. */
  readonly askCatalog: AntiEntropyOptions["ask"];
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/** What every agent does for those beside it: it keeps their registrations, runs their checks, and answers at its ports. */
export class AgentSide {
  readonly agent: LocalAgent;
  readonly #options: AgentSideOptions;
  readonly #antiEntropy: AntiEntropy;
  readonly #file: RegistrationFile;
  #http: Server | undefined;
  #dns: DnsServer | undefined;
  #stopReaping: () => void = () => undefined;

  constructor(options: AgentSideOptions) {
    const { settings, node, aliasStatus, askCatalog: ask, clock, random, logger } = options;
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
    this.#antiEntropy = new AntiEntropy({ agent: this.agent, clock, logger, ask });
  }

  get listens(): boolean {
    return this.#http !== undefined;
  }

  /** `requests` are those of clients; names are resolved by `door`, which nobody's log needs to know of. */
  async start(requests: RequestServer, door: RequestServer): Promise<void> {
    const { settings, clock, logger } = this.#options;
    const { host, port, listener = {} } = settings;
    await this.agent.load();
    const http = createHttpServer({
      ...listener,
      pipeline: requests,
      logger,
      mounts: { "/ui": this.#showWebInterface },
    });
    await listen(http, host, port);
    this.#http = http;
    await this.#startDns(door);
    this.#antiEntropy.start();
    const timer = clock.every(REAP_INTERVAL_MS, () => this.agent.reapCritical(), true);
    this.#stopReaping = () => timer.clear();
  }

  async stop(): Promise<void> {
    this.#stopReaping();
    this.#antiEntropy.stop();
    this.agent.stop();
    await this.#dns?.stop();
    if (this.#http !== undefined) await closeServer(this.#http);
    await this.#file.settled();
  }

  /** Who opens this API's port in a browser wants to see something: the main API has it. */
  readonly #showWebInterface = ({ headers }: IncomingMessage, response: ServerResponse): void => {
    const { mainPort = 4646, listener } = this.#options.settings;
    const host = (headers.host ?? "localhost").replace(/:\d+$/, "");
    const Location = `${listener?.tls === undefined ? "http" : "https"}://${host}:${mainPort}/ui/`;
    response.writeHead(307, { Location }).end();
  };

  async #startDns(door: RequestServer): Promise<void> {
    const { settings, region, clock, random, logger } = this.#options;
    const { dns } = settings;
    if (dns === undefined) return;
    const ask = (url: string) => askServer(door, url, "");
    const { host, port } = dns;
    const server = new DnsServer({ host, port, settings: dnsSettings(dns), region, ask, clock, random, logger });
    try {
      await server.start();
      this.#dns = server;
    } catch (error) {
      if (!(dns.optional && error instanceof SteppeError && error.code === "dnsPortInUse")) throw error;
      logger.warn(`The catalog is not served over DNS: ${error.message}`);
    }
  }
}

/** A question of the agent's own, in the name of whoever shows the token: status and JSON of the answer. */
export async function askServer(
  server: RequestServer,
  url: string,
  token: string,
): Promise<{ readonly status: number; readonly data: unknown }> {
  const headers: Record<string, string> = token === "" ? {} : { "x-consul-token": token };
  const request = makeRequest({ url, headers });
  const respond = server.find(request.path);
  if (respond === undefined) return { status: 404, data: undefined };
  const response = await respond(request);
  return { status: response.status, data: await jsonOf(response) };
}
