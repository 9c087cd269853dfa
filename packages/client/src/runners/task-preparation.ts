import { mkdir, stat, writeFile } from "node:fs/promises";
import * as path from "node:path";

import type { Driver, TaskConfig } from "@steppe/drivers";
import { giveTo, type TaskOwner } from "@steppe/linux";
import { type Clock, errorMessage, type Logger, type Random } from "@steppe/shared";
import type { Allocation, Artifact, Node, Task, TaskGroup, Template } from "@steppe/structs";

import type { AllocationDirectory } from "../directory/allocation-directory.js";
import { currentLogFile } from "../directory/log-files.js";
import { taskOwner } from "../directory/task-owner.js";
import { fetchArtifact } from "../hooks/artifacts/fetch-artifact.js";
import type { ArtifactSettings } from "../hooks/artifacts/settings.js";
import { TaskIdentities } from "../hooks/identity/task-identities.js";
import type { AllocationNetwork } from "../hooks/network/allocation-network.js";
import { readSecrets } from "../hooks/secrets/task-secrets.js";
import { openTaskApi, type TaskApiOptions } from "../hooks/task-api/task-api.js";
import { TaskTemplates } from "../hooks/templates/task-templates.js";
import type { TemplateSettings } from "../hooks/templates/template-settings.js";
import type { IdentitySigner } from "../servers/identity-signer.js";
import type { ServerPool } from "../servers/server-pool.js";
import type { TaskChange } from "../tasks/task-change.js";
import { type TaskEnvironment, taskEnvironment } from "../tasks/task-environment.js";
import * as events from "../tasks/task-events.js";
import { hostMounts, taskLimits, taskPorts } from "../tasks/task-resources.js";

export interface TaskPreparationOptions {
  allocation: Allocation;
  group: TaskGroup;
  task: Task;
  driver: Driver | undefined;
  directory: AllocationDirectory;
  node: Node;
  region: string;
  /** The group's own; undefined where tasks use the machine's. */
  network: AllocationNetwork | undefined;
  /** The agent's environment, for drivers that pass it on. */
  hostVariables: Readonly<Record<string, string | undefined>>;
  /** What the node allows artifacts and templates. */
  artifacts: ArtifactSettings;
  templates: TemplateSettings;
  /** Of programs that `secret` blocks read from. */
  providersDirectory: string;
  /** Whom templates read from. */
  pool: ServerPool;
  /** How the servers are reached by HTTPS. */
  tls?: TaskApiOptions["tls"];
  signer: IdentitySigner;
  clock: Clock;
  random: Random;
  logger: Logger;
  emit: (draft: events.EventDraft) => void;
  /** What a running task was started with is not the same any more. */
  onChange: (change: TaskChange) => void;
  /** What a running task needs cannot be made any more. */
  onFailure: (reason: string) => void;
}

/** Puts in place what a task finds when it starts: its directories, what it fetches, its environment and its driver's configuration. */
export class TaskPreparation {
  readonly #options: TaskPreparationOptions;
  #task: Task;
  #abort = new AbortController();
  readonly #identities: TaskIdentities;
  #templates: TaskTemplates | undefined;
  #secrets: Readonly<Record<string, string>> | undefined;
  #closeApi: (() => void) | undefined;
  /** What fails now is the fault of an artifact, or of what is set up for the task, and not of its driver. */
  #stage: "setup" | "artifacts" | "driver" = "setup";
  #announced = false;

