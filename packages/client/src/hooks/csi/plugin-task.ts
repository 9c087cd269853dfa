import { chmod, mkdir, rm } from "node:fs/promises";
import * as path from "node:path";

import type { TaskHandle, TaskMount } from "@steppe/drivers";
import { findMount } from "@steppe/linux";
import { Backoff, errorMessage, formatDuration, inBackground, NS_PER_MS, pause } from "@steppe/shared";
import { CSIPluginType, runsContainers, type Task } from "@steppe/structs";

import type { AllocationContext, StopReason, TaskContext, TaskHook } from "../hook.js";
import type { PluginContext } from "./context.js";
import { errors } from "./errors.js";
import * as events from "./events.js";
import { SOCKET_NAME } from "./plugin-call.js";
import { fingerprintPlugin } from "./plugin-fingerprint.js";
import type { PluginTask } from "./plugins.js";

const PROBE_INTERVAL_MS = 30_000;
const PROBE_TIMEOUT_MS = 30_000;
/** How long a plugin that is to stop goes on running for the volumes that are being released on its node. */
const RELEASE_WAIT_MS = 60_000;
const RELEASE_POLL_MS = 100;
/** The size of `sun_path` in unix(7), without the final NUL. */
const SOCKET_PATH_BYTES_MAX = 107;

type PluginConfig = NonNullable<Task["CSIPluginConfig"]>;

/** Sets up one plugin task, and probes it while it runs. */
export class PluginTaskHook implements TaskHook {
  readonly name = "csi-plugin";
  readonly socketDirectory: string;
  readonly #node: PluginContext;
  readonly #allocation: AllocationContext;
  readonly #context: TaskContext;
  readonly #config: PluginConfig;
  readonly #plugin: PluginTask;
  /** The run of the task that is being probed. */
  #run: { readonly handle: TaskHandle; readonly probing: AbortController } | undefined;
  readonly #stopped = new AbortController();

