import { createHash } from "node:crypto";

import { BACKGROUND, errorMessage, inBackground, NS_PER_MS, type Timer } from "@steppe/shared";
import type { Template } from "@steppe/structs";
import { bytesOf, parseTemplate, type Template as ParsedTemplate } from "@steppe/template";

import { AGENT_NODE } from "../../consul/template-queries.js";
import {
  POLL_DELAY_MS,
  QueryBudget,
  type QueryLimits,
  type QuerySource,
  TASK_WATCHES_MAX,
} from "../../servers/query-budget.js";
import { type ChangeKind, type Dependency, WatchedQueries } from "../../servers/watched-queries.js";
import type { RecordPart } from "../../state/task-records.js";
import * as events from "../../tasks/task-events.js";
import { type HookProvider, NotReady, type TaskContext, type TaskHook } from "../hook.js";
import type { PortableContext } from "../node-context.js";
import { parseVariables } from "./env-file.js";
import { previewVariables } from "./preview.js";
import { RecentInstances } from "./recent-instances.js";
import { describeMissing, type MissingData, render, type Rendering, type RenderSources } from "./render.js";
import { TemplateFiles, type TemplateStorage } from "./template-files.js";
import { type TemplateSettings, templateSettings, templateWait } from "./template-settings.js";

/** For the queries that all templates of a node send to the servers. */
const SERVER_LIMITS: QueryLimits = { watches: 5_000, reads: 512, readsPerNamespace: 64 };
/** Debounce: changes within this time are rendered together. */
const DEBOUNCE_MS = 100;
/**
 * A pass costs time for each query, so a pass after each response would cost their square. With a debounce that grows
 * with the queries, passes take a fixed part of the node's time.
 */
const DEBOUNCE_PER_QUERY_MS = 0.5;
/** After waiting this long for missing data, the task gets an event that names it. */
const MISSING_REPORT_MS = 3_000;
/** How long a restart waits for this agent's first responses, before it goes on with the files that the task has. */
const LOADING_WAIT_MS = 10_000;
/** Moves every field of a date and a time. */
const ANOTHER_TIME_MS = 400 * 24 * 3600_000 + 3_661_000;
/** In place of a digest, for a file that was found without a record. */
const UNRECORDED = "unrecorded";
const JWT = /eyJ[\w-]+\.[\w-]+\.[\w-]+/g;

/** What the record has of one template. The digests are missing while its file is being replaced. */
interface Written {
  readonly inputs?: string;
  readonly text?: string;
  readonly variables?: Readonly<Record<string, string>> | undefined;
  /** The file was found with another text, which the running task keeps. The next start gets the new text. */
  readonly differs?: boolean;
  /** `Rendering.expiriesMs`. Each belongs only to the first change that has it. */
  readonly expiriesMs?: readonly number[];
  /** `RecentInstances.listedQueries`. */
  readonly listedQueries?: readonly string[] | undefined;
}

/** The next step for one template. */
interface Update {
  readonly index: number;
  readonly template: Template;
  readonly written: Written;
  /** The file's new content. Undefined if only the record changes. */
  readonly text: string | undefined;
  readonly addsService?: boolean;
}

/** Renders a task's templates before it starts, and again whenever their data changes. */
export function templatesHook(
  node: PortableContext,
  filesOf = (context: TaskContext): TemplateStorage => new TemplateFiles(context),
): HookProvider {
  const settings = templateSettings(node.config, node.sockaddr);
  const budget = new QueryBudget(SERVER_LIMITS, node.clock);
  return {
    forTask: (context) =>
      context.task.Templates?.length
        ? new TemplatesHook(node, { settings, budget }, context, filesOf(context))
        : undefined,
    preview: async (running, next) => {
      const sources = { ...node, settings, pool: querySourceOf(node, budget, running) };
      return { variables: await previewVariables(sources, running, next) };
    },
  };
}

function querySourceOf(
  { pool, consul }: PortableContext,
  budget: QueryBudget,
  { allocation, task }: TaskContext,
): QuerySource {
  const owner = { namespace: allocation.Namespace, task: `${allocation.ID}/${task.Name}` };
  const servers = budget.inFrontOf(pool, owner);
  return consul?.queries.inFrontOf(servers, owner) ?? servers;
}

