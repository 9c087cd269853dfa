import { createHash } from "node:crypto";
import { isDeepStrictEqual } from "node:util";

import type { Clock } from "@steppe/shared";
import {
  INGRESS_CONFIGURATION_FILE,
  INGRESS_LOOPBACK_FILE,
  type IngressCertificates,
  type IngressRoutes,
} from "@steppe/structs";

import type { RecordPart } from "../state/task-records.js";
import { caddyConfiguration, CONFIGURATION_REVISION, type Layout } from "./caddy-configuration.js";
import { DeadInstances } from "./dead-instances.js";
import type { PortSwitch } from "./port-switch.js";
import type { ProxyDirectory } from "./proxy-directory.js";
import { certifiedDomains, configuredRoutes, FILES, routeFiles, routeSetsOf, servedFiles } from "./proxy-files.js";
import { listensOn, type OwnAddresses } from "./proxy-listeners.js";
import type { Given } from "./proxy-record.js";

/** Caddy misses a change between its start and the start of its watch, so each change is written again after this. */
const REWRITE_AFTER_MS = 10_000;
const SWITCH_RETRY_MS = 500;
/** Each attempt at a postponed reload makes new connections wait. */
const POSTPONED_RETRY_MS = 10_000;
const PROBE_INTERVAL_MS = 1000;

/** The process that works for a proxy: the agent, or its standby. */
export interface ProxyHost {
  readonly clock: Clock;
  readonly ports: PortSwitch;
  readonly files: ProxyDirectory;
  readonly given: RecordPart<Given>;
  /** Of all the node's proxies, including this one. */
  allGiven(): readonly (Given | undefined)[];
  /** Resolves when the process that comes next would find `given`. */
  save(): Promise<void>;
  isRunning(): boolean;
  /** The proxy is about to exit, and gets no new configuration. */
  isExiting(): boolean;
  /** Returns whether the running proxy can be reloaded. */
  prepareReload(): Promise<boolean>;
  /** False if the other process has taken over since the update began. That one may have reloaded the proxy. */
  isInCharge(): Promise<boolean>;
  updateAgain(delayMs: number): void;
}

/** What the configuration and the one before it name. */
function routesOfBoth(given: Given): { configured: string[]; routeSets: (readonly string[])[] } {
  const both = [given.former ?? given, given];
  const configured = [...new Set(both.flatMap((one) => one.routes))];
  return { configured, routeSets: both.flatMap((one) => one.routeSets ?? []) };
}

/** Brings one proxy's files into line with the routes and the certificates, and reloads it when that is needed. */
export class ProxyWriter {
  readonly #host: ProxyHost;
  readonly #dead = new DeadInstances();
  /** Set while the record has a configuration that the running proxy has not been given. By the monotonic clock. */
  #reloadAtMs: number | undefined;
  #configuration: { readonly of: Given; readonly text: string; readonly sinceMs: number } | undefined;

  constructor(host: ProxyHost) {
    this.#host = host;
  }

  /** Those of the configuration that the proxy has been given. */
  get loadedAddresses(): OwnAddresses {
    return this.#reloadAtMs === undefined ? this.#addresses : (this.#host.given.value?.former?.addresses ?? []);
  }

  /** Call this when another process may have worked for the proxy. */
  distrust(): void {
    this.#host.files.distrust();
    this.#reloadAtMs = undefined;
  }

  /** Continues a reload in which an earlier process has ended. Returns whether there is one. */
  resume(): Promise<boolean> {
    return this.#host.ports.resume(this.#host.given.value?.former?.addresses ?? [], this.#addresses);
  }

