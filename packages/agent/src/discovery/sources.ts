// Asks commands and Consul for the addresses of servers, and registers a server in Consul.
import { execFile } from "node:child_process";
import { isIP } from "node:net";
import { promisify } from "node:util";

import { splitAddress, withPort } from "@steppe/api";
import { ConsulConnection, type ConsulSettings } from "@steppe/client";
import { type Clock, defineErrors } from "@steppe/shared";

import type { Configuration } from "../configuration/index.js";

const COMMAND_TIMEOUT_MS = 30_000;
const OUTPUT_BYTES_MAX = 64 * 1024;
const WORD_CHARACTERS_MAX = 16;
/** A server passes its check each time it registers. Consul removes the entry of one that has died. */
const CHECK = { Name: "Steppe server", TTL: "90s", DeregisterCriticalServiceAfter: "1h" };
const SHOWN_CHARACTERS_MAX = 200;

const errors = defineErrors({
  failed: { message: "exec={program} has failed ({status}): {output}" },
  noAddress: {
    message: "exec={program} must print IP addresses, with or without a port, and nothing else, but prints {word}",
  },
});

/** The addresses that a command prints. Messages name only its program, because an argument may be a secret. */
export async function runDiscoveryCommand(
  [program = "", ...args]: readonly string[],
  defaultPort: number,
  signal: AbortSignal,
): Promise<string[]> {
  const limits = { timeout: COMMAND_TIMEOUT_MS, maxBuffer: OUTPUT_BYTES_MAX, killSignal: "SIGKILL", signal } as const;
  const { stdout } = await promisify(execFile)(program, args, limits).catch((error: unknown) => {
    const { code, killed, stderr = "" } = error as { code?: string | number | null; killed?: boolean; stderr?: string };
    const status = code ?? (killed ? "timeout" : "signal");
    throw errors.failed({ program, status, output: stderr.trim().slice(0, SHOWN_CHARACTERS_MAX) });
  });
  const words = stdout.split(/\s+/).filter((word) => word !== "");
  const isValid = ({ host, port }: { host: string; port: number }): boolean =>
    isIP(host) !== 0 && port > 0 && port < 65_536;
  const wrong = words.find((word) => !isValid(splitAddress(withPort(word, defaultPort))));
  if (wrong !== undefined)
    throw errors.noAddress({ program, word: JSON.stringify(wrong.slice(0, WORD_CHARACTERS_MAX)) });
  return words.map((word) => withPort(word, defaultPort));
}

/**
 * The servers' entries in a Consul. Their service has a name of its own, because Nomad's agents in the same Consul take
 * every instance of theirs for a server of their cluster.
 */
export class ConsulDirectory {
  readonly #connection: ConsulConnection;
  readonly #service: string;
  readonly #configuration: Configuration;

  constructor(settings: ConsulSettings, configuration: Configuration, clock: Clock) {
    this.#connection = new ConsulConnection(settings, clock);
    this.#service = `${settings.server_service_name}-steppe`;
    this.#configuration = configuration;
  }

  get #ownID(): string {
    return `${this.#service}-${this.#configuration.name}.${this.#configuration.region}`;
  }

  /** The addresses of one listener of the region's servers. */
  async find(listener: "rpc" | "serf", signal: AbortSignal): Promise<string[]> {
    type Instances = { ServiceMeta: Record<string, string | undefined> | null }[] | null;
    const path = `/v1/catalog/service/${encodeURIComponent(this.#service)}`;
    const { data } = await this.#connection.request<Instances>({ method: "GET", path, signal });
    return (data ?? []).flatMap(
      ({ ServiceMeta: meta }) => (meta?.["region"] === this.#configuration.region && meta[listener]) || [],
    );
  }

  async register(signal: AbortSignal): Promise<void> {
    const { region, advertise } = this.#configuration;
    const { host: Address, port: Port } = splitAddress(advertise.http);
    const body = {
      ID: this.#ownID,
      Name: this.#service,
      Address,
      Port,
      Check: CHECK,
      Meta: { region, rpc: advertise.rpc, serf: advertise.serf },
    };
    await this.#connection.request({ method: "PUT", path: "/v1/agent/service/register", body, signal });
    const path = `/v1/agent/check/pass/${encodeURIComponent(`service:${this.#ownID}`)}`;
    await this.#connection.request({ method: "PUT", path, signal });
  }

  async deregister(): Promise<void> {
    await this.#connection.request({
      method: "PUT",
      path: `/v1/agent/service/deregister/${encodeURIComponent(this.#ownID)}`,
    });
  }

  close(): void {
    this.#connection.close();
  }
}
