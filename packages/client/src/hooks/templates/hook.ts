import type { TaskOwner } from "@steppe/linux";

import { inBackground } from "@steppe/shared";

import { AGENT_NODE } from "../../consul/template-queries.js";
import * as events from "../../tasks/task-events.js";
import type { HookProvider, TaskContext, TaskHook } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { TaskTemplates } from "./task-templates.js";
import { type TemplateSettings, templateSettings } from "./template-settings.js";

/** Renders a task's templates before it starts, and again whenever their data changes. */
export function templatesHook(node: NodeContext): HookProvider {
  const settings = templateSettings(node.config, node.sockaddr);
  return { forTask: (context) => new TemplatesHook(node, settings, context) };
}

class TemplatesHook implements TaskHook {
  readonly name = "templates";
  readonly #node: NodeContext;
  readonly #settings: TemplateSettings;
  readonly #context: TaskContext;
  #templates: TaskTemplates | undefined;

  constructor(node: NodeContext, settings: TemplateSettings, context: TaskContext) {
    this.#node = node;
    this.#settings = settings;
    this.#context = context;
  }

  get needsDirectory(): boolean {
    return this.#hasTemplates;
  }

  get needsCredentials(): boolean {
    return this.#hasTemplates;
  }

  get variables(): Record<string, string> | undefined {
    return this.#templates?.variables;
  }

  async prepare(): Promise<void> {
    if (!this.#hasTemplates) return;
    // The files are kept up to date anyway. A restart preserves the task's edits unless `render_templates` is set.
    if (this.#templates?.rendered && !this.#context.task.RestartPolicy.RenderTemplates) return;
    const owner = await this.#context.owner();
    await (this.#templates ??= this.#create(owner)).renderAll(this.#context.signal);
  }

  async restore(): Promise<void> {
    if (!this.#hasTemplates) return;
    const owner = await this.#context.owner();
    await (this.#templates ??= this.#create(owner)).renderAfterRestart();
  }

  stop(): void {
    this.#templates?.stop();
  }

  get #hasTemplates(): boolean {
    return (this.#context.task.Templates ?? []).length > 0;
  }

  #create(owner: TaskOwner | undefined): TaskTemplates {
    const context = this.#context;
    const { pool, consul, clock, random, logger } = this.#node;
    // This snapshot is taken before any template is rendered, so templates never see each other's variables.
    const { task, allocation, node, directories, environment, credentials, secretSource } = context;
    // Only the paths are interpolated: `${...}` in a template's text belongs to the template.
    const templates = (task.Templates ?? []).map((template) => ({
      ...template,
      Uid: template.Uid ?? owner?.uid ?? null,
      Gid: template.Gid ?? owner?.gid ?? null,
      SourcePath: environment.interpolate(template.SourcePath),
      DestPath: environment.interpolate(template.DestPath),
    }));
    return new TaskTemplates({
      templates,
      namespace: allocation.Namespace,
      nodeName: consul ? AGENT_NODE : node.Name,
      directories,
      env: () => ({ ...environment.interpolationValues, ...secretSource?.variables?.() }),
      secretSource,
      settings: this.#settings,
      pool: consul?.queries.inFrontOf(pool) ?? pool,
      token: () => credentials.token,
      onDenied: () => inBackground(credentials.renewRevoked()),
      notify: (message) => context.emit(events.templateMessage(message)),
      onChange: (change) => context.applyChangeMode(change),
      onFailure: (reason) => context.fail(reason),
      clock,
      random,
      logger,
    });
  }
}
