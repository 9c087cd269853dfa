import { existsSync } from "node:fs";
import { lstat } from "node:fs/promises";
import * as path from "node:path";

import type { TaskDirectories } from "@steppe/drivers";
import { assertResolvesInside, assertRealPathInside, joinInside, readRegularFile, writeTaskFile } from "@steppe/linux";
import { type Clock, errorMessage, inBackground, type Logger, pause, type Random, type Timer } from "@steppe/shared";
import { decodeText } from "@steppe/shared/text";
import type { Template } from "@steppe/structs";
import {
  bytesOf,
  evaluate,
  parseTemplate,
  PURE_FUNCTIONS,
  type Template as ParsedTemplate,
  textOfBytes,
} from "@steppe/template";

import { errors } from "../../errors/index.js";
import type { ServerPool } from "../../servers/server-pool.js";
import { type Dependency, WatchedQueries } from "../../servers/watched-queries.js";
import type { SecretSource } from "../../tasks/secret-source.js";
import type { TaskChange } from "../../tasks/task-change.js";
import { parseVariables } from "./env-file.js";
import type { ClusterData } from "./template-data.js";
import { clusterFunctions, withoutDenied } from "./template-functions.js";
import { type TemplateSettings, templateSettings, templateWait } from "./template-settings.js";

const SOURCE_BYTES_MAX = 4 * 1024 * 1024;
/** Debounce: changes within this time are rendered together. */
const DEBOUNCE_MS = 100;
/** After waiting this long for missing data, the task gets an event that names it. */
const MISSING_REPORT_MS = 3_000;

export interface TaskTemplatesOptions {
  /** Interpolated already. */
  readonly templates: readonly Template[];
  readonly namespace: string;
  readonly nodeName: string;
  readonly directories: TaskDirectories;
  /** The task's environment, without the variables that templates add. */
  readonly env: () => Readonly<Record<string, string>>;
  /** The node's template settings. The defaults apply if this is omitted. */
  readonly settings?: TemplateSettings;
  readonly secretSource?: SecretSource | undefined;
  readonly pool: Pick<ServerPool, "request">;
  readonly token: () => string;
  /** Called when the servers reject the token. */
  readonly onDenied?: () => void;
  /** Reports the data that the task is waiting for. */
  readonly notify: (message: string) => void;
  readonly onChange: (change: TaskChange) => void;
  readonly onFailure: (reason: string) => void;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

interface Rendered {
  readonly text: string;
  readonly missing: readonly Dependency[];
}

/**
 * Renders the templates of one task before it starts, and again whenever their data changes. A pass uses the cached
 * data and collects what is missing. It is repeated until nothing is missing, so template functions never block.
 */
export class TaskTemplates {
  readonly #options: TaskTemplatesOptions;
  readonly #data: WatchedQueries;
  readonly #parsed = new Map<Template, ParsedTemplate>();
  readonly #variables = new Map<Template, Record<string, string>>();
  readonly #done = new Set<Template>();
  #wake: (() => void) | undefined;
  #settled = false;
  #timer: Timer | undefined;
  /** The deadline for rendering the changes that `#timer` is debouncing. */
  #renderByMs = 0;
  #splay: Timer | undefined;
  readonly #changes = new Map<string, TaskChange>();
  #rendering: Promise<void> | undefined;
  #stopped = false;
  readonly #settings: TemplateSettings;

  constructor(options: TaskTemplatesOptions) {
    this.#options = options;
    this.#settings = options.settings ?? templateSettings({});
    const { pool, token, clock, random, logger } = options;
    const { queryWaitMs } = this.#settings;
    this.#data = new WatchedQueries({
      pool,
      token,
      onDenied: options.onDenied,
      queryWaitMs,
      onChange: () => this.#dataChanged(),
      clock,
      random,
      logger,
    });
    options.secretSource?.subscribe?.({
      onChange: () => this.#dataChanged(),
      renderNow: () => (this.#settled ? this.#queueRender() : Promise.resolve()),
    });
  }

