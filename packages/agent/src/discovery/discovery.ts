// Agents whose configuration does not list their servers look for them for as long as they lack one.
import { join } from "node:path";

import type { ConsulSettings } from "@steppe/client";
import type { Membership } from "@steppe/peers";
import { Backoff, errorMessage, pause } from "@steppe/shared";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";

import { externalConsul } from "../configuration/external-consul.js";
import { DEFAULT_HTTP_PORT, type ServerConfiguration } from "../configuration/resolve.js";
import { type Discovery, needsDiscovery } from "../configuration/server-sources.js";
import type { AgentParts } from "../parts.js";
import { ConsulDirectory, runDiscoveryCommand } from "./sources.js";

const SERVERS_FILE = "discovered-servers";
const RETRY_MIN_MS = 1000;
const RETRY_MAX_MS = 30_000;
/** A Consul agent that has lost its data gets the registration again after this long. */
const REGISTER_AGAIN_MS = 30_000;

type Parts = Pick<AgentParts, "configuration" | "logger" | "wireClock" | "random">;

/** A server must start although its `consul` block is not usable, as in the releases that ignored the block. */
function openDirectory(
  { configuration, wireClock, logger }: Parts,
  consul: ConsulSettings,
): ConsulDirectory | undefined {
  try {
    return new ConsulDirectory(consul, configuration, wireClock);
  } catch (error) {
    logger.warn(`Servers cannot be found through Consul: ${errorMessage(error)}`);
    return undefined;
  }
}

/** Asks all sources. One that fails is logged once for each reason, and does not keep the others from answering. */
class Finder {
  readonly #parts: Parts;
  readonly #commands: Discovery["commands"];
  readonly #directory: ConsulDirectory | undefined;
  readonly #backoff: Backoff;
  readonly #stopping = new AbortController();

  constructor(parts: Parts, { commands, consul }: Discovery, retryMaxMs: number) {
    this.#parts = parts;
    this.#commands = commands;
    this.#directory = consul && openDirectory(parts, consul);
    this.#backoff = new Backoff({ minMs: Math.min(RETRY_MIN_MS, retryMaxMs), maxMs: retryMaxMs, random: parts.random });
  }

  get isStopped(): boolean {
    return this.#stopping.signal.aborted;
  }

  async find(listener: "rpc" | "serf", defaultPort: number): Promise<string[]> {
    const { signal } = this.#stopping;
    const results = await Promise.allSettled([
      ...this.#commands.map((command) => runDiscoveryCommand(command, defaultPort, signal)),
      this.#directory?.find(listener, signal) ?? Promise.resolve([]),
    ]);
    for (const result of results) if (result.status === "rejected") this.warn(errorMessage(result.reason));
    return [...new Set(results.flatMap((result) => (result.status === "fulfilled" ? result.value : [])))];
  }

  warn(reason: string): void {
    if (!this.isStopped && this.#backoff.isNewReason(reason)) this.#parts.logger.warn(`Looking for servers: ${reason}`);
  }

  pause(): Promise<void> {
    return pause(this.#parts.wireClock, this.#backoff.nextMs(), this.#stopping.signal);
  }

  stop(): void {
    this.#stopping.abort();
    this.#directory?.close();
  }
}

/** The servers that a node has found. It asks again only while none answers, so a cloud's API is rarely called. */
export class NodeDiscovery {
  servers: readonly string[] = [];
  readonly #finder: Finder | undefined;
  readonly #file: string;
  #search: Promise<void> | undefined;

  constructor(parts: Parts, discovery: Discovery) {
    this.#finder = needsDiscovery(discovery) ? new Finder(parts, discovery, RETRY_MAX_MS) : undefined;
    this.#file = join(parts.configuration.dataDir, SERVERS_FILE);
    this.refresh();
  }

  /** Asks the sources, unless they have just been asked. */
  refresh(): void {
    const finder = this.#finder;
    if (finder === undefined || finder.isStopped) return;
    this.#search ??= this.#find(finder)
      .catch((error: unknown) => finder.warn(errorMessage(error)))
      .then(() => finder.pause())
      .finally(() => (this.#search = undefined));
  }

  /** The last result is stored, so that a node that restarts while its source is away finds its servers. */
  async #find(finder: Finder): Promise<void> {
    const stored = (await readIfExists(this.#file)) ?? "";
    if (this.servers.length === 0) this.servers = stored.split("\n").filter((line) => /^\S+:\d+$/.test(line));
    const found = await finder.find("rpc", DEFAULT_HTTP_PORT);
    if (found.length === 0) return finder.warn("none is listed yet");
    this.servers = found;
    if (found.join("\n") !== stored) await writeDurably(this.#file, found.join("\n"));
  }

  async stop(): Promise<void> {
    this.#finder?.stop();
    await this.#search;
  }
}

/** Registers a server in its Consul, and joins the servers that it finds. Returns the function that ends both. */
export function startServerDiscovery(
  parts: Parts,
  settings: ServerConfiguration,
  members: Pick<Membership, "join" | "members">,
): () => Promise<void> {
  const consul = externalConsul(parts.configuration.file);
  const directory = consul?.auto_advertise ? openDirectory(parts, consul) : undefined;
  const finder = needsDiscovery(settings.discovery)
    ? new Finder(parts, settings.discovery, settings.retryIntervalMs)
    : undefined;
  const stopping = new AbortController();
  const loops = [
    directory && keepRegistered(parts, directory, stopping.signal),
    finder && joinFound(parts, settings, finder, members),
  ];
  return async () => {
    stopping.abort();
    finder?.stop();
    for (const loop of loops) await loop;
    // An entry that stays behind costs the others only a failed attempt.
    await directory?.deregister().catch(() => undefined);
    directory?.close();
  };
}

async function keepRegistered(
  { logger, wireClock, random }: Parts,
  directory: ConsulDirectory,
  signal: AbortSignal,
): Promise<void> {
  const backoff = new Backoff({ minMs: RETRY_MIN_MS, maxMs: RETRY_MAX_MS, random });
  while (!signal.aborted) {
    let delayMs = REGISTER_AGAIN_MS;
    try {
      await directory.register(signal);
      backoff.reset();
    } catch (error) {
      delayMs = backoff.nextMs();
      if (!signal.aborted && backoff.isNewReason(errorMessage(error)))
        logger.warn(
          `This server is not registered in Consul: ${errorMessage(error)}. consul.auto_advertise = false turns that off`,
        );
    }
    await pause(wireClock, delayMs, signal);
  }
}

async function joinFound(
  { configuration }: Parts,
  { bootstrapExpect }: ServerConfiguration,
  finder: Finder,
  members: Pick<Membership, "join" | "members">,
): Promise<void> {
  while (!finder.isStopped) {
    const found = await finder.find("serf", configuration.settings.ports.serf);
    const others = found.filter((address) => address !== configuration.advertise.serf);
    const { joined, errors } = finder.isStopped ? { joined: 0, errors: [] } : await members.join(others);
    const alive = members
      .members()
      .filter(({ status, region }) => status === "alive" && region === configuration.region);
    if (joined > 0 && alive.length >= bootstrapExpect) return;
    if (joined === 0) finder.warn(errors.join("; ") || "no other server is listed yet");
    await finder.pause();
  }
}
