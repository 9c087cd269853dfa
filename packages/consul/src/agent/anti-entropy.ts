import { type Clock, errorMessage, type Logger, type Timer } from "@steppe/shared";
import type { CatalogService } from "@steppe/structs";

import { CONSUL_SERVICE, ofJob, SERF_HEALTH } from "../catalog-names.js";
import { checkView, nodeView, serviceView } from "../handlers/catalog-rows.js";
import type { LocalAgent } from "./local-agent.js";

export interface AntiEntropyOptions {
  readonly agent: LocalAgent;
  /** Asks one of the catalog's routes, wherever the leader is; gives the JSON of the answer, and rejects where there is none. */
  readonly ask: (method: "GET" | "PUT", path: string, body?: unknown) => Promise<unknown>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** How long changes gather before they are told. */
const GATHER_MS = 20;
/** How often everything is compared, in case something went wrong on the way. */
const FULL_INTERVAL_MS = 60_000;
const RETRY_MS = 500;
/** Far below the limit of a list in a request. */
const CHECKS_PER_REQUEST = 1000;
/** The catalog removes one thing for each request. Those that arrive together share a sync of the log. */
const REMOVALS_AT_ONCE = 32;

type View = Readonly<Record<string, unknown>>;

/** What the catalog is known to say of a service, or under "" of the node. */
interface Told {
  readonly text: string;
  readonly checks: readonly string[];
}

/**
 * Makes the catalog say of this agent's node what the agent itself says: changes at once, everything now and then. What the catalog has
 * and the agent does not know of goes; so does nothing that others registered (jobs' services, what the servers say of themselves).
 */
export class AntiEntropy {
  readonly #options: AntiEntropyOptions;
  readonly #told = new Map<string, Told>();
  /** Services whose last registration failed, the longest ago first. They come last, so that they block no other. */
  readonly #failed = new Set<string>();
  #timer: Timer | undefined;
  #full: Timer | undefined;
  /** Everything is to be compared, not only what has changed here. */
  #comparing = true;
  #busy = false;
  #again = false;
  #stopped = false;

  constructor(options: AntiEntropyOptions) {
    this.#options = options;
  }

  start(): void {
    this.#full = this.#options.clock.every(FULL_INTERVAL_MS, () => this.compareAll(), true);
    this.changed();
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.clear();
    this.#full?.clear();
  }

  compareAll(): void {
    this.#comparing = true;
    this.changed();
  }

  /** Something has changed: the catalog will be told in a moment. */
  changed(): void {
    if (this.#stopped) return;
    if (this.#busy) {
      this.#again = true;
      return;
    }
    this.#timer ??= this.#options.clock.after(GATHER_MS, () => void this.#run(), true);
  }

  async #run(): Promise<void> {
    this.#timer = undefined;
    this.#busy = true;
    let failed = false;
    try {
      if (this.#comparing) await this.#takeStock();
      this.#comparing = false;
      await this.#tellAll();
    } catch (error) {
      failed = true;
      this.#options.logger.debug(`consul: the catalog cannot be told of this agent yet: ${errorMessage(error)}`);
    }
    this.#busy = false;
    if (this.#stopped || !(failed || this.#again)) return;
    this.#again = false;
    this.#timer = this.#options.clock.after(failed ? RETRY_MS : GATHER_MS, () => void this.#run(), true);
  }

  /** Looks what the catalog says of the node. Tags that somebody has changed there are taken over, where the service allows it. */
  async #takeStock(): Promise<void> {
    const { agent, ask } = this.#options;
    const name = encodeURIComponent(agent.node.Node);
    const found = (await ask("GET", `/v1/catalog/node-services/${name}`)) as NodeServices | null;
    const checks = ((await ask("GET", `/v1/health/node/${name}`)) as View[]).filter(
      ({ CheckID }) => CheckID !== SERF_HEALTH,
    );
    this.#told.clear();
    if (found === null) return;
    const byService = groupByService(checks);
    const note = (id: string, view: View): void => {
      const own = (byService.get(id) ?? []).map((check) => this.#asReported(check));
      this.#note(id, view, own);
    };
    note("", found.Node);
    for (const view of found.Services) {
      const { ID: id, Tags: tags } = view;
      if (ofJob(id) || id === CONSUL_SERVICE) continue;
      const service = agent.services.get(id);
      const open = service?.ServiceEnableTagOverride === true && !agent.registered.has(id);
      if (open && String(tags) !== String(service.ServiceTags)) agent.adoptTags(service, tags);
      note(id, view);
    }
  }

  /** The check as this agent has it, where the catalog says the same but for an output, which alone is worth no message. */
  #asReported(check: View): View {
    const own = this.#options.agent.checks.get(check["CheckID"] as string)?.reported;
    if (own === undefined) return check;
    const { Output, ServiceName, ServiceTags } = own;
    return textOf([{ ...check, Output, ServiceName, ServiceTags }]) === textOf([checkView(own)])
      ? checkView(own)
      : check;
  }

  #note(id: string, view: View, checks: readonly View[]): void {
    const ids = checks.map(({ CheckID }) => CheckID as string);
    this.#told.set(id, { text: textOf([view, ...checks]), checks: ids });
  }