  /** The variables from templates with `env = true`. */
  get variables(): Record<string, string> {
    return Object.assign({}, ...this.#variables.values()) as Record<string, string>;
  }

  /** Every template has been written at least once, and is now kept up to date. */
  get rendered(): boolean {
    return this.#options.templates.every((template) => this.#done.has(template));
  }

  /** Renders all templates, waiting for their data. Rejects if a template fails or `signal` is aborted. */
  async renderAll(signal: AbortSignal): Promise<void> {
    const { clock, notify } = this.#options;
    const startedMs = clock.monotonicMs();
    let reported = "";
    this.#settled = false;
    while (!signal.aborted) {
      const changed = new Promise<void>((resolve) => (this.#wake = resolve));
      const missing = await this.#pass(() => undefined).catch(this.#rethrowRedacted);
      if (missing.length === 0) break;
      const text = `Missing: ${this.#describe(missing)}`;
      if (text !== reported && clock.monotonicMs() - startedMs >= MISSING_REPORT_MS) notify((reported = text));
      await pause(clock, MISSING_REPORT_MS, signal, changed);
    }
    if (signal.aborted) throw errors.templateFailed({ reason: "the task is no longer wanted" });
    this.#settled = true;
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.clear();
    this.#splay?.clear();
    this.#data.stop();
  }

  /** An error of a template may quote a secret, and it ends up in task events and the log. */
  readonly #rethrowRedacted = (error: unknown): never => {
    const message = this.#options.secretSource?.redact(errorMessage(error));
    throw message === undefined || message === errorMessage(error) ? error : new Error(message);
  };

  /** Renders once and returns the missing dependencies. No file is written unless all data is there. */
  async #pass(onWritten: (template: Template) => void): Promise<Dependency[]> {
    const used = new Set<string>();
    const rendered: [Template, string][] = [];
    const missing: Dependency[] = [];
    for (const template of this.#options.templates) {
      if (template.Once && this.#done.has(template)) continue;
      const result = await this.#render(template, used);
      missing.push(...result.missing);
      rendered.push([template, result.text]);
    }
    if (missing.length > 0) return missing;
    this.#data.retain(used);
    this.#options.secretSource?.retain?.(used);
    for (const [template, text] of rendered) {
      const changed = await this.#write(template, text);
      this.#done.add(template);
      if (changed) onWritten(template);
    }
    return [];
  }

  async #render(template: Template, used: Set<string>): Promise<Rendered> {
    const { namespace, nodeName, env, clock } = this.#options;
    const missing: Dependency[] = [];
    const data: ClusterData = {
      read: (dependency) => {
        used.add(dependency.path);
        const { known, value } = this.#data.read(dependency);
        if (!known) missing.push(dependency);
        return known ? value : undefined;
      },
      require: (dependency) => missing.push(dependency),
    };
    const functions = clusterFunctions({
      namespace,
      nodeName,
      env: env(),
      sockaddr: this.#settings.sockaddr,
      fileOf: (file) => this.#readable(file),
      nowMs: () => clock.nowMs(),
      ...data,
    });
    const use = (key: string): unknown => used.add(key);
    const secrets = this.#options.secretSource?.functions({ ...data, use, destination: template.DestPath });
    const allowed = withoutDenied({ ...PURE_FUNCTIONS, ...functions, ...secrets }, this.#settings.denied);
    const options = { functions: allowed, missingKeyFails: template.ErrMissingKey };
    const parsed = await this.#parse(template);
    try {
      return { text: evaluate(parsed, options), missing };
    } catch (error) {
      // Missing data may be the cause, for example `index` on a variable that has not been fetched yet.
      if (missing.length > 0) return { text: "", missing };
      throw error;
    }
  }

  async #parse(template: Template): Promise<ParsedTemplate> {
    let parsed = this.#parsed.get(template);
    if (parsed === undefined) {
      const source = template.EmbeddedTmpl || (await this.#source(template));
      if (source.length > SOURCE_BYTES_MAX) throw errors.templateFailed({ reason: "its source is too long" });
      parsed = parseTemplate(source, { left: template.LeftDelim, right: template.RightDelim });
      this.#parsed.set(template, parsed);
    }
    return parsed;
  }

  async #source(template: Template): Promise<string> {
    const file = this.#resolvePath(template.SourcePath);
    if (!existsSync(file))
      throw errors.templateFailed({ reason: `its source ${template.SourcePath} is not in the allocation directory` });
    await this.#assertInside(file);
    // A source in UTF-16 has two bytes for each character.
    const bytes = await readRegularFile(file, 2 * SOURCE_BYTES_MAX + 2);
    return template.Envvars ? decodeText(bytes, template.SourcePath) : textOfBytes(bytes);
  }

  /** Returns true if the file's content has changed. */
  async #write(template: Template, text: string): Promise<boolean> {
    if (template.Envvars) this.#variables.set(template, parseVariables(text));
    const file = this.#resolvePath(template.DestPath);
    const content = bytesOf(text);
    const isFile = (await lstat(file).catch(() => undefined))?.isFile();
    // If the task has replaced the file with a pipe or a larger file, that counts as different and is overwritten.
    const known = isFile ? await readRegularFile(file, content.length).catch(() => undefined) : undefined;
    if (known?.equals(content)) return false;
    const { Uid: uid, Gid: gid } = template;
    const isOwned = (uid ?? -1) >= 0 || (gid ?? -1) >= 0;
    await writeTaskFile({
      root: path.dirname(this.#options.directories.shared),
      path: file,
      content,
      mode: Number.parseInt(template.Perms || "0644", 8) & 0o7777,
      owner: isOwned ? { uid: Math.max(0, uid ?? 0), gid: Math.max(0, gid ?? 0) } : undefined,
    });
    return true;
  }

  /**
   * Resolves a path from the job on the host. It is either absolute as the task sees it, or relative to its directory.
   */
  #resolvePath(name: string): string {
    const { task, shared } = this.#options.directories;
    const root = path.dirname(shared);
    if (name === shared || name.startsWith(`${shared}/`)) return joinInside(shared, name.slice(shared.length));
    if (name.startsWith(`${task}/`)) return joinInside(task, name.slice(task.length));
    if (name === "/alloc" || name.startsWith("/alloc/")) return joinInside(shared, name.slice("/alloc".length));
    if (name.startsWith("../alloc/")) return joinInside(shared, name.slice("../alloc".length));
    return joinInside(root, path.relative(root, joinInside(task, name)));
  }

