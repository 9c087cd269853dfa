import { existsSync } from "node:fs";

import { issueCertificate, machineAuthorityOf, publicKeyText, regionServers } from "@steppe/access";
import { createJsonTransport, endpoints } from "@steppe/api";
import type { Client } from "@steppe/client";
import type { AgentTls } from "@steppe/peers";
import type { ServerContext } from "@steppe/server-context";
import {
  BACKGROUND,
  Backoff,
  type Clock,
  defineErrors,
  errorMessage,
  type Logger,
  Mutex,
  pause,
  type Random,
  SteppeError,
  type Timer,
} from "@steppe/shared";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";
import type { MachineCertificate } from "@steppe/structs";
import { certifiedMachine } from "@steppe/state";

import type { Configuration } from "../configuration/index.js";
import { certificateRequest } from "./certificate-request.js";
import { MachineFiles, type MachineIdentity } from "./machine-files.js";

const errors = defineErrors({
  noMachineKey: {
    message: "tls.managed is set, but {path} does not exist: run `steppe cluster join TOKEN` on this machine",
  },
});

const CHECK_INTERVAL_MS = 500;
/** A node learns of a rotation when it renews. */
const RENEWAL_INTERVAL_MS_MAX = 3_600_000;
/** A node sends a heartbeat by half of its TTL. After this share it has missed one, and is not yet taken for down. */
const MISSED_PER_TTL = 0.7;
const REQUEST_TIMEOUT_MS = 3000;
/** The status with which a server says that the machine was removed. */
const GONE = 410;

interface RenewalOptions {
  readonly configuration: Configuration;
  readonly tls: AgentTls;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly onRemoved: () => void;
}

/**
 * Keeps the certificate of an agent with `tls.managed` valid. A server issues its own, and a node requests it from any
 * server. An agent that has no contact with the cluster also asks the servers, even if its certificate is fresh: it may
 * have missed a rotation or its own removal.
 */
export class CertificateRenewal {
  readonly publicKey: string;
  readonly #options: RenewalOptions;
  readonly #files: MachineFiles;
  readonly #identity: MachineIdentity;
  readonly #stop = new AbortController();
  readonly #installing = new Mutex();
  #certificate: MachineCertificate | undefined;
  /** By the wall clock, like a certificate's validity. A start always renews, because addresses may have changed. */
  #renewedAtMs = -Infinity;
  /** A node renews when it learns of another server, so that it still knows that server after a restart. */
  #knownAtRenewal: readonly string[] = [];
  /** What this agent has last read from the file, or written to it. */
  #storedChain: string | undefined;
  #savedToken: string | undefined;
  #server: ServerContext | undefined;
  #client: Client | undefined;
  readonly #loops: Promise<void>[] = [];
  readonly #waitingLoops: (() => void)[] = [];
  #checkTimer: Timer | undefined;

  private constructor(options: RenewalOptions, files: MachineFiles, identity: MachineIdentity) {
    this.#options = options;
    this.#files = files;
    this.#identity = identity;
    this.publicKey = publicKeyText(identity.key);
  }

  /** Installs the stored certificate. @throws `noMachineKey`, `keyDamaged` */
  static async open(options: RenewalOptions): Promise<CertificateRenewal> {
    const files = new MachineFiles(options.configuration.dataDir);
    const identity = await files.readIdentity();
    if (identity === undefined) throw errors.noMachineKey({ path: files.keyFile });
    const renewal = new CertificateRenewal(options, files, identity);
    options.tls.install({ ca: (await readIfExists(files.caFile)) ?? "" });
    await renewal.#loadStored();
    return renewal;
  }

  /** The servers at the last renewal. After some years, those in the configuration may all have been replaced. */
  get servers(): readonly string[] {
    return this.#certificate?.Servers ?? [];
  }

  /** Half of the certificate's lifetime is over, so renewals have failed for a long time. */
  get isOverdue(): boolean {
    const { tls, clock } = this.#options;
    return (
      this.#certificate !== undefined && Date.parse(tls.validUntil) - clock.nowMs() < this.#certificate.LifetimeMs / 2
    );
  }