  constructor(node: PluginContext, allocation: AllocationContext, context: TaskContext, config: PluginConfig) {
    this.#node = node;
    this.#allocation = allocation;
    this.#context = context;
    this.#config = config;
    this.socketDirectory = node.csi.directories.socket(context.allocation.ID, context.task.Name);
    this.#plugin = {
      pluginId: config.ID,
      allocationId: context.allocation.ID,
      socketDirectory: this.socketDirectory,
      mountsDirectory: context.isolated ? this.#inTask(config.StagePublishBaseDir, "/local/csi") : this.#mountsOnNode,
    };
  }

  /** The task is running, and has not passed its last probe. */
  get isFailingProbes(): boolean {
    const plugin = this.#node.csi.plugins.get(this.#plugin);
    return this.#run !== undefined && (!plugin || plugin.problem !== undefined);
  }

  get variables(): Readonly<Record<string, string>> | undefined {
    if (this.#context.task.Env?.["CSI_ENDPOINT"] !== undefined) return undefined;
    const directory = this.#context.isolated ? this.#socketInTask : this.socketDirectory;
    return { CSI_ENDPOINT: `unix://${path.join(directory, SOCKET_NAME)}` };
  }

  get mounts(): TaskMount[] {
    if (!this.#context.isolated) return [];
    const mounts: TaskMount[] = [{ hostPath: this.socketDirectory, taskPath: this.#socketInTask, readOnly: false }];
    if (!this.#mountsVolumes) return mounts;
    const taskPath = this.#plugin.mountsDirectory;
    mounts.push({ hostPath: this.#mountsOnNode, taskPath, readOnly: false, propagation: "bidirectional" });
    if (this.#isPrivileged) mounts.push({ hostPath: "/dev", taskPath: "/dev", readOnly: false });
    return mounts;
  }

  async ensure(): Promise<void> {
    const { isolated, task, running } = this.#context;
    if (running) return;
    const socket = path.join(this.socketDirectory, SOCKET_NAME);
    if (!isolated && Buffer.byteLength(socket) > SOCKET_PATH_BYTES_MAX) throw errors.csiSocketPath({ path: socket });
    await mkdir(this.socketDirectory, { recursive: true });
    // Only the image may know the plugin's user. The directory above keeps the machine's users out.
    await chmod(this.socketDirectory, 0o777);
    // Not every plugin replaces the socket of its earlier run.
    await rm(socket, { force: true });
    if (!this.#mountsVolumes) return;
    await mkdir(this.#mountsOnNode, { recursive: true });
    if (!isolated) return;
    if (!runsContainers(task.Driver)) throw errors.csiPluginDriver({ driver: task.Driver });
    // Otherwise the plugin's mounts would stay in its container, and tasks would write to the node's own disk.
    if ((await findMount(this.#mountsOnNode))?.isShared === false)
      throw errors.csiNotShared({ directory: this.#node.csi.directories.root });
  }

  /** `handle` is that of the running task, if there is one. */
  observe(handle: TaskHandle | undefined): void {
    if (handle === this.#run?.handle || this.#stopped.signal.aborted) return;
    this.#run?.probing.abort();
    this.#run = handle && { handle, probing: new AbortController() };
    if (this.#run) inBackground(this.#probe(this.#run.probing.signal));
    else this.#markUnhealthy("the plugin's task is not running");
  }

  /** A drain with a deadline, or an agent that stops its tasks, stops the plugin together with its volumes' users. */
  async beforeKill(isFinal: boolean): Promise<void> {
    if (!isFinal) return;
    const { clock, csi } = this.#node;
    const plugin = csi.plugins.get(this.#plugin);
    if (!this.#mountsVolumes || !plugin || plugin.problem !== undefined || this.#releasing().length === 0) return;
    this.#context.emit(events.pluginNeeded(this.#releasing()));
    const endMs = clock.monotonicMs() + RELEASE_WAIT_MS;
    const { signal } = this.#stopped;
    while (this.#releasing().length > 0 && clock.monotonicMs() < endMs && !signal.aborted)
      await pause(clock, RELEASE_POLL_MS, signal);
  }

  stop(reason: StopReason): void {
    this.#stopped.abort();
    this.#run?.probing.abort();
    if (reason === "finished") this.#node.csi.plugins.remove(this.#plugin);
  }

  /** A plugin that has been healthy is not restarted for a failing probe, because that can break its mounts. */
  async #probe(signal: AbortSignal): Promise<void> {
    const { clock, random, csi } = this.#node;
    const { ID, Type, HealthTimeout: timeoutNs } = this.#config;
    const retry = new Backoff({ minMs: 50, maxMs: 2_000, random });
    let deadlineMs = clock.monotonicMs() + timeoutNs / NS_PER_MS;
    let isHealthy = false;
    while (!signal.aborted) {
      const options = { directory: this.socketDirectory, timeoutMs: PROBE_TIMEOUT_MS, signal };
      const result = await fingerprintPlugin(Type, options).catch(errorMessage);
      if (signal.aborted) return;
      if (typeof result === "string") {
        this.#markUnhealthy(result);
        if (isHealthy) this.#context.emit(events.pluginUnhealthy(result));
        if (clock.monotonicMs() >= deadlineMs)
          return this.#context.fail(`CSI plugin ${ID} is not healthy after ${formatDuration(timeoutNs)}: ${result}`);
      } else {
        csi.plugins.set(this.#plugin, { fingerprint: result, problem: undefined });
        if (!isHealthy) this.#context.emit(events.pluginHealthy(ID));
        deadlineMs = Infinity;
        retry.reset();
      }
      isHealthy = typeof result !== "string";
      await pause(clock, isHealthy ? PROBE_INTERVAL_MS : retry.nextMs(), signal);
    }
  }

  /** Keeps the first reason, because every change registers the node again. */
  #markUnhealthy(problem: string): void {
    const { plugins } = this.#node.csi;
    const known = plugins.get(this.#plugin);
    if (known && known.problem === undefined) plugins.set(this.#plugin, { fingerprint: known.fingerprint, problem });
  }

  /** The plugin's volumes on this node whose allocations are stopping or have ended. */
  #releasing(): string[] {
    const uses = this.#node.csi.journal.records.map(({ use }) => use);
    return uses.flatMap(({ PluginID, AllocID, VolumeID }) => {
      const user = this.#allocation.localAllocation(AllocID);
      return PluginID === this.#config.ID && (!user || user.terminal || user.signal.aborted) ? [VolumeID] : [];
    });
  }

  get #mountsVolumes(): boolean {
    return this.#config.Type !== CSIPluginType.controller;
  }

  /** The node's /dev is only for containers that the node's configuration lets mount, and so trusts like root. */
  get #isPrivileged(): boolean {
    const { privileged, cap_add: added } = this.#context.task.Config ?? {};
    const canMount = (name: unknown): boolean => typeof name === "string" && /^(all|(cap_)?sys_admin)$/i.test(name);
    return privileged === true || privileged === "true" || (Array.isArray(added) && added.some(canMount));
  }

  get #mountsOnNode(): string {
    return this.#node.csi.directories.mounts(this.#config.ID);
  }

  get #socketInTask(): string {
    return this.#inTask(this.#config.MountDir, "/csi");
  }

  #inTask(configured: string, byDefault: string): string {
    return path.resolve("/", configured || byDefault);
  }
}