  /** Tells what the catalog was not told yet, and takes away what is no more. */
  async #tellAll(): Promise<void> {
    const { agent, ask } = this.#options;
    const { node } = agent;
    for (const [id, { checks }] of this.#told) {
      const gone = id !== "" && !agent.services.has(id);
      const what = gone
        ? [{ ServiceID: id }]
        : checks.filter((one) => !agent.checks.has(one)).map((CheckID) => ({ CheckID }));
      for (const some of split<object>(what, REMOVALS_AT_ONCE))
        await Promise.all(some.map((one) => ask("PUT", "/v1/catalog/deregister", { Node: node.Node, ...one })));
      if (gone) this.#told.delete(id);
    }
    const place = { ...nodeView(node), NodeMeta: node.Meta };
    // Services and checks of one moment: a service without its checks would count as healthy.
    const services = new Map(agent.services);
    const checks = groupByService([...agent.checks.values()].map(({ reported }) => checkView(reported)));
    await this.#tell("", nodeView(node), checks.get("") ?? [], place);
    for (const id of [...[...services.keys()].filter((one) => !this.#failed.has(one)), ...this.#failed]) {
      const service = services.get(id);
      this.#failed.delete(id);
      try {
        if (service !== undefined) await this.#tellService(service, checks.get(id) ?? [], place);
      } catch (error) {
        this.#failed.add(id);
        throw error;
      }
    }
  }

  async #tellService(service: CatalogService, checks: readonly View[], place: object): Promise<void> {
    const { registered, services } = this.#options.agent;
    const id = service.ServiceID;
    const isNew = registered.has(id);
    if (isNew) this.#told.delete(id);
    // Where others may change the tags, the service is told of when it is registered, and later on only its checks are.
    const whole = isNew || !service.ServiceEnableTagOverride || !this.#told.has(id);
    const view = serviceView(service);
    await this.#tell(id, view, checks, { ...place, SkipNodeUpdate: true, ...(whole ? { Service: view } : {}) });
    // It may have been registered once more meanwhile.
    if (services.get(id) === service) registered.delete(id);
  }

  async #tell(id: string, view: View, checks: readonly View[], body: object): Promise<void> {
    if (this.#told.get(id)?.text === textOf([view, ...checks])) return;
    for (const Checks of checks.length === 0 ? [[]] : split(checks, CHECKS_PER_REQUEST))
      await this.#options.ask("PUT", "/v1/catalog/register", { ...body, Checks });
    this.#note(id, view, checks);
  }
}

function* split<Item>(items: readonly Item[], length: number): Generator<Item[]> {
  for (let start = 0; start < items.length; start += length) yield items.slice(start, start + length);
}

function groupByService(checks: readonly View[]): Map<unknown, View[]> {
  const groups = new Map<unknown, View[]>();
  for (const check of checks) {
    const group = groups.get(check["ServiceID"]) ?? [];
    group.push(check);
    groups.set(check["ServiceID"], group);
  }
  return groups;
}

interface NodeServices {
  readonly Node: View;
  readonly Services: readonly (View & { readonly ID: string; readonly Tags: readonly string[] })[];
}

const INDEXES: ReadonlySet<string> = new Set(["CreateIndex", "ModifyIndex"]);

/** Equal for equal rows, in whatever order the checks come; the indexes are the catalog's own. */
function textOf(views: readonly View[]): string {
  return views
    .map((view) => JSON.stringify(view, (key, value: unknown) => (INDEXES.has(key) ? undefined : value)))
    .sort()
    .join("\n");
}
