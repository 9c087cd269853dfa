import { existsSync } from "node:fs";
import { rm } from "node:fs/promises";
import * as os from "node:os";
import * as path from "node:path";

import { defaultRouteInterface } from "@steppe/linux";
import {
  INGRESS_CONFIGURATION_FILE,
  INGRESS_DIRECTORY,
  type IngressRoutes,
  isIngressAllocation,
  PUBLIC_ADDRESSES_ATTRIBUTE,
} from "@steppe/structs";

import { IngressQueries } from "../../https/ingress-queries.js";
import { PortSwitch } from "../../https/port-switch.js";
import { ProxyDirectory, type ProxyPlace } from "../../https/proxy-directory.js";
import { type Given, withLayout } from "../../https/proxy-record.js";
import { type ProxyHost, ProxyWriter } from "../../https/proxy-writer.js";
import type { RecordPart } from "../../state/task-records.js";
import * as events from "../../tasks/task-events.js";
import { type Gauge, type HookProvider, NotReady, type StopReason, type TaskContext, type TaskHook } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { Handover } from "./handover.js";
import { readProxyMetrics } from "./proxy-metrics.js";
import { ResolverProcess } from "./resolver-process.js";

const RESOLVER_RESTART_MS = 1000;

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
  readonly #writer: ProxyWriter;
  readonly #endHandovers: () => void;
  /** How often a standby has done this hook's work, and that count when the hook last took the work over. */
  #handovers = 0;
  #takenOverAt: number | undefined;
  #isExiting = false;
  #routes: IngressRoutes = { Routes: [] };

  constructor(node: NodeContext, context: TaskContext, active: Set<HttpsHook>, handover: Handover, ports: PortSwitch) {
    const { pool, clock, random, logger } = node;
    this.#node = node;
    this.#context = context;
    this.#given = context.record("https");
    this.#active = active;
    this.#handover = handover;
    this.#ports = ports;
    this.#writer = new ProxyWriter(this.#asHost());
    this.#resolver = new ResolverProcess(context.directories.secrets, clock, (reason) => {
      logger.warn("https: the proxy's resolver has exited, and is started again", { reason });
      context.ensureAgain(this, RESOLVER_RESTART_MS);
    });
    const onChange = (): void => context.ensureAgain(this);
    this.#queries = new IngressQueries({ pool, nodeId: context.node.ID, onChange, clock, random, logger });
    this.#endHandovers = node.standby.onHandover(() => {
      // The standby has written newer routes than this agent has read.
      this.#queries.stop();
      this.#handovers++;
      onChange();
    });
  }

  async ensure(): Promise<void> {
    this.#active.add(this);
    this.#resolver.ensure();
    await this.#orderStandby();
    // An earlier agent's standby goes on until this agent can do its work.
    if (this.#queries.routes() || this.#node.standby.isRecalled || !this.#context.running) await this.#takeOver();
    const [routes, certificates] = [this.#queries.routes(), this.#queries.certificates()];
    if (routes && certificates) return this.#writer.update((this.#routes = routes), certificates);
    // The files of an earlier agent are still there, also for a restart of the task.
    if (this.#context.running || existsSync(path.join(this.#directory, INGRESS_CONFIGURATION_FILE))) return;
    const reason = this.#queries.obstacle();
    throw new NotReady(reason === undefined ? undefined : events.hookFailure(this.name, reason));
  }

  async beforeKill(isFinal: boolean): Promise<void> {
    if (isFinal) await this.#handover.awaitSuccessor(this.#ports, this.#context.signal);
    if (this.#context.signal.aborted || !this.#context.running) return;
    this.#isExiting = true;
    await this.#node.standby.recall();
    // If this fails, so does `ensure`, which reports it.
    await this.#adoptLayouts().catch(() => undefined);
    await this.#ports.prepare();
    // Either proxy may be in a reload, which changes its addresses.
    while (this.#ports.isBusy) await this.#ports.idle();
    const others = [...this.#active].filter((hook) => hook !== this && !hook.#isExiting && hook.#context.running);
    const next = others.map((hook) => hook.#addresses).at(-1) ?? [];
    await this.#ports.beginExit(this.#writer.loadedAddresses, next);
  }

  async stop(reason: StopReason): Promise<void> {
    this.#active.delete(this);
    this.#queries.stop();
    this.#endHandovers();
    if (reason === "finished") this.#node.standby.order(this.#directory, undefined);
    // On a machine that shuts down, callers must not wait for a proxy either.
    const hasEnded = reason === "finished" || (this.#isExiting && !this.#context.running);
    if (hasEnded && this.#active.size === 0 && !this.#handover.hasSuccessor) await this.#ports.remove();
    if (reason === "finished") await Promise.all([this.#resolver.stop(), rm(this.#layoutFile, { force: true })]);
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

  get #layoutFile(): string {
    return this.#node.standby.fileFor(this.#context.allocation.ID);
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

  #asHost(): ProxyHost {
    return {
      clock: this.#node.clock,
      ports: this.#ports,
      files: new ProxyDirectory(() => this.#place()),
      given: this.#given,
      allGiven: () => [...this.#active].map((hook) => hook.#given.value),
      save: () => this.#save(),
      isRunning: () => this.#context.running,
      isExiting: () => this.#isExiting,
      prepareReload: () => this.#ports.prepare().then(() => true),
      isInCharge: () => this.#node.standby.recall().then(() => this.#takenOverAt === this.#handovers),
      updateAgain: (delayMs) => this.#context.ensureAgain(this, delayMs),
    };
  }

  async #save(): Promise<void> {
    await this.#context.saveRecord();
    await this.#orderStandby();
  }

  async #orderStandby(): Promise<void> {
    const [place, given, layoutFile] = [await this.#place(), this.#given.value, this.#layoutFile];
    if (given?.routes) this.#node.standby.order(this.#directory, { kind: "proxy", ...place, given, layoutFile });
  }

  /** Continues from what an earlier agent or a standby has done, and prepares the ports. */
  async #takeOver(): Promise<void> {
    await this.#node.standby.recall();
    const [{ running, hasRun }, handovers] = [this.#context, this.#handovers];
    if (running && this.#takenOverAt === handovers) return;
    if (!running) this.#isExiting = false;
    if (!running && hasRun) await this.#handover.awaitPorts(this.#context);
    await this.#adoptLayouts();
    if (this.#takenOverAt !== handovers) this.#writer.distrust();
    if (!running || !(await this.#writer.resume())) await this.#ports.prepare();
    this.#takenOverAt = handovers;
  }

  /** Those of all proxies, because each must know the others' addresses. The standby must have been recalled. */
  async #adoptLayouts(): Promise<void> {
    for (const hook of this.#active) {
      const [before, handovers] = [hook.#given.value, this.#handovers];
      const given = before && withLayout(before, hook.#layoutFile);
      if (given && given !== before) {
        hook.#given.set(given);
        await hook.#save();
      }
      // If the agent has hung since it read the file, a standby may have written a newer one.
      await this.#node.standby.recall();
      if (this.#handovers !== handovers) return this.#adoptLayouts();
      await rm(hook.#layoutFile, { force: true });
    }
  }
}
