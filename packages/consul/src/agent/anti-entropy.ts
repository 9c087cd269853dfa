import { BACKGROUND, type Clock, errorMessage, inBackground, type Logger, type Timer } from "@steppe/shared";
import { type CatalogService, isJobService } from "@steppe/structs";

import { CONSUL_SERVICE, SERF_HEALTH } from "../catalog-names.js";
import { checkView, nodeView, serviceView } from "../catalog-rows.js";
import type { LocalAgent } from "./local-agent.js";

export interface AntiEntropyOptions {
  readonly agent: LocalAgent;
  /** Sends a request to the catalog API. Resolves with the response's JSON, and rejects if the request fails. */
  readonly callCatalog: (method: "GET" | "PUT", path: string, body?: unknown) => Promise<unknown>;
  /** Ends the agent's unconfirmed writes. Rejects if no leader responds. */
  readonly confirmWrites: () => Promise<void>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The pause after a sync, in which changes are batched. A change that comes later is synced at once. */
const BATCH_DELAY_MS = 20;
/** The interval of the full sync, which repairs anything that the incremental syncs have missed. */
const FULL_INTERVAL_MS = 60_000;
const RETRY_MS = 500;
/** Well below the limit on the length of a list in a request. */
const CHECKS_PER_REQUEST = 1000;
/** A deregistration removes only one service or check. Concurrent requests share one fsync of the Raft log. */
const REMOVALS_AT_ONCE = 32;

type View = Readonly<Record<string, unknown>>;

/** What the catalog is known to contain for one service, or for the node itself under the ID "". */
interface SyncedEntry {
  readonly text: string;
  readonly checks: readonly string[];
}

/**
 * Syncs this agent's local registrations to the catalog: changes at once, and everything periodically. Services and
 * checks of this node that the agent does not know are deregistered, except for those that the leader maintains (the
 * services of jobs, the `consul` service and `serfHealth`).
 */
export class AntiEntropy {
  readonly #options: AntiEntropyOptions;
  readonly #synced = new Map<string, SyncedEntry>();
  /** Services whose last registration failed, oldest first. They are synced last, so that they cannot block others. */
  readonly #failed = new Set<string>();
  #timer: Timer | undefined;
  #fullSyncTimer: Timer | undefined;
  /** Whether the next run is a full sync, which first reads the catalog. */
  #needsFullSync = true;
  #busy = false;
  #pauseEndMs = -Infinity;
  #runAgain = false;
  #stopped = false;

  constructor(options: AntiEntropyOptions) {
    this.#options = options;
  }

  start(): void {
    this.#fullSyncTimer = this.#options.clock.every(FULL_INTERVAL_MS, () => this.scheduleFullSync(), BACKGROUND);
    this.changed();
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.clear();
    this.#fullSyncTimer?.clear();
  }

  scheduleFullSync(): void {
    this.#needsFullSync = true;
    this.changed();
  }