  async #assertInside(file: string): Promise<void> {
    await assertRealPathInside(path.dirname(this.#options.directories.shared), file);
  }

  /** Resolves a path for the synchronous function `file`. A task's symlink must not lead outside its allocation. */
  #readable(name: string): string {
    const { task, shared } = this.#options.directories;
    if (this.#settings.readsAnyFile && path.isAbsolute(name)) return name;
    const file = joinInside(task, name);
    assertResolvesInside(path.dirname(shared), file);
    return file;
  }

  /** Lists the missing dependencies, grouped by their last error. */
  #describe(missing: readonly Dependency[]): string {
    const byReason = new Map<string, Set<string>>();
    for (const dependency of missing) {
      const reason = this.#data.failureOf(dependency);
      byReason.set(reason, (byReason.get(reason) ?? new Set()).add(dependency.label));
    }
    return [...byReason].map(([reason, labels]) => [...labels].join(", ") + (reason && ` (${reason})`)).join("; ");
  }

  #dataChanged(): void {
    if (this.#stopped) return;
    this.#wake?.();
    if (!this.#settled) return;
    const { templates, clock } = this.#options;
    const waits = templates.map(({ Wait: wait }) => templateWait(wait, this.#settings));
    const nowMs = clock.monotonicMs();
    if (!this.#timer) this.#renderByMs = nowMs + Math.max(DEBOUNCE_MS, ...waits.map(({ maxMs }) => maxMs));
    this.#timer?.clear();
    this.#timer = clock.after(
      Math.max(0, Math.min(Math.max(DEBOUNCE_MS, ...waits.map(({ minMs }) => minMs)), this.#renderByMs - nowMs)),
      () => {
        this.#timer = undefined;
        inBackground(this.#queueRender());
      },
      true,
    );
  }

  #queueRender(): Promise<void> {
    return (this.#rendering = (this.#rendering ?? Promise.resolve()).then(() => this.#renderAgain()));
  }

  async #renderAgain(): Promise<void> {
    if (this.#stopped) return;
    try {
      await this.#pass((template) => this.#noteChange(template)).catch(this.#rethrowRedacted);
    } catch (error) {
      const reason = errorMessage(error);
      this.#options.logger.warn("cannot render a template again", { error: reason });
      this.#options.onFailure(reason);
    }
  }

  /** Renders after a restart of the agent. A file that differs from the one on disk triggers its `change_mode`. */
  async renderAfterRestart(): Promise<void> {
    this.#settled = true;
    await this.#renderAgain();
  }

  #noteChange(template: Template): void {
    const { ChangeMode: mode, ChangeSignal: signal, ChangeScript: script, Once: once } = template;
    if (once || mode === "noop") return;
    const reason = `Template with change_mode ${mode} re-rendered`;
    // The servers space these restarts out, and must learn of all allocations before the first has restarted.
    if (mode === "rolling") return this.#options.onChange({ mode, signal, script, reason });
    this.#changes.set(`${mode}\0${signal}\0${JSON.stringify(script)}`, { mode, signal, script, reason });
    if (this.#splay) return;
    // Splay: a random delay, because restarting all tasks that read the same data at once would cause an outage.
    const splayMs = this.#options.random.next() * Math.max(...this.#options.templates.map(({ Splay }) => Splay / 1e6));
    this.#splay = this.#options.clock.after(splayMs, () => this.#notifyChanges(), true);
  }

  #notifyChanges(): void {
    this.#splay = undefined;
    const changes = [...this.#changes.values()];
    this.#changes.clear();
    const restart = changes.find(({ mode }) => mode === "restart");
    // A restart makes the other change modes unnecessary.
    for (const change of restart ? [restart] : changes) this.#options.onChange(change);
  }
}