  /** Without the certificates, only the routes that the configuration has get their instances. */
  async update(routes: IngressRoutes, certificates: IngressCertificates | null): Promise<void> {
    const write = (): Promise<void> => (certificates ? this.#write(routes, certificates) : this.#writeRoutes(routes));
    await write();
    if (await this.#dead.probe(routes, write, this.#host.isRunning())) this.#host.updateAgain(PROBE_INTERVAL_MS);
  }

  get #addresses(): OwnAddresses {
    return this.#host.given.value?.addresses ?? [];
  }

  async #writeRoutes(routes: IngressRoutes): Promise<void> {
    const { given, files } = this.#host;
    if (!given.value) return;
    const { configured, routeSets } = routesOfBoth(given.value);
    await files.write(routeFiles(routes, configured, this.#dead.addresses, routeSets));
  }

  async #write(routes: IngressRoutes, certificates: IngressCertificates): Promise<void> {
    const before = this.#host.given.value;
    // The earlier process may have ended before the reload of a configuration that does not drain.
    const isResumed =
      !this.#host.files.hasWritten(INGRESS_CONFIGURATION_FILE) &&
      before?.former?.addresses.length === 0 &&
      !(await listensOn(this.#addresses));
    const given = await this.#record(routes, certificates);
    const { configured, routeSets } = routesOfBoth(given);
    const files = servedFiles(routes, certificates, configured, this.#dead.addresses, routeSets);
    // Caddy does not start if a file of its configuration is missing.
    for (const file of (given.certified ?? []).map(FILES.certificate))
      if (!files.has(file)) files.set(file, given.LoopbackCertificate + given.LoopbackKey);
    files.set(INGRESS_LOOPBACK_FILE, given.LoopbackCertificate).set(FILES.loopbackKey, given.LoopbackKey);
    const prepare = async (): Promise<void> => {
      if (given !== before) await this.#host.save();
      await this.#host.files.write(files);
    };
    // New connections may wait from the start of a switch, so all slow steps come before it.
    const prepared = prepare();
    const mayLoad = await this.#beginReload(given, given !== before || isResumed, prepared);
    await prepared;
    // This version cannot write another one's configuration, and a different text would reload the proxy at once.
    if (given.revision !== CONFIGURATION_REVISION) return;
    if (!mayLoad || !(await this.#host.isInCharge())) return;
    // The configuration is last, because it refers to the others.
    await this.#host.files.write(new Map([[INGRESS_CONFIGURATION_FILE, this.#configurationText(given)]]));
    await this.#host.files.removeOthers(FILES.certificate(""), files);
    await this.#host.files.removeOthers(FILES.route(""), files);
  }

  /** Returns false while the reload is postponed. The proxy then gets only the other files. */
  async #beginReload({ former }: Given, isNew: boolean, prepared: Promise<void>): Promise<boolean> {
    const { clock } = this.#host;
    if (!this.#host.isRunning()) this.#reloadAtMs = undefined;
    else if (
      this.#reloadAtMs === undefined ? isNew : !this.#host.isExiting() && clock.monotonicMs() >= this.#reloadAtMs
    ) {
      const hasBegun = await this.#host.ports.begin(former?.addresses ?? [], this.#addresses, prepared);
      this.#reloadAtMs = hasBegun ? undefined : clock.monotonicMs() + POSTPONED_RETRY_MS;
    }
    if (this.#reloadAtMs !== undefined) this.#host.updateAgain(SWITCH_RETRY_MS);
    return this.#reloadAtMs === undefined;
  }

  /** The next process must arrive at the same configuration, or Caddy would reload. */
  async #record(routes: IngressRoutes, certificates: IngressCertificates): Promise<Given> {
    const { LoopbackCertificate, LoopbackKey, Certificates } = certificates;
    const [before, running] = [this.#host.given.value, this.#host.isRunning()];
    // A server of 0.2.0 sends no settings, and its agent has recorded no routes.
    const settings = routes.Proxy ?? before?.settings;
    const layout = (): Omit<Layout, "password"> => ({
      revision: CONFIGURATION_REVISION,
      routes: configuredRoutes(routes, before?.routes ?? []),
      ...(settings && { settings }),
      // The renewal of a certificate in memory takes a reload, which must not delay any call.
      ...certifiedDomains(routes, this.#host.ports.canDivert ? Certificates : []),
    });
    if (before?.routes) {
      const isUsable = running || this.#host.ports.hasAddresses(this.#addresses);
      if (isUsable && isDeepStrictEqual(before, { ...before, ...layout() })) return before;
      if (running && !(await this.#prepareReload())) {
        this.#host.updateAgain(SWITCH_RETRY_MS);
        return before;
      }
    }
    const records = this.#host.allGiven().flatMap((one) => [one, one?.former]);
    const addresses = this.#host.ports.freeAddresses(records.flatMap((record) => record?.addresses ?? []));
    const former = { routes: before?.routes ?? [], routeSets: before?.routeSets ?? [], addresses: this.#addresses };
    // While two proxies share the port, either can get the other's request for a certificate. So they have one
    // password, also if 0.2.0 has drawn a random one for the first.
    const shared = this.#host
      .allGiven()
      .map((one) => one?.password)
      .find(Boolean);
    const password = shared ?? createHash("sha256").update(LoopbackKey).digest("hex");
    const first = { password, LoopbackCertificate, LoopbackKey };
    const given = { ...first, ...before, ...layout(), routeSets: routeSetsOf(routes), addresses, former };
    this.#host.given.set(given);
    return given;
  }

  async #prepareReload(): Promise<boolean> {
    const { ports } = this.#host;
    if (ports.isBusy || this.#reloadAtMs !== undefined || !(await this.#host.prepareReload())) return false;
    return (await this.#host.isInCharge()) && !ports.isBusy && !this.#host.isExiting();
  }

  /** The final newline makes Caddy compare the file with what it runs. It reloads only if they differ. */
  #configurationText(given: Given): string {
    const nowMs = this.#host.clock.monotonicMs();
    if (this.#configuration?.of !== given)
      this.#configuration = { of: given, text: JSON.stringify(caddyConfiguration(given)), sinceMs: nowMs };
    const { text, sinceMs } = this.#configuration;
    if (nowMs >= sinceMs + REWRITE_AFTER_MS) return `${text}\n`;
    this.#host.updateAgain(sinceMs + REWRITE_AFTER_MS - nowMs);
    return text;
  }
}