  /** Call this before the server starts, which needs a certificate if it has to copy its state from the leader. */
  start(): void {
    this.#loops.push(
      this.#repeat(
        () => this.#needsServers(),
        () => this.#requestFromServers(),
      ),
    );
  }

  /** Call this before the server opens its ports. */
  async attachServer(server: ServerContext): Promise<void> {
    this.#server = server;
    this.#options.tls.refuseServers((names) => certifiedMachine(server.state, names)?.Removed === true);
    // The loop below repeats and logs a failure.
    if (this.#canIssue(server)) await this.#issue(server).catch(() => undefined);
    const token = (): string | undefined => server.state.get("aclTokens", this.#identity.id)?.SecretID;
    this.#loops.push(
      this.#repeat(
        () => this.#canIssue(server),
        () => this.#issue(server),
      ),
      this.#repeat(
        () => token() !== undefined && (token() !== this.#savedToken || !existsSync(this.#files.tokenFile)),
        () => this.#saveToken(token() ?? ""),
      ),
    );
  }

  attachClient(client: Client): void {
    this.#client = client;
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    this.#checkTimer?.clear();
    this.#wakeLoops();
    await Promise.all(this.#loops);
  }

  /** `cluster join` also writes the file while the agent runs, to lead it to a restored cluster. */
  #loadStored(): Promise<void> {
    return this.#installing.run(async () => {
      const stored = await this.#files.readCertificate();
      if (stored === undefined || stored.Chain === this.#storedChain) return;
      this.#storedChain = stored.Chain;
      try {
        this.#use(stored);
      } catch (error) {
        this.#options.logger.warn(
          `tls: the stored certificate is damaged, and will be replaced: ${errorMessage(error)}`,
        );
      }
    });
  }

  /** Runs `step` whenever it is needed, with a back-off for as long as it stays needed. */
  async #repeat(isNeeded: () => boolean, step: () => Promise<void>): Promise<void> {
    const { clock, random, logger, onRemoved } = this.#options;
    const { signal } = this.#stop;
    const backoff = new Backoff({ minMs: 500, maxMs: 10_000, random });
    while (!signal.aborted) {
      let wasNeeded = true;
      try {
        wasNeeded = isNeeded();
        if (wasNeeded) await step();
      } catch (error) {
        if (signal.aborted) return;
        if (isRemoval(error)) return onRemoved();
        const reason = errorMessage(error);
        if (backoff.isNewReason(reason)) logger.warn(`tls: cannot renew the machine's credentials yet: ${reason}`);
      }
      const isDone = !wasNeeded || !isNeeded();
      if (isDone) backoff.reset();
      await (isDone ? this.#nextCheck() : pause(clock, backoff.nextMs(), signal));
    }
  }

  /** All loops wait for one repeating timer, which needs no wake-up of its own. */
  #nextCheck(): Promise<void> {
    if (this.#stop.signal.aborted) return Promise.resolve();
    this.#checkTimer ??= this.#options.clock.every(CHECK_INTERVAL_MS, () => this.#wakeLoops(), BACKGROUND);
    return new Promise((resolve) => this.#waitingLoops.push(resolve));
  }

  #wakeLoops(): void {
    for (const wake of this.#waitingLoops.splice(0)) wake();
  }

  /** Renewing after a third of the lifetime leaves two thirds for an outage. A clock that was set back also renews. */
  #isDue(): boolean {
    const ageMs = this.#options.clock.nowMs() - this.#renewedAtMs;
    return ageMs < 0 || ageMs >= Math.min((this.#certificate?.LifetimeMs ?? 0) / 3, RENEWAL_INTERVAL_MS_MAX);
  }

  /** Whether this server has a reason to issue its own certificate, and the keys to do so. */
  #canIssue(server: ServerContext): boolean {
    const { state, keyring } = server;
    const authority = machineAuthorityOf(state);
    const rootKey = authority && state.get("rootKeys", authority.KeyID);
    if (!authority || !rootKey || !keyring.canOpen(rootKey) || !state.get("machines", this.#identity.id)) return false;
    const hasNewServer = regionServers(server).some(({ httpAddress }) => !this.servers.includes(httpAddress));
    return this.#isDue() || hasNewServer || authority.ModifyIndex > (this.#certificate?.AuthorityIndex ?? 0);
  }

  #needsServers(): boolean {
    if (this.#server !== undefined) {
      const { raft, config } = this.#server;
      const isInCluster = raft.leader() !== undefined && raft.configuration().some(({ id }) => id === config.id);
      return !isInCluster || (this.#isDue() && !this.#canIssue(this.#server));
    }
    if (this.#isDue()) return true;
    if (this.#client?.started !== true) return false;
    const { lastContactMs = Infinity, heartbeatTtlMs } = this.#client.stats();
    if (this.#otherServers().some((address) => !this.#knownAtRenewal.includes(address))) return true;
    // The TTL grows with the fleet, which limits the requests that servers without a leader get.
    return Math.min(lastContactMs, this.#options.clock.nowMs() - this.#renewedAtMs) > heartbeatTtlMs * MISSED_PER_TTL;
  }

  async #issue(server: ServerContext): Promise<void> {
    await this.#accept(await issueCertificate(server, certificateRequest(this.#identity, this.#options.configuration)));
  }

  /** A node takes the first certificate that it gets. A server asks all others, of which some may be outdated too. */
  async #requestFromServers(): Promise<void> {
    const { configuration, tls } = this.#options;
    await this.#loadStored();
    const peer = { role: "server", region: configuration.region } as const;
    const transport = createJsonTransport({ tls: (address) => tls.optionsFor(address, peer) });
    const { method, path } = endpoints.renewCertificate;
    const body = certificateRequest(this.#identity, configuration);
    const request = { method, path, body, timeoutMs: REQUEST_TIMEOUT_MS, signal: this.#stop.signal };
    const failures: string[] = [];
    try {
      for (const address of this.#otherServers()) {
        try {
          const { data } = await transport.request<MachineCertificate>({ ...request, address });
          if ((await this.#accept(data)) && configuration.server === undefined) return;
        } catch (error) {
          if (isRemoval(error)) throw error;
          failures.push(errorMessage(error));
        }
      }
    } finally {
      transport.close();
    }
    if (this.#isDue() && failures.length > 0) throw new Error(failures.sort().join("; "));
  }

  #otherServers(): string[] {
    const { advertise, client } = this.#options.configuration;
    const inUse = this.#client?.started === true ? this.#client.stats().knownServers : [];
    return [...new Set([...inUse, ...this.servers, ...(client?.servers ?? [])])].filter(
      (one) => one !== advertise.http,
    );
  }

  /** A certificate from a server that has missed a rotation is only better than one that is about to expire. */
  #accept(offered: MachineCertificate): Promise<boolean> {
    return this.#installing.run(async () => {
      const [held, nowMs] = [this.#certificate, this.#options.clock.nowMs()];
      const isUsable = held !== undefined && held.ExpiryTimeMs - nowMs > held.LifetimeMs / 6;
      if (isUsable && offered.AuthorityIndex < held.AuthorityIndex) return false;
      // A server that has just started knows only itself, so the earlier addresses stay.
      const Servers = [...new Set([...offered.Servers, ...(offered.Servers.length > 1 ? [] : this.servers)])];
      // In memory first: a full disk must not let the certificate expire.
      this.#use({ ...offered, Servers });
      this.#renewedAtMs = nowMs;
      this.#knownAtRenewal = this.#otherServers();
      await this.#files.writeCertificate({ ...offered, Servers });
      this.#storedChain = offered.Chain;
      return true;
    });
  }

  #use(certificate: MachineCertificate): void {
    const key = this.#identity.key.export({ type: "pkcs8", format: "pem" }).toString();
    this.#options.tls.install({ key, cert: certificate.Chain, ca: certificate.RootCertificates });
    this.#certificate = certificate;
  }

  async #saveToken(secret: string): Promise<void> {
    await writeDurably(this.#files.tokenFile, `${secret}\n`);
    this.#savedToken = secret;
  }
}

const isRemoval = (error: unknown): boolean => error instanceof SteppeError && error.status === GONE;