  constructor(options: TaskPreparationOptions) {
    this.#options = options;
    this.#task = options.task;
    this.#identities = new TaskIdentities({
      ...options,
      onChange: (change) => options.onChange(change),
      directories: options.directory.task(options.task.Name),
      isolated: options.driver?.isolated ?? false,
    });
  }

  /** The job changed: what the next start uses. */
  update(task: Task): void {
    this.#task = task;
  }

  /** The task is not wanted any more: a start that takes long ends. */
  abort(): void {
    this.#abort.abort();
  }

  /** The task will not run again: nothing is renewed or rendered for it any more. */
  stop(): void {
    this.#identities.stop();
    this.#templates?.stop();
    this.#closeApi?.();
    this.#closeApi = undefined;
  }

  /** What the task sees of its surroundings. */
  get environment(): TaskEnvironment {
    return this.#environment({ ...this.#identities.variables, ...this.#templates?.variables });
  }

  #environment(added: Readonly<Record<string, string>>): TaskEnvironment {
    const { allocation, group, node, region, hostVariables, directory, driver, network } = this.#options;
    return taskEnvironment({
      allocation,
      group,
      task: this.#task,
      node,
      region,
      network: network?.status,
      directories: directory.task(this.#task.Name),
      isolated: driver?.isolated ?? false,
      hostVariables: driver?.inheritsHostVariables ? hostVariables : {},
      added,
      ...(this.#secrets && { secrets: this.#secrets }),
    });
  }

  /** The event for what `prepare` or the start after it has failed with. */
  failure(text: string): events.EventDraft {
    const stage = this.#stage;
    if (stage === "artifacts") return events.artifactFailure(text);
    return stage === "setup" ? events.setupFailure(text) : events.driverFailure(text);
  }

  /** Rejects with what is to be told by `failure`. `first`: the task has not run before. */
  async prepare(driver: Driver, first: boolean): Promise<TaskConfig> {
    const { directory, allocation, emit } = this.#options;
    const { Config: config, LogConfig: log, Name: name } = this.#task;
    this.#stage = "setup";
    if (first && !this.#announced) emit(events.taskSetup("Building Task Directory"));
    this.#announced = true;
    await this.#joinNetwork();
    const artifacts = this.#task.Artifacts ?? [];
    const templates = this.#task.Templates ?? [];
    const secrets = this.#task.Secrets ?? [];
    const onDisk = artifacts.length + templates.length + secrets.length > 0 || this.#identities.wanted;
    if (onDisk || driver.needsDirectories(config ?? {}, !log.Disabled)) {
      const owner = await taskOwner(this.#task.Driver, this.environment.interpolate(this.#task.User));
      await directory.build(this.#task, allocation.Job.Payload, driver.isolated ?? false, owner);
      await this.#openApi();
      await this.#acquireIdentities();
      await this.#readSecrets();
      if (artifacts.length > 0) await this.#fetchArtifacts(artifacts, this.environment, owner);
      this.#stage = "setup";
      if (templates.length > 0) await this.#renderTemplates(templates, owner);
    }
    this.#stage = "driver";
    const logging = !log.Disabled && (onDisk || driver.needsDirectories(config ?? {}, true));
    return this.config(this.environment, logging ? await this.logFiles(name) : undefined);
  }

  /** A machine that cannot have the socket (no /proc) runs tasks all the same. */
  async #openApi(): Promise<void> {
    const { directory, allocation, logger } = this.#options;
    const { secrets } = directory.task(this.#task.Name);
    try {
      this.#closeApi ??= await openTaskApi(secrets, this.#options);
    } catch (error) {
      const fields = { allocation: allocation.ID, task: this.#task.Name, error: errorMessage(error) };
      logger.warn("a task has no api.sock", fields);
    }
  }

  async #readSecrets(): Promise<void> {
    const secrets = this.#task.Secrets ?? [];
    if (secrets.length === 0) return;
    const { pool, allocation, providersDirectory } = this.#options;
    const interpolated = this.environment.interpolateValue(secrets) as typeof secrets;
    const { signal } = this.#abort;
    const asked = { pool, namespace: allocation.Namespace, token: this.#identities.token, providersDirectory, signal };
    try {
      this.#secrets = await readSecrets(interpolated, asked);
    } catch (error) {
      await this.#identities.renewRevoked();
      if (this.#identities.token === asked.token) throw error;
      this.#secrets = await readSecrets(interpolated, { ...asked, token: this.#identities.token });
    }
  }

  /** The first task has the group's network made. One that is not wanted any more does not wait for that. */
  async #joinNetwork(): Promise<void> {
    const { network, emit } = this.#options;
    if (!network) return;
    const { signal } = this.#abort;
    signal.throwIfAborted();
    let leave = (): void => undefined;
    const unwanted = new Promise<void>((resolve) => (leave = resolve));
    signal.addEventListener("abort", leave);
    const standing = network.setUp(this.environment, (message) => emit(events.driverMessage(message)));
    await Promise.race([standing, unwanted]).finally(() => signal.removeEventListener("abort", leave));
    signal.throwIfAborted();
  }

  /** The task of an earlier agent was found again: what that agent renewed and rendered for it goes on. */
  async resume(): Promise<void> {
    const { logger, allocation } = this.#options;
    const templates = this.#task.Templates ?? [];
    try {
      if (await stat(this.#options.directory.task(this.#task.Name).secrets).catch(() => undefined))
        await this.#openApi();
      await this.#acquireIdentities();
      await this.#readSecrets();
      if (templates.length === 0) return;
      const owner = await taskOwner(this.#task.Driver, this.environment.interpolate(this.#task.User));
      this.#templates ??= this.#newTemplates(templates, owner);
      await this.#templates.renderAfterReturn();
    } catch (error) {
      const fields = { allocation: allocation.ID, task: this.#task.Name, error: errorMessage(error) };
      logger.warn("cannot take up a task's identities and templates again", fields);
    }
  }

  /** Templates ask in the task's name; where nothing else wants it, a cluster that signs nothing is asked without. */
  async #acquireIdentities(): Promise<void> {
    const { logger, allocation } = this.#options;
    const readers = [...(this.#task.Templates ?? []), ...(this.#task.Secrets ?? [])];
    if (!this.#identities.wanted && readers.length === 0) return;
    try {
      await this.#identities.acquire();
    } catch (error) {
      if (this.#identities.wanted) throw Object.assign(error as Error, { recoverable: true });
      logger.warn("a task has no identity", { allocation: allocation.ID, error: errorMessage(error) });
    }
  }

  async #renderTemplates(templates: readonly Template[], owner: TaskOwner | undefined): Promise<void> {
    // They are kept up to date meanwhile; what a task has made of its files is its own.
    if (this.#templates?.rendered && !this.#task.RestartPolicy.RenderTemplates) return;
    this.#templates ??= this.#newTemplates(templates, owner);
    await this.#templates.renderAll(this.#abort.signal);
  }

  #newTemplates(templates: readonly Template[], owner: TaskOwner | undefined): TaskTemplates {
    const { allocation, node, directory, pool, emit, onChange, onFailure, clock, random, logger } = this.#options;
    const plain = this.#environment(this.#identities.variables);
    // The source's own braces are the template's.
    const interpolated = templates.map((template) => ({
      ...template,
      Uid: template.Uid ?? owner?.uid ?? null,
      Gid: template.Gid ?? owner?.gid ?? null,
      SourcePath: plain.interpolate(template.SourcePath),
      DestPath: plain.interpolate(template.DestPath),
    }));
    return new TaskTemplates({
      templates: interpolated,
      namespace: allocation.Namespace,
      nodeName: node.Name,
      directories: directory.task(this.#task.Name),
      env: () => plain.known,
      settings: this.#options.templates,
      pool,
      token: () => this.#identities.token,
      onDenied: () => void this.#identities.renewRevoked(),
      notify: (message) => emit(events.templateMessage(message)),
      onChange,
      onFailure,
      clock,
      random,
      logger,
    });
  }

  async logFiles(name: string): Promise<NonNullable<TaskConfig["logs"]>> {
    const { logs } = this.#options.directory;
    const [stdoutPath, stderrPath] = await Promise.all([
      currentLogFile(logs, name, "stdout"),
      currentLogFile(logs, name, "stderr"),
    ]);
    return { stdoutPath, stderrPath };
  }

  /** What the driver is told. */
  config(environment: TaskEnvironment, logs: TaskConfig["logs"]): TaskConfig {
    const { directory, allocation, group, node, emit, network } = this.#options;
    const task = this.#task;
    const directories = directory.task(task.Name);
    return {
      allocationId: allocation.ID,
      taskName: task.Name,
      config: (environment.interpolateValue(task.Config ?? {}) ?? {}) as Record<string, unknown>,
      get env() {
        return environment.variables;
      },
      user: environment.interpolate(task.User),
      taskDirectory: directories.task,
      stateDirectory: directory.stateDirectory(task.Name),
      logs,
      directories,
      resources: taskLimits(allocation, task, node),
      ports: taskPorts(allocation, task),
      network: network?.place,
      mounts: hostMounts(allocation, group, task, node, environment),
      namespace: allocation.Namespace,
      jobID: allocation.JobID,
      jobName: allocation.Job.Name,
      groupName: allocation.TaskGroup,
      nodeID: node.ID,
      nodeName: node.Name,
      killSignal: task.KillSignal,
      notify: (message) => emit(events.driverMessage(message)),
      abort: this.#abort.signal,
    };
  }

  /** Once for each allocation: restarts, also those of the agent, find what was fetched. */
  async #fetchArtifacts(
    artifacts: readonly Artifact[],
    environment: TaskEnvironment,
    owner: TaskOwner | undefined,
  ): Promise<void> {
    const { directory, emit } = this.#options;
    const marker = `${directory.stateDirectory(this.#task.Name)}.artifacts`;
    if (await stat(marker).catch(() => undefined)) return;
    emit(events.downloadingArtifacts());
    this.#stage = "artifacts";
    for (const artifact of artifacts) {
      const interpolated = environment.interpolateValue(artifact) as Artifact;
      await fetchArtifact(interpolated, directory.task(this.#task.Name).task, this.#options.artifacts, owner);
    }
    if (owner) await giveTo(owner, directory.task(this.#task.Name).local);
    await mkdir(path.dirname(marker), { recursive: true, mode: 0o700 });
    await writeFile(marker, "");
  }
}
