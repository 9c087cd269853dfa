import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import * as os from "node:os";
import * as path from "node:path";
import { isDeepStrictEqual } from "node:util";

import { defaultRouteInterface } from "@steppe/linux";
import {
  INGRESS_CONFIGURATION_FILE,
  INGRESS_DIRECTORY,
  INGRESS_LOOPBACK_FILE,
  type IngressCertificates,
  type IngressRoutes,
  isIngressAllocation,
  PUBLIC_ADDRESSES_ATTRIBUTE,
} from "@steppe/structs";

import { DeadInstances } from "../../https/dead-instances.js";
import { IngressQueries } from "../../https/ingress-queries.js";
import { ProxyDirectory, type ProxyPlace } from "../../https/proxy-directory.js";
import { certifiedDomains, configuredRoutes, FILES, routeSetsOf, servedFiles } from "../../https/proxy-files.js";
import type { ProxyOrders } from "../../standby/messages.js";
import type { RecordPart } from "../../state/task-records.js";
import * as events from "../../tasks/task-events.js";
import { type Gauge, type HookProvider, NotReady, type StopReason, type TaskContext, type TaskHook } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { caddyConfiguration, type Layout } from "../../https/caddy-configuration.js";
import { Handover } from "./handover.js";
import { PortSwitch } from "../../https/port-switch.js";
import { listensOn } from "../../https/proxy-listeners.js";
import { readProxyMetrics } from "./proxy-metrics.js";
import { ResolverProcess } from "./resolver-process.js";

/** Caddy misses a change between its start and the start of its watch, so each change is written again after this. */
const REWRITE_AFTER_MS = 10_000;
const RESOLVER_RESTART_MS = 1000;
const SWITCH_RETRY_MS = 500;
/** Each attempt at a postponed reload makes new connections wait. */
const POSTPONED_RETRY_MS = 10_000;
const PROBE_INTERVAL_MS = 1000;

/** Keeps the files of the ingress job's proxy up to date. Without the servers, it serves the last ones. */
export function httpsHook(node: NodeContext): HookProvider {
  const active = new Set<HttpsHook>();
  const blocked = new Set<string>();
  const ports = new PortSwitch(node.clock, node.logger);
  return {
    forAllocation: (context) => {
      if (!isIngressAllocation(context.allocation)) return undefined;
      const handover: Handover = new Handover(
        context,
        node.clock,
        blocked,
        (task) => new HttpsHook(node, task, active, handover, ports),
      );
      return handover;
    },
    metrics: async () => (await Promise.all([...active].map((hook) => hook.metrics()))).flat(),
    nodeAttributes: publicAddresses(),
    close: () => ports.close(),
  };
}

function publicAddresses(): Record<string, string> {
  const addresses = (os.networkInterfaces()[defaultRouteInterface() ?? ""] ?? [])
    .map(({ address }) => address)
    .filter((address) => !/^fe80:/i.test(address));
  return addresses.length === 0 ? {} : { [PUBLIC_ADDRESSES_ATTRIBUTE]: addresses.join(",") };
}

/** Caddy reads its trusted certificate once, so the task keeps the first one. */
interface Given extends Layout, Pick<IngressCertificates, "LoopbackCertificate" | "LoopbackKey"> {
  readonly certificatesHash?: string;
  /** Of the configuration before this one, which serves until it has drained. */
  readonly former?: Required<Pick<Layout, "routes" | "routeSets" | "addresses">>;
}

/** What the configuration and the one before it name. */
function routesOfBoth(given: Given): Pick<ProxyOrders, "configured" | "routeSets"> {
  const both = [given.former ?? given, given];
  const configured = [...new Set(both.flatMap((one) => one.routes))];
  return { configured, routeSets: both.flatMap((one) => one.routeSets ?? []) };
}

class HttpsHook implements TaskHook {
  readonly name = "https";
  readonly needsDirectory = true;
  /** Go collects garbage less often, which pays for the metrics. Caddy still keeps to its cgroup's limit. */
  readonly variables = { GOGC: "400" };
  readonly #node: NodeContext;
  readonly #context: TaskContext;
  readonly #queries: IngressQueries;
  readonly #given: RecordPart<Given>;
  readonly #resolver: ResolverProcess;
  /** The node's hooks that have a proxy. */
  readonly #active: Set<HttpsHook>;
  readonly #handover: Handover;
  readonly #ports: PortSwitch;
  readonly #endHandovers: () => void;
  #isPrepared = false;
  /** The proxy is about to exit, and gets no new configuration. */
  #isExiting = false;
  /** Set while the record has a configuration that the running proxy has not been given. By the monotonic clock. */
  #reloadAtMs: number | undefined;
  #routes: IngressRoutes = { Routes: [] };
  readonly #dead = new DeadInstances();
  readonly #files = new ProxyDirectory(() => this.#place());
  #configuration: { readonly of: Given; readonly text: string; readonly sinceMs: number } | undefined;