/**
 * A file is written when the data that its template reads differs from the record. So no restart of the agent replaces
 * a file that the task has edited, or one with a time or a random value in it. Each template succeeds or fails alone.
 */
class TemplatesHook implements TaskHook {
  readonly name = "templates";
  readonly needsDirectory = true;
  readonly needsCredentials = true;
  readonly hasPreview = true;
  readonly #node: PortableContext;
  readonly #settings: TemplateSettings;
  readonly #context: TaskContext;
  readonly #files: TemplateStorage;
  readonly #queries: WatchedQueries;
  /** By the template's position in the task. A job with other templates gets another allocation. */
  readonly #written: RecordPart<Readonly<Record<number, Written>>>;
  readonly #parsed: ParsedTemplate[] = [];
  /** By the template's position. */
  readonly #recentInstances: readonly (RecentInstances | undefined)[];
  /** While changes are being collected: when to render them, and the latest that this can become. */
  #debounce: { readonly atMs: number; readonly limitMs: number } | undefined;
  #missing: { readonly sinceMs: number; readonly isLoading: boolean } | undefined;
  /** What the last pass threw. */
  #problem: Error | undefined;
  /** How many queries and secrets the last pass read. */
  #queryCount = 0;
  /** A pass that lacked data is not repeated while first responses keep arriving. */
  #loadingUntilMs = -Infinity;
  /** Denied queries that the next event will name. */
  #denied: { readonly queries: Dependency[]; readonly timer: Timer } | undefined;
  #hasReportedPolling = false;
  #hasReportedUnquoted = false;

