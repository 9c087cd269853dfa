import { existsSync } from "node:fs";
import { lstat } from "node:fs/promises";
import * as path from "node:path";

import type { TaskDirectories } from "@steppe/drivers";
import { assertLeadsInside, assertReallyInside, insideOf, readRegularFile, writeTaskFile } from "@steppe/linux";
import { type Clock, errorMessage, type Logger, pause, type Random, type Timer } from "@steppe/shared";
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
import type { TaskChange } from "../../tasks/task-change.js";
import { parseVariables } from "./env-file.js";
import { type Dependency, TemplateData } from "./template-data.js";
import { clusterFunctions, withoutDenied } from "./template-functions.js";
import { type TemplateSettings, templateSettings, templateWait } from "./template-settings.js";

const SOURCE_BYTES_MAX = 4 * 1024 * 1024;
/** Changes that come together are rendered together. */
const QUIET_MS = 100;
/** A task that waits this long for what its templates need says so. */
const PATIENCE_MS = 3_000;

export interface TaskTemplatesOptions {
  /** Interpolated already. */
  readonly templates: readonly Template[];
  readonly namespace: string;
  readonly nodeName: string;
  readonly directories: TaskDirectories;
  /** The task's own, without what templates add. */
  readonly env: () => Readonly<Record<string, string>>;
  /** What the node allows; without it, what nodes do by default. */
  readonly settings?: TemplateSettings;
  readonly pool: ServerPool;
  readonly token: () => string;
  /** Called when the servers refuse that token. */
  readonly onDenied?: () => void;
  /** What the task waits for. */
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
 * The templates of one task: rendered before it starts, and again whenever what they read has changed. A pass reads what is known and notes what
 * is not; it is repeated until nothing is missing, so that the language itself never waits.
 */
export class TaskTemplates {
  readonly #options: TaskTemplatesOptions;
  readonly #data: TemplateData;
  readonly #parsed = new Map<Template, ParsedTemplate>();
  readonly #variables = new Map<Template, Record<string, string>>();
  readonly #done = new Set<Template>();
  #wake: (() => void) | undefined;
  #settled = false;
  #timer: Timer | undefined;
  /** When the changes that `#timer` waits on are rendered at the latest. */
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
    this.#data = new TemplateData({
      pool,
      token,
      onDenied: options.onDenied,
      queryWaitMs,
      onChange: () => this.#dataChanged(),
      clock,
      random,
      logger,
    });
  }

  /** What templates with `env` add to the task's environment. */
  get variables(): Record<string, string> {
    return Object.assign({}, ...this.#variables.values()) as Record<string, string>;
  }

  /** All have been written, and are written again when what they read changes. */
  get rendered(): boolean {
    return this.#options.templates.every((template) => this.#done.has(template));
  }

  /** Renders all, waiting for what they need. Rejects with what is wrong with them. `signal`: the task is not wanted any more. */
  async renderAll(signal: AbortSignal): Promise<void> {
    const { clock, notify } = this.#options;
    const startedMs = clock.monotonicMs();
    let told = "";
    this.#settled = false;
    while (!signal.aborted) {
      const changed = new Promise<void>((resolve) => (this.#wake = resolve));
      const missing = await this.#pass(() => undefined);
      if (missing.length === 0) break;
      const text = `Missing: ${this.#describe(missing)}`;
      if (text !== told && clock.monotonicMs() - startedMs >= PATIENCE_MS) notify((told = text));
      await pause(clock, PATIENCE_MS, signal, changed);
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

  /** Renders what there is; nothing is written while anything is missing. */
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
    const functions = clusterFunctions({
      namespace,
      nodeName,
      env: env(),
      sockaddr: this.#settings.sockaddr,
      fileOf: (file) => this.#readable(file),
      nowMs: () => clock.nowMs(),
      read: (dependency) => {
        used.add(dependency.path);
        const { known, value } = this.#data.read(dependency);
        if (!known) missing.push(dependency);
        return known ? value : undefined;
      },
      require: (dependency) => missing.push(dependency),
    });
    const allowed = withoutDenied({ ...PURE_FUNCTIONS, ...functions }, this.#settings.denied);
    const options = { functions: allowed, missingKeyFails: template.ErrMissingKey };
    const parsed = await this.#parse(template);
    try {
      return { text: evaluate(parsed, options), missing };
    } catch (error) {
      // What is not known yet may be why: `index` of a variable that is still being asked for, for example.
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
    const file = this.#place(template.SourcePath);
    if (!existsSync(file))
      throw errors.templateFailed({ reason: `its source ${template.SourcePath} is not in the allocation directory` });
    await this.#assertInside(file);
    // A source in UTF-16 has two bytes for each character.
    const bytes = await readRegularFile(file, 2 * SOURCE_BYTES_MAX + 2);
    return template.Envvars ? decodeText(bytes, template.SourcePath) : textOfBytes(bytes);
  }

  /** True when the file is not what it was. */
  async #write(template: Template, text: string): Promise<boolean> {
    if (template.Envvars) this.#variables.set(template, parseVariables(text));
    const file = this.#place(template.DestPath);
    const content = bytesOf(text);
    const isFile = (await lstat(file).catch(() => undefined))?.isFile();
    // What the task has put there instead, a pipe or a larger file, differs and is replaced.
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

  /** Where a path of the job is on this machine: as the task sees it, or relative to the task's directory. */
  #place(name: string): string {
    const { task, shared } = this.#options.directories;
    const root = path.dirname(shared);
    if (name === shared || name.startsWith(`${shared}/`)) return insideOf(shared, name.slice(shared.length));
    if (name.startsWith(`${task}/`)) return insideOf(task, name.slice(task.length));
    if (name === "/alloc" || name.startsWith("/alloc/")) return insideOf(shared, name.slice("/alloc".length));
    if (name.startsWith("../alloc/")) return insideOf(shared, name.slice("../alloc".length));
    return insideOf(root, path.relative(root, insideOf(task, name)));
  }

  async #assertInside(file: string): Promise<void> {
    await assertReallyInside(path.dirname(this.#options.directories.shared), file);
  }

  /** For the function `file`, which reads at once: what a link of the task's leads to may be none of its business. */
  #readable(name: string): string {
    const { task, shared } = this.#options.directories;
    if (this.#settings.readsAnyFile && path.isAbsolute(name)) return name;
    const file = insideOf(task, name);
    assertLeadsInside(path.dirname(shared), file);
    return file;
  }

  /** What is missing, and why as far as that is known: once for all that have the reason in common. */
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
    if (!this.#timer) this.#renderByMs = nowMs + Math.max(QUIET_MS, ...waits.map(({ maxMs }) => maxMs));
    this.#timer?.clear();
    this.#timer = clock.after(
      Math.max(0, Math.min(Math.max(QUIET_MS, ...waits.map(({ minMs }) => minMs)), this.#renderByMs - nowMs)),
      () => {
        this.#timer = undefined;
        this.#rendering = (this.#rendering ?? Promise.resolve()).then(() => this.#renderAgain());
      },
      true,
    );
  }

  async #renderAgain(): Promise<void> {
    if (this.#stopped) return;
    try {
      await this.#pass((template) => this.#noteChange(template));
    } catch (error) {
      const reason = errorMessage(error);
      this.#options.logger.warn("cannot render a template again", { error: reason });
      this.#options.onFailure(reason);
    }
  }

  /** An agent that was away compares with what it finds on disk. */
  async renderAfterReturn(): Promise<void> {
    this.#settled = true;
    await this.#renderAgain();
  }

  #noteChange(template: Template): void {
    const { ChangeMode: mode, ChangeSignal: signal, ChangeScript: script, Once: once } = template;
    if (once || mode === "noop") return;
    const reason = `Template with change_mode ${mode} re-rendered`;
    this.#changes.set(`${mode}\0${signal}\0${JSON.stringify(script)}`, { mode, signal, script, reason });
    if (this.#splay) return;
    // Apart from others who read the same: a restart of all at the same moment would be an outage.
    const splayMs = this.#options.random.next() * Math.max(...this.#options.templates.map(({ Splay }) => Splay / 1e6));
    this.#splay = this.#options.clock.after(splayMs, () => this.#tellChanges(), true);
  }

  #tellChanges(): void {
    this.#splay = undefined;
    const changes = [...this.#changes.values()];
    this.#changes.clear();
    const restart = changes.find(({ mode }) => mode === "restart");
    // A task that begins anew finds everything as it is.
    for (const change of restart ? [restart] : changes) this.#options.onChange(change);
  }
}