  constructor(node: NodeContext, context: TaskContext, active: Set<HttpsHook>, handover: Handover, ports: PortSwitch) {
    const { pool, clock, random, logger } = node;
    this.#node = node;
    this.#context = context;
    this.#given = context.record("https");
    this.#active = active;
    this.#handover = handover;
    this.#ports = ports;
    this.#resolver = new ResolverProcess(context.directories.secrets, clock, (reason) => {
      logger.warn("https: the proxy's resolver has exited, and is started again", { reason });
      context.ensureAgain(this, RESOLVER_RESTART_MS);
    });
    const onChange = (): void => context.ensureAgain(this);
    this.#queries = new IngressQueries({ pool, nodeId: context.node.ID, onChange, clock, random, logger });
    this.#endHandovers = node.standby.onHandover(() => {
      // The standby has written newer routes than this agent has read.
      this.#queries.stop();
      this.#files.distrust();
      onChange();
    });
  }

  async ensure(): Promise<void> {
    this.#active.add(this);
    this.#resolver.ensure();
    await this.#preparePorts();
    await this.#orderStandby();
    // An earlier agent's standby goes on until this agent can do its work.
    if (this.#queries.routes()) await this.#node.standby.recall();
    const [routes, certificates] = [this.#queries.routes(), this.#queries.certificates()];
    if (routes && certificates) return this.#update(routes, certificates);
    // The files of an earlier agent are still there, also for a restart of the task.
    if (this.#context.running || existsSync(path.join(this.#directory, INGRESS_CONFIGURATION_FILE))) return;
    const reason = this.#queries.obstacle();
    throw new NotReady(reason === undefined ? undefined : events.hookFailure(this.name, reason));
  }

  async beforeKill(isFinal: boolean): Promise<void> {
    if (isFinal) await this.#handover.awaitSuccessor(this.#ports, this.#context.signal);
    if (this.#context.signal.aborted || !this.#context.running) return;
    this.#isExiting = true;
    await this.#ports.prepare();
    // Either proxy may be in a reload, which changes its addresses.
    while (this.#ports.isBusy) await this.#ports.idle();
    const others = [...this.#active].filter((hook) => hook !== this && !hook.#isExiting && hook.#context.running);
    const next = others.map((hook) => hook.#addresses).at(-1) ?? [];
    const own = this.#reloadAtMs === undefined ? this.#addresses : (this.#given.value?.former?.addresses ?? []);
    await this.#ports.beginExit(own, next);
  }

  async stop(reason: StopReason): Promise<void> {
    this.#active.delete(this);
    this.#queries.stop();
    this.#endHandovers();
    if (reason === "finished") this.#node.standby.order(this.#directory, undefined);
    // On a machine that shuts down, callers must not wait for a proxy either.
    const hasEnded = reason === "finished" || (this.#isExiting && !this.#context.running);
    if (hasEnded && this.#active.size === 0 && !this.#handover.hasSuccessor) await this.#ports.remove();
    if (reason === "finished") await this.#resolver.stop();
  }

  async metrics(): Promise<Gauge[]> {
    const given = this.#given.value;
    if (!given || !this.#context.running) return [];
    const namespaces = new Map(this.#routes.Routes.map(({ Domain, Namespace = "" }) => [Domain, Namespace]));
    // A proxy that does not respond fails its health check, and is reported by that.
    return await readProxyMetrics(given, namespaces).catch(() => []);
  }

  get #directory(): string {
    return path.join(this.#context.directories.secrets, path.basename(INGRESS_DIRECTORY));
  }

  get #addresses(): readonly string[] {
    return this.#given.value?.addresses ?? [];
  }

  async #place(): Promise<ProxyPlace> {
    const { directory, isolated } = this.#context;
    // No other user can reach the secrets directory of a container, whose own user only the image knows.
    const mode = isolated ? 0o644 : 0o600;
    return { root: directory.root, directory: this.#directory, mode, owner: await this.#context.owner() };
  }

  async #orderStandby(): Promise<void> {
    const [place, given] = [await this.#place(), this.#given.value];
    if (given?.routes) this.#node.standby.order(this.#directory, { kind: "proxy", ...place, ...routesOfBoth(given) });
  }

  async #preparePorts(): Promise<void> {
    const { running, hasRun } = this.#context;
    if (running && this.#isPrepared) return;
    if (!running) this.#isExiting = false;
    if (!running && hasRun) await this.#handover.awaitPorts(this.#context);
    await this.#ports.prepare();
    this.#isPrepared = true;
    // The earlier agent may have ended in a reload.
    const former = this.#given.value?.former?.addresses ?? [];
    if (running && (await listensOn(former))) await this.#ports.begin(former, this.#addresses);
  }

  async #update(routes: IngressRoutes, certificates: IngressCertificates): Promise<void> {
    this.#routes = routes;
    const write = (): Promise<void> => this.#write(routes, certificates);
    await write();
    if (await this.#dead.probe(routes, write, this.#context.running))
      this.#context.ensureAgain(this, PROBE_INTERVAL_MS);
  }

  async #write(routes: IngressRoutes, certificates: IngressCertificates): Promise<void> {
    const before = this.#given.value;
    // The earlier agent may have ended before the reload of a configuration that does not drain.
    const isResumed =
      !this.#files.hasWritten(INGRESS_CONFIGURATION_FILE) &&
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
      if (given !== before) await this.#context.saveRecord().then(() => this.#orderStandby());
      await this.#files.write(files);
    };
    // New connections may wait from the start of a switch, so all slow steps come before it.
    const prepared = prepare();
    const mayLoad = await this.#beginReload(given, given !== before || isResumed, prepared);
    await prepared;
    if (!mayLoad) return;
    // The configuration is last, because it refers to the others.
    await this.#files.write(new Map([[INGRESS_CONFIGURATION_FILE, this.#configurationText(given)]]));
    await this.#files.removeOthers(FILES.certificate(""), files);
    await this.#files.removeOthers(FILES.route(""), files);
  }

  /** Returns false while the reload is postponed. The proxy then gets only the other files. */
  async #beginReload({ former }: Given, isNew: boolean, prepared: Promise<void>): Promise<boolean> {
    const { clock } = this.#node;
    if (!this.#context.running) this.#reloadAtMs = undefined;
    else if (this.#reloadAtMs === undefined ? isNew : !this.#isExiting && clock.monotonicMs() >= this.#reloadAtMs) {
      const hasBegun = await this.#ports.begin(former?.addresses ?? [], this.#addresses, prepared);
      this.#reloadAtMs = hasBegun ? undefined : clock.monotonicMs() + POSTPONED_RETRY_MS;
    }
    if (this.#reloadAtMs !== undefined) this.#context.ensureAgain(this, SWITCH_RETRY_MS);
    return this.#reloadAtMs === undefined;
  }

  /** The next agent must arrive at the same configuration, or Caddy would reload. */
  async #record(routes: IngressRoutes, certificates: IngressCertificates): Promise<Given> {
    const { LoopbackCertificate, LoopbackKey, Certificates } = certificates;
    const [before, { running }] = [this.#given.value, this.#context];
    // A server of 0.2.0 sends no settings, and its agent has recorded no routes.
    const settings = routes.Proxy ?? before?.settings;
    const layout = (): Omit<Layout, "password"> => ({
      routes: configuredRoutes(routes, before?.routes ?? []),
      ...(settings && { settings }),
      // The renewal of a certificate in memory takes a reload, which must not delay any call.
      ...certifiedDomains(routes, this.#ports.canDivert ? Certificates : []),
    });
    if (before?.routes) {
      const isUsable = running || this.#ports.hasAddresses(this.#addresses);
      if (isUsable && isDeepStrictEqual(before, { ...before, ...layout() })) return before;
      if (running && !this.#ports.isBusy && this.#reloadAtMs === undefined) await this.#ports.prepare();
      if (running && (this.#ports.isBusy || this.#isExiting || this.#reloadAtMs !== undefined)) {
        this.#context.ensureAgain(this, SWITCH_RETRY_MS);
        return before;
      }
    }
    const records = [...this.#active].flatMap((hook) => [hook.#given.value, hook.#given.value?.former]);
    const addresses = this.#ports.freeAddresses(records.flatMap((record) => record?.addresses ?? []));
    const former = { routes: before?.routes ?? [], routeSets: before?.routeSets ?? [], addresses: this.#addresses };
    // While two proxies share the port, either can get the other's request for a certificate. So they have one
    // password, also if 0.2.0 has drawn a random one for the first.
    const shared = [...this.#active].map((hook) => hook.#given.value?.password).find(Boolean);
    const password = shared ?? createHash("sha256").update(LoopbackKey).digest("hex");
    const first = { password, LoopbackCertificate, LoopbackKey };
    const given = { ...first, ...before, ...layout(), routeSets: routeSetsOf(routes), addresses, former };
    this.#given.set(given);
    return given;
  }

  /** The final newline makes Caddy compare the file with what it runs. It reloads only if they differ. */
  #configurationText(given: Given): string {
    const nowMs = this.#node.clock.monotonicMs();
    if (this.#configuration?.of !== given)
      this.#configuration = { of: given, text: JSON.stringify(caddyConfiguration(given)), sinceMs: nowMs };
    const { text, sinceMs } = this.#configuration;
    if (nowMs >= sinceMs + REWRITE_AFTER_MS) return `${text}\n`;
    this.#context.ensureAgain(this, sinceMs + REWRITE_AFTER_MS - nowMs);
    return text;
  }
}