  /** Schedules a sync. */
  changed(): void {
    if (this.#stopped) return;
    if (this.#busy) {
      this.#runAgain = true;
      return;
    }
    const { clock } = this.#options;
    const delayMs = Math.max(0, this.#pauseEndMs - clock.monotonicMs());
    this.#timer ??= clock.after(delayMs, () => inBackground(this.#run()), BACKGROUND);
  }

  async #run(): Promise<void> {
    this.#timer = undefined;
    this.#busy = true;
    let failed = false;
    try {
      if (this.#needsFullSync) await this.#readCatalog();
      this.#needsFullSync = false;
      await this.#syncAll();
    } catch (error) {
      failed = true;
      this.#options.logger.debug(`consul: cannot sync this agent to the catalog yet: ${errorMessage(error)}`);
    }
    this.#busy = false;
    this.#pauseEndMs = this.#options.clock.monotonicMs() + (failed ? RETRY_MS : BATCH_DELAY_MS);
    if (!(failed || this.#runAgain)) return;
    this.#runAgain = false;
    this.changed();
  }

  /**
   * Reads the node's entries from the catalog. Adopts tags that were changed there if the service has
   * EnableTagOverride.
   */
  async #readCatalog(): Promise<void> {
    const { agent, callCatalog } = this.#options;
    const name = encodeURIComponent(agent.node.Node);
    const found = (await callCatalog("GET", `/v1/catalog/node-services/${name}`)) as NodeServices | null;
    const checks = ((await callCatalog("GET", `/v1/health/node/${name}`)) as View[]).filter(
      ({ CheckID }) => CheckID !== SERF_HEALTH,
    );
    this.#synced.clear();
    if (found === null) return;
    const byService = groupByService(checks);
    const markSynced = (id: string, view: View): void => {
      const own = (byService.get(id) ?? []).map((check) => this.#asReported(check));
      this.#markSynced(id, view, own);
    };
    markSynced("", found.Node);
    for (const view of found.Services) {
      const { ID: id, Tags: tags } = view;
      if (isJobService(id) || id === CONSUL_SERVICE) continue;
      const service = agent.services.get(id);
      const adoptsTags = service?.ServiceEnableTagOverride === true && !agent.newlyRegistered.has(id);
      if (adoptsTags && String(tags) !== String(service.ServiceTags)) agent.adoptTags(service, tags);
      markSynced(id, view);
    }
  }

  /**
   * Returns the local version of a catalog check if only the output or copied service fields differ, to save a write.
   */
  #asReported(check: View): View {
    const own = this.#options.agent.checks.get(check["CheckID"] as string)?.reported;
    if (own === undefined) return check;
    const { Output, ServiceName, ServiceTags } = own;
    return canonicalText([{ ...check, Output, ServiceName, ServiceTags }]) === canonicalText([checkView(own)])
      ? checkView(own)
      : check;
  }

  #markSynced(id: string, view: View, checks: readonly View[]): void {
    const ids = checks.map(({ CheckID }) => CheckID as string);
    this.#synced.set(id, { text: canonicalText([view, ...checks]), checks: ids });
  }

  /** Deregisters what no longer exists locally, and registers what is new or changed. */
  async #syncAll(): Promise<void> {
    const { agent, callCatalog, confirmWrites } = this.#options;
    const { node } = agent;
    while (!agent.unconfirmed.isEmpty) await confirmWrites();
    // Copy services and checks at the same moment: a service that is synced without its checks would count as healthy.
    // A later change may be unconfirmed.
    const services = new Map(agent.services);
    const checkIds = new Set(agent.checks.keys());
    const checks = groupByService([...agent.checks.values()].map(({ reported }) => checkView(reported)));
    for (const [id, entry] of this.#synced) {
      const removed = id !== "" && !services.has(id);
      const removals = removed
        ? [{ ServiceID: id }]
        : entry.checks.filter((one) => !checkIds.has(one)).map((CheckID) => ({ CheckID }));
      for (const batch of split<object>(removals, REMOVALS_AT_ONCE))
        await Promise.all(
          batch.map((one) => callCatalog("PUT", "/v1/catalog/deregister", { Node: node.Node, ...one })),
        );
      if (removed) this.#synced.delete(id);
    }
    const nodeFields = { ...nodeView(node), NodeMeta: node.Meta };
    await this.#sync("", nodeView(node), checks.get("") ?? [], nodeFields);
    for (const id of [...[...services.keys()].filter((one) => !this.#failed.has(one)), ...this.#failed]) {
      const service = services.get(id);
      this.#failed.delete(id);
      try {
        if (service !== undefined) await this.#syncService(service, checks.get(id) ?? [], nodeFields);
      } catch (error) {
        this.#failed.add(id);
        throw error;
      }
    }
  }

  async #syncService(service: CatalogService, checks: readonly View[], nodeFields: object): Promise<void> {
    const { newlyRegistered: registered, services } = this.#options.agent;
    const id = service.ServiceID;
    const isNew = registered.has(id);
    if (isNew) this.#synced.delete(id);
    // With EnableTagOverride, only a new registration writes the service. Later syncs write only its checks.
    const includeService = isNew || !service.ServiceEnableTagOverride || !this.#synced.has(id);
    const view = serviceView(service);
    await this.#sync(id, view, checks, {
      ...nodeFields,
      SkipNodeUpdate: true,
      ...(includeService ? { Service: view } : {}),
    });
    // The service may have been registered again during the request.
    if (services.get(id) === service) registered.delete(id);
  }

  async #sync(id: string, view: View, checks: readonly View[], body: object): Promise<void> {
    if (this.#synced.get(id)?.text === canonicalText([view, ...checks])) return;
    for (const Checks of checks.length === 0 ? [[]] : split(checks, CHECKS_PER_REQUEST))
      await this.#options.callCatalog("PUT", "/v1/catalog/register", { ...body, Checks });
    this.#markSynced(id, view, checks);
  }
}

function* split<Item>(items: readonly Item[], length: number): Generator<Item[]> {
  for (let start = 0; start < items.length; start += length) yield items.slice(start, start + length);
}

const groupByService = (checks: readonly View[]): Map<unknown, View[]> =>
  Map.groupBy(checks, (one) => one["ServiceID"]);

interface NodeServices {
  readonly Node: View;
  readonly Services: readonly (View & { readonly ID: string; readonly Tags: readonly string[] })[];
}

const INDEXES: ReadonlySet<string> = new Set(["CreateIndex", "ModifyIndex"]);

/**
 * A canonical text for comparing rows. It ignores the order of the checks, and the indexes that the catalog assigns.
 */
function canonicalText(views: readonly View[]): string {
  return views
    .map((view) => JSON.stringify(view, (key, value: unknown) => (INDEXES.has(key) ? undefined : value)))
    .sort()
    .join("\n");
}