  constructor(
    node: PortableContext,
    { settings, budget }: { settings: TemplateSettings; budget: QueryBudget },
    context: TaskContext,
    files: TemplateStorage,
  ) {
    const { clock, random, logger } = node;
    this.#node = node;
    this.#settings = settings;
    this.#context = context;
    this.#files = files;
    this.#written = context.record("templates");
    this.#recentInstances = (context.task.Templates ?? []).map((template) =>
      keepsInstances(template) ? new RecentInstances(clock) : undefined,
    );
    this.#queries = new WatchedQueries({
      pool: querySourceOf(node, budget, context),
      token: () => context.credentials.token,
      onDenied: () => inBackground(context.credentials.renewRevoked()),
      onAccessLost: (dependency) => this.#reportDenied(dependency),
      onPolled: () => this.#reportPolling(),
      queryWaitMs: settings.queryWaitMs,
      onChange: (kind) => this.#dataChanged(kind),
      clock,
      random,
      logger,
    });
  }

  get variables(): Record<string, string> {
    const all = Object.values(this.#written.value ?? {}).map(({ variables }) => variables);
    return Object.assign({}, ...all) as Record<string, string>;
  }

  /** A restart goes on with the files that the task has, unless `render_templates` is set. */
  get optional(): boolean {
    const { running, task } = this.#context;
    const isLoading = this.#missing?.isLoading && this.#nowMs - this.#missing.sinceMs < LOADING_WAIT_MS;
    const areWritten = (task.Templates ?? []).every((_, index) => this.#written.value?.[index]?.text !== undefined);
    return running || (areWritten && !isLoading && !task.RestartPolicy.RenderTemplates);
  }

  async ensure(): Promise<void> {
    const context = this.#context;
    const debounceMs = context.running && this.#debounce ? this.#debounce.atMs - this.#nowMs : 0;
    const waitMs = Math.max(debounceMs, this.#problem instanceof NotReady ? this.#loadingUntilMs - this.#nowMs : 0);
    if (waitMs > 0) context.ensureAgain(this, waitMs);
    else {
      this.#debounce = undefined;
      this.#problem = await this.#pass();
      const keptUntilMs = Math.min(...this.#recentInstances.map((recent) => recent?.keptUntilMs ?? Infinity));
      if (keptUntilMs < Infinity) context.ensureAgain(this, Math.max(keptUntilMs - this.#nowMs, DEBOUNCE_MS));
    }
    if (this.#problem) throw this.#problem;
  }

  onEnvironmentChange(): void {
    this.#loadingUntilMs = -Infinity;
    this.#debounce = undefined;
  }

  stop(): void {
    this.#queries.stop();
    this.#denied?.timer.clear();
  }

  get #nowMs(): number {
    return this.#node.clock.monotonicMs();
  }

  /** Updates every file whose data has arrived. Returns what the other files wait for. */
  async #pass(): Promise<Error | undefined> {
    const { templates, sources } = await this.#gather();
    const missing: MissingData[] = [];
    const failures: { template: Template; error: unknown }[] = [];
    const updates: Update[] = [];
    for (const [index, template] of templates.entries())
      await this.#compare(index, template, sources, missing).then(
        (update) => update && updates.push(update),
        (error: unknown) => failures.push({ template, error }),
      );
    this.#queryCount = sources.used.size;
    // Behind unknown data there may be more, such as credentials that must not be issued again.
    if (missing.every(({ state }) => state === "absent")) {
      this.#queries.retain(sources.used);
      sources.secrets?.retain?.(sources.used);
    }
    const done: Update[] = [];
    for (const update of updates)
      await this.#write(update).then(
        () => done.push(update),
        (error: unknown) => failures.push({ template: update.template, error }),
      );
    this.#commit(done);
    const waiting = this.#noteMissing(missing);
    const [failure] = failures;
    if (!failure) return waiting;
    // An error may quote a secret, and it ends up in task events.
    const reason = sources.secrets?.redact(errorMessage(failure.error)) ?? errorMessage(failure.error);
    const absent = missing.filter(({ state }) => state === "absent");
    const others = absent.length > 0 ? `. Also missing: ${describeMissing(absent)}` : "";
    if (this.optional) return new Error(`${failure.template.DestPath} keeps its content: ${reason}${others}`);
    return reason === errorMessage(failure.error) ? (failure.error as Error) : new Error(reason);
  }

  async #gather(): Promise<{ templates: Template[]; sources: RenderSources }> {
    const { task, allocation, node, secretSource: secrets } = this.#context;
    const owner = await this.#context.owner();
    secrets?.subscribe?.(() => this.#dataChanged());
    // Templates never see each other's variables.
    const environment = this.#context.environmentBefore(this);
    // Only the paths are interpolated: `${...}` in a template's text belongs to the template.
    const templates = (task.Templates ?? []).map((template) => ({
      ...template,
      Uid: template.Uid ?? owner?.uid ?? null,
      Gid: template.Gid ?? owner?.gid ?? null,
      SourcePath: environment.interpolate(template.SourcePath),
      DestPath: environment.interpolate(template.DestPath),
    }));
    const sources = {
      namespace: allocation.Namespace,
      nodeName: this.#node.consul ? AGENT_NODE : node.Name,
      node,
      env: { ...environment.interpolationValues, ...secrets?.variables?.() },
      isEnvKnown: this.#context.environmentKnown,
      quotesValues: allocation.Job.QuotesEnvValues === true,
      queries: this.#queries,
      secrets,
      files: this.#files,
      settings: this.#settings,
      nowMs: this.#node.clock.nowMs(),
      used: new Set<string>(),
    };
    return { templates, sources };
  }

  /** Compares one template with its record. Undefined if nothing is to be done, or its data is `missing`. */
  async #compare(
    index: number,
    template: Template,
    sources: RenderSources,
    missing: MissingData[],
  ): Promise<Update | undefined> {
    const { running, hasRun, task } = this.#context;
    // Without a record, the file is all that is known of what a task was given.
    const isUnrecorded = !this.#written.value?.[index] && (running || (hasRun && template.Once));
    const found = isUnrecorded ? await this.#files.current(template) : undefined;
    if (found !== undefined) this.#record(index, describeFound(template, found));
    const known = this.#written.value?.[index];
    const isLost = !running && !this.#files.exists(template);
    if (template.Once && known?.text !== undefined && !isLost) return undefined;
    const parsed = (this.#parsed[index] ??= await this.#parse(index, template));
    const recent = this.#recentInstances[index];
    const rendering = render(template, parsed, sources, recent);
    const { text, inputs, expiriesMs } = rendering;
    missing.push(...rendering.missing);
    if (rendering.missing.length > 0) return undefined;
    if (!sources.isEnvKnown && (rendering.readsEnvironment || template.DestPath.includes("${"))) return undefined;
    if (recent?.awaitsEarlierInstances((running && known?.listedQueries) || [])) return undefined;
    const rewrites = isLost || (!running && (task.RestartPolicy.RenderTemplates || known?.differs));
    if (inputs === known?.inputs && !rewrites) return undefined;
    const written = { ...describe(template, text), inputs, expiriesMs, listedQueries: recent?.listedQueries };
    this.#reportUnquoted(rendering.unquoted);
    if (known?.inputs === UNRECORDED && running) {
      const again = render(template, parsed, { ...sources, nowMs: sources.nowMs + ANOTHER_TIME_MS });
      if (showsNewData(await this.#files.current(template), rendering, again))
        return { index, template, written, text };
      // If the template reads nothing, the difference is the task's own edit.
      const differs = known.text !== written.text && (rendering.readsData || rendering.readsEnvironment);
      return { index, template, written: { ...known, inputs, differs }, text: undefined };
    }
    const isCurrent =
      known && !rewrites
        ? known.text === written.text
        : text === (await this.#files.current(template, bytesOf(text).length));
    const addsService = written.listedQueries?.some((query) => known?.listedQueries?.includes(query) === false);
    return { index, template, written, text: isCurrent ? undefined : text, ...(addsService && { addsService }) };
  }

  /** A source file is recorded, because the task may change or delete it. */
  async #parse(index: number, template: Template): Promise<ParsedTemplate> {
    const recorded = this.#context.record<string>(`template-source-${index}`);
    const { directory, task } = this.#context;
    const copy = `${directory.stateDirectory(task.Name)}.template-${index}`;
    const source = recorded.value ?? (await this.#files.source(template, copy));
    const parsed = parseTemplate(source, { left: template.LeftDelim, right: template.RightDelim });
    if (!template.EmbeddedTmpl && recorded.value === undefined) recorded.set(source);
    return parsed;
  }

  /** The record says first that the file is in doubt, so that the next agent writes it again. */
  async #write({ index, template, text }: Update): Promise<void> {
    if (text === undefined) return;
    const before = this.#written.value?.[index];
    if (before) this.#record(index, { variables: before.variables, expiriesMs: before.expiriesMs ?? [] });
    await this.#context.saveRecord();
    await this.#files.write(template, text);
  }

  /** Records the files together with the changes that they cause. */
  #commit(updates: readonly Update[]): void {
    const { running, task } = this.#context;
    // Splay: a random delay, so that the tasks of all jobs that read the same data do not act at once.
    const splayMs =
      this.#node.random.next() * Math.max(...(task.Templates ?? []).map(({ Splay }) => Splay / NS_PER_MS));
    for (const { index, template, written, text, addsService } of updates) {
      const { ChangeMode: mode, ChangeSignal: signal, ChangeScript: script, Once: once } = template;
      const isChange = text !== undefined && !once && (running || this.#written.value?.[index] !== undefined);
      const handled = new Set(this.#written.value?.[index]?.expiriesMs);
      const [expiryMs] = (written.expiriesMs ?? []).filter((atMs) => !handled.has(atMs)).sort((a, b) => a - b);
      this.#record(index, written);
      const reason = `Template with change_mode ${mode} re-rendered`;
      // The servers space rolling restarts out, and must learn of all allocations before the first has restarted.
      const delayMs = mode === "rolling" ? 0 : splayMs;
      const change = { mode, signal, script, reason, delayMs, expiryMs, ...(addsService && { addsService }) };
      if (isChange) this.#context.applyChangeMode(change);
    }
  }

  #record(index: number, written: Written): void {
    this.#written.set({ ...this.#written.value, [index]: written });
  }

  #noteMissing(missing: readonly MissingData[]): NotReady | undefined {
    const sinceMs = this.#missing?.sinceMs ?? this.#nowMs;
    this.#missing =
      missing.length > 0 ? { sinceMs, isLoading: missing.some(({ state }) => state === "loading") } : undefined;
    if (!this.#missing) return undefined;
    const quietMs = sinceMs + MISSING_REPORT_MS - this.#nowMs;
    if (quietMs > 0) this.#context.ensureAgain(this, quietMs);
    // A running task misses nothing while a new agent fetches its data.
    if (quietMs > 0 || (this.#context.running && this.#missing.isLoading)) return new NotReady();
    return new NotReady(events.templateMessage(`Missing: ${describeMissing(missing)}`));
  }

  /** One policy can deny many queries, so they are collected for one event. */
  #reportDenied(dependency: Dependency): void {
    const report = (): void => {
      const denied = (this.#denied?.queries ?? [])
        .map((query) => ({ ...query, failure: this.#queries.failureOf(query) }))
        .filter(({ failure }) => failure !== "");
      this.#denied = undefined;
      const message = `Denied, so the task keeps the last value until a policy allows it: ${describeMissing(denied)}`;
      if (denied.length > 0) this.#context.emit(events.templateMessage(message));
    };
    this.#denied ??= { queries: [], timer: this.#node.clock.after(MISSING_REPORT_MS, report, BACKGROUND) };
    this.#denied.queries.push(dependency);
  }

  #reportUnquoted(names: readonly string[]): void {
    if (names.length === 0 || this.#hasReportedUnquoted) return;
    this.#hasReportedUnquoted = true;
    const message =
      `Quotes, # and the like in ${names.join(", ")} are read as syntax, because the cluster has come from ` +
      "an older release or from Nomad. To get the whole value add toJSON, and change what uses the shortened one";
    this.#context.emit(events.templateMessage(message));
  }

  #reportPolling(): void {
    if (this.#hasReportedPolling) return;
    this.#hasReportedPolling = true;
    const message =
      `Some changes arrive ${POLL_DELAY_MS / 1000} s late or more: queries beyond the task's share of the node's ` +
      `watches (at most ${TASK_WATCHES_MAX}) are polled. Read many keys with one ls or tree, ` +
      `keep many values in one variable, or ${this.#node.consul ? "raise consul.max_watches" : "use more nodes"}`;
    this.#context.emit(events.templateMessage(message));
  }

  #dataChanged(kind: ChangeKind = "update"): void {
    const { running, task } = this.#context;
    const leastMs = kind === "loaded" ? 0 : Math.floor(this.#queryCount * DEBOUNCE_PER_QUERY_MS);
    if (kind !== "update") this.#loadingUntilMs = this.#nowMs + leastMs;
    if (!running) return this.#context.ensureAgain(this, leastMs);
    const waits = (task.Templates ?? []).map(({ Wait: wait }) => templateWait(wait, this.#settings));
    const after = (field: "minMs" | "maxMs"): number =>
      this.#nowMs + Math.max(DEBOUNCE_MS, leastMs, ...waits.map((wait) => wait[field]));
    const limitMs = this.#debounce?.limitMs ?? after("maxMs");
    this.#debounce = { atMs: Math.min(after("minMs"), limitMs), limitMs };
    this.#context.ensureAgain(this, this.#debounce.atMs - this.#nowMs);
  }
}

/** A signal or a script is cheap to repeat. A template with a `wait` block has chosen its own delay. */
const keepsInstances = ({ ChangeMode, Once, Wait }: Template): boolean =>
  (ChangeMode === "restart" || ChangeMode === "rolling") && !Once && !Wait;

function describe({ Envvars, DestPath }: Template, text: string): Written {
  const digest = createHash("sha256").update(`${DestPath}\0`).update(bytesOf(text)).digest("base64");
  return { text: digest, variables: Envvars ? parseVariables(text) : undefined };
}

/** A task may have turned its file of variables into something else. */
function describeFound(template: Template, text: string): Written {
  try {
    return { ...describe(template, text), inputs: UNRECORDED };
  } catch {
    return { text: UNRECORDED, inputs: UNRECORDED };
  }
}

/**
 * Whether a file without a record is out of date. A difference proves that only if the template reads data, gives the
 * same text each time, and differs in more than the task's tokens, which earlier releases did not keep.
 */
function showsNewData(found: string | undefined, { text, readsData }: Rendering, again: Rendering): boolean {
  return readsData && text === again.text && found?.replace(JWT, "") !== text.replace(JWT, "");
}
