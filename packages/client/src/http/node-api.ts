import * as path from "node:path";

import type { Driver } from "@steppe/drivers";
import { type Clock, formatDuration, inBackground, type Logger, must, NS_PER_MS, pause } from "@steppe/shared";
import type { Node } from "@steppe/structs";

import type { NodeBackups } from "../backup/node-backups.js";
import { packDisk } from "../directory/disk-transfer.js";
import { errors } from "../errors/index.js";
import type { HookProvider } from "../hooks/hook.js";
import type { AllocationSet } from "../node/allocation-set.js";
import type { NodeMetadata } from "../node/node-metadata.js";
import type { AllocationRunner } from "../runners/allocation-runner.js";
import type { ClusterBinding } from "../servers/cluster-binding.js";
import type { NodeProof } from "../servers/node-proof.js";
import type { HostStatistics } from "../usage/host-statistics.js";
import type { Gauge } from "../hooks/hook.js";
import { nodeGauges } from "../usage/node-gauges.js";
import type { UsageHistory } from "../usage/usage-history.js";
import { sumUsage, type TaskStatistics, usageOfTask, type UsageSampler } from "../usage/usage-sampler.js";
import type { HostVolumes } from "../volumes/host-volumes.js";
import { ConfinedFiles } from "./confined-files.js";
import { commandOf } from "./exec-request.js";
import { serveExec } from "./exec-session.js";
import { followFile, jsonFrames, type StreamItem, plainBytes } from "./file-stream.js";
import type { DeletedLogs } from "../node/deleted-logs.js";
import type { ImagePulls } from "./image-pulls.js";
import { serveJobLogs } from "./job-logs.js";
import { followLogs } from "./log-stream.js";
import {
  boolOf,
  countOf,
  errorResponse,
  jsonResponse,
  type NodeRequest,
  type NodeResponse,
  objectBody,
  streamResponse,
  UPGRADED,
} from "./message.js";
import { type AllocationEndpoint, matchNodePath, type NodeEndpoint } from "./node-endpoints.js";
import type { PortForwards } from "./port-forward.js";
import { serveTaskPreview } from "./task-preview.js";
import { volumeOperations } from "./volume-operations.js";

export interface NodeApiOptions {
  readonly allocations: AllocationSet;
  readonly deletedLogs: DeletedLogs;
  readonly metadata: NodeMetadata;
  readonly proof: NodeProof;
  readonly instance: { readonly id: string };
  readonly cluster: Pick<ClusterBinding, "checkCaller">;
  readonly host: HostStatistics;
  readonly volumes: HostVolumes;
  readonly backups: Pick<NodeBackups, "slots">;
  readonly images: ImagePulls;
  readonly ports: PortForwards;
  readonly drivers: ReadonlyMap<string, Driver>;
  readonly hooks: readonly HookProvider[];
  readonly sampler: UsageSampler;
  readonly history: UsageHistory;
  readonly execDisabled: boolean;
  readonly clock: Clock;
  readonly logger: Logger;
}

type Result = NodeResponse | typeof UPGRADED;
type AllocationRoute = (runner: AllocationRunner, request: NodeRequest) => Promise<Result> | Result;

/** Shorter than the timeouts of the servers that forward the request. */
const END_WAIT_MS = 20_000;
const TEXT = "text/plain; charset=utf-8";
/** A task's files are untrusted. These headers keep a browser from running their scripts or guessing their type. */
const SANDBOX = {
  "Content-Security-Policy": "default-src 'none'; style-src 'unsafe-inline'; sandbox",
  "X-Content-Type-Options": "nosniff",
  "X-XSS-Protection": "1; mode=block",
};

const RECOVERY_WAIT_MS = 3_000;

/** The node agent's HTTP handlers for its own node and allocations. The caller must have authorized the request. */
export class NodeApi {
  readonly #options: NodeApiOptions;
  readonly #allocation: Readonly<Record<AllocationEndpoint, AllocationRoute>>;
  readonly #node: Readonly<Record<NodeEndpoint, (request: NodeRequest) => Promise<Result> | Result>>;

  constructor(options: NodeApiOptions) {
    this.#options = options;
    this.#allocation = {
      listAllocationFiles: async (runner, request) =>
        jsonResponse(await filesOf(runner).list(request.query.get("path") || "/")),
      statAllocationFile: async (runner, request) => jsonResponse(await filesOf(runner).stat(pathOf(request))),
      catAllocationFile: (runner, request) => this.#read(runner, request, 0, Infinity),
      readAllocationFileAt: (runner, request) =>
        this.#read(runner, request, countOf(request, "offset", 0), limitOf(request)),
      streamAllocationFile: (runner, request) => this.#stream(runner, request),
      streamAllocationLogs: (runner, request) => this.#logs(runner, request),
      getAllocationStatistics: (runner, request) => this.#statistics(runner, request),
      getAllocationUsageHistory: (runner) => jsonResponse(options.history.ofAllocation(runner.id)),
      snapshotAllocation: (runner, request) => this.#snapshot(runner, request),
      listAllocationChecks: (runner) => jsonResponse(runner.checkResults()),
      showAllocationChecks: (runner) => jsonResponse(runner.checkResults()),
      restartAllocation: restart,
      signalAllocation: signal,
      execAllocation: (runner, request) => this.#exec(runner, request),
      forwardAllocationPort: (runner, request) => {
        if (options.execDisabled) throw errors.execDisabled();
        return options.ports.serve(runner, request);
      },
      collectAllocation: async (runner) => {
        if (!(await options.allocations.collect(runner.id))) throw errors.stillRunning();
        return jsonResponse({ Index: 0 });
      },
    };
    this.#node = {
      getNodeStatistics: async () => jsonResponse(await options.host.read()),
      getNodeUsageHistory: () => jsonResponse(options.history.ofNode()),
      collectNode: () => this.#collect(),
      collectNodeByPut: () => this.#collect(),
      getNodeIdentity: () => jsonResponse({ Claims: options.proof.claims }),
      renewNodeIdentity: () => {
        options.proof.renew();
        return jsonResponse({});
      },
      getAgentInstance: () => jsonResponse(options.instance.id),
      streamNodeJobLogs: (request) => serveJobLogs(options, request),
      pullNodeImage: (request) => options.images.serve(request),
      previewNodeTask: (request) => serveTaskPreview(options, request),
      getNodeMetadata: () => jsonResponse(options.metadata.show()),
      setNodeMetadata: async (request) => {
        const { metadata } = options;
        await metadata.change((await objectBody(request)).get("meta"));
        return jsonResponse(metadata.show());
      },
      ...volumeOperations(options.volumes, options.backups.slots),
    };
  }

  /** Never rejects. */
  async serve(request: NodeRequest): Promise<Result> {
    try {
      return await this.#route(request);
    } catch (error) {
      return errorResponse(error);
    }
  }

  async #route(request: NodeRequest): Promise<Result> {
    const match = matchNodePath(request.path);
    if (match === undefined) throw errors.unknownPath();
    const name = match.route.methods.get(request.method)?.name;
    if (name === undefined) throw errors.wrongMethod();
    const { hooks, allocations, cluster } = this.#options;
    cluster.checkCaller(request.query.get("cluster"));
    const hookCall = hooks.map(({ calls }) => calls?.[name]).find(Boolean);
    if (hookCall) return jsonResponse(await hookCall(request, (id) => allocations.get(id)));
    const id = match.params["id"]?.toLowerCase();
    if (id === undefined) return await this.#node[name as NodeEndpoint](request);
    const runner = allocations.get(id);
    if (runner === undefined) throw errors.unknownAllocation({ id });
    // Right after the agent's start, a task that runs would otherwise be reported as not running.
    const { signal: aborted = new AbortController().signal } = request;
    await pause(this.#options.clock, RECOVERY_WAIT_MS, aborted, runner.recovered);
    return await this.#allocation[name as AllocationEndpoint](runner, request);
  }

  async #read(runner: AllocationRunner, request: NodeRequest, from: number, limit: number): Promise<Result> {
    const handle = await filesOf(runner).file(pathOf(request));
    // The stream closes the file when it is destroyed, even if the client disconnects before the first read.
    return streamResponse(TEXT, handle.createReadStream({ start: from, end: from + limit - 1 }), SANDBOX);
  }

  async #stream(runner: AllocationRunner, request: NodeRequest): Promise<Result> {
    const file = pathOf(request);
    const files = filesOf(runner);
    // Open the file once first, so that a bad path gets an error status before the stream begins.
    await (await files.file(file)).close();
    const { clock } = this.#options;
    return this.#pieces(request, (signal) =>
      followFile({
        open: () => files.file(file),
        file,
        offset: countOf(request, "offset", 0),
        origin: originOf(request),
        follow: boolOf(request, "follow", true),
        clock,
        signal,
      }),
    );
  }

  #logs(runner: AllocationRunner, request: NodeRequest): Result {
    const name = request.query.get("task") ?? "";
    if (name === "") throw errors.taskNameMissing();
    const type = request.query.get("type");
    if (type !== "stdout" && type !== "stderr") throw errors.logTypeMissing();
    if (!runner.tasks.has(name)) throw errors.unknownTask({ task: name });
    const files = filesOf(runner);
    const options = {
      directory: runner.directory.logs,
      open: (relative: string) => files.file(relative),
      task: name,
      type,
      offset: countOf(request, "offset", 0),
      origin: originOf(request),
      follow: boolOf(request, "follow"),
      ended: () => runner.tasks.get(name)?.dead ?? true,
      clock: this.#options.clock,
    } as const;
    return this.#pieces(request, (signal) => followLogs({ ...options, signal }));
  }

  /**
   * Streams the allocation's ephemeral disk as a tar archive. With `ended`, it first waits up to `END_WAIT_MS` for the
   * tasks to exit. If they have not, it responds with 409, and the node that migrates the disk retries.
   */
  async #snapshot(runner: AllocationRunner, request: NodeRequest): Promise<Result> {
    if (boolOf(request, "ended") && !runner.terminal) {
      const signal = request.signal ?? new AbortController().signal;
      await Promise.race([runner.done, pause(this.#options.clock, END_WAIT_MS, signal)]);
      if (!runner.terminal) throw errors.notEnded();
    }
    const tasks = [...runner.tasks.keys()];
    if (boolOf(request, "ended") && !(await runner.directory.hasDisk(tasks))) throw errors.noDisk();
    return streamResponse("application/x-tar", packDisk(runner.directory, tasks, { changing: !runner.terminal }));
  }

  /** Streams a file or logs as JSON frames or, with `plain`, as raw bytes. */
  #pieces(request: NodeRequest, make: (signal: AbortSignal) => AsyncIterable<StreamItem>): Result {
    const signal = request.signal ?? new AbortController().signal;
    if (boolOf(request, "plain")) return streamResponse("text/plain", plainBytes(make(signal)), SANDBOX);
    return streamResponse("application/json", jsonFrames(make(signal), this.#options.clock));
  }

  /** The gauges of the node and its tasks, for `/v1/metrics`. */
  gauges(node: Node): Promise<Gauge[]> {
    const { host, allocations } = this.#options;
    return nodeGauges({
      node,
      host,
      allocations: allocations.values(),
      taskStatistics: (runner) => this.#running(runner),
    });
  }

  async #statistics(runner: AllocationRunner, request: NodeRequest): Promise<Result> {
    const only = request.query.get("task") || undefined;
    if (only !== undefined && !runner.tasks.has(only)) throw errors.unknownTaskFiltered({ task: only });
    const running = await this.#running(runner, only);
    return jsonResponse({
      ResourceUsage: sumUsage(running.map(([, { ResourceUsage: usage }]) => usage)),
      Tasks: Object.fromEntries(running),
      Timestamp: running.reduce((latest, [, { Timestamp: at }]) => Math.max(latest, at), 0),
    });
  }

  /** The resource usage of an allocation's running tasks, or of only one. */
  async #running(runner: AllocationRunner, only?: string): Promise<[string, TaskStatistics][]> {
    const tasks = [...runner.tasks.values()].filter((task) => only === undefined || task.name === only);
    const found = await Promise.all(
      tasks.map(async (task) => [task.name, await usageOfTask(this.#options.sampler, runner, task)] as const),
    );
    return found.filter((pair): pair is [string, TaskStatistics] => pair[1] !== undefined);
  }

  async #exec(runner: AllocationRunner, request: NodeRequest): Promise<Result> {
    const { execDisabled, logger, clock } = this.#options;
    if (request.upgrade === undefined) throw errors.noWebSocket();
    if (execDisabled) throw errors.execDisabled();
    const name = request.query.get("task") ?? "";
    const task = runner.tasks.get(name);
    if (name === "") throw errors.taskNameMissing();
    if (task === undefined) throw errors.unknownTask({ task: name });
    const handshake = boolOf(request, "ws_handshake");
    if (boolOf(request, "attach")) {
      const attach = this.#options.drivers.get("docker")?.findAttachment?.(runner.id, name);
      if (attach === undefined) throw errors.notAttachable({ task: name });
      const detaches = boolOf(request, "detach");
      await serveExec(request.upgrade, { start: () => attach({ detaches }), handshake, logger });
      return UPGRADED;
    }
    const { handle } = task;
    if (handle === undefined) throw errors.taskNotRunning();
    if (!("exec" in handle)) throw errors.execUnsupported({ task: name });
    const action = request.query.get("action") || undefined;
    const command =
      action === undefined ? commandOf(request, handle) : { command: actionCommand(runner, name, action) };
    const tty = boolOf(request, "tty");
    const beganMs = clock.monotonicMs();
    const start = async () => {
      const started = await must(
        handle.exec?.({ ...command, tty }),
        "the caller has checked that the driver supports exec",
      );
      inBackground(
        started.exited.then((code) => {
          const took = formatDuration(Math.round(clock.monotonicMs() - beganMs) * NS_PER_MS);
          logger.info("an exec command exited", { allocation: runner.id, task: name, code, took });
        }),
      );
      return started;
    };
    await serveExec(request.upgrade, { start, handshake, logger });
    return UPGRADED;
  }

  async #collect(): Promise<Result> {
    await this.#options.allocations.collectAll();
    return jsonResponse({ Index: 0 });
  }
}

const filesOf = (runner: AllocationRunner): ConfinedFiles => new ConfinedFiles(runner.directory.root);

function pathOf(request: NodeRequest): string {
  const file = request.query.get("path") ?? "";
  if (file === "") throw errors.fileMissing();
  return path.normalize(file);
}

function originOf(request: NodeRequest): "start" | "end" {
  const origin = request.query.get("origin") || "start";
  if (origin !== "start" && origin !== "end") throw errors.originInvalid();
  return origin;
}

/** The command of a task's action, interpolated with its environment. @throws `unknownAction` */
function actionCommand({ group, tasks }: AllocationRunner, name: string, action: string): string[] {
  const found = group.Tasks.find(({ Name }) => Name === name)?.Actions?.find(({ Name }) => Name === action);
  const environment = tasks.get(name)?.environment;
  if (!found || !environment) throw errors.unknownAction({ task: name, action });
  return [found.Command, ...(found.Args ?? [])].map((word) => environment.interpolate(word));
}

async function restart(runner: AllocationRunner, request: NodeRequest): Promise<Result> {
  const body = await objectBody(request);
  const name = textOf(body, "taskname");
  const [allTasks, rolling] = [body.get("alltasks") === true, body.get("rolling") === true];
  if (allTasks && name !== "") throw errors.badBody({ reason: "AllTasks and TaskName exclude each other" });
  if (name !== "" && !runner.tasks.has(name)) throw errors.restartTaskMissing({ task: name });
  await runner.restart(name === "" ? undefined : name, { allTasks, rolling });
  return jsonResponse({ Index: 0 });
}

async function signal(runner: AllocationRunner, request: NodeRequest): Promise<Result> {
  const body = await objectBody(request);
  const name = textOf(body, "task") || textOf(body, "taskname");
  const text = textOf(body, "signal") || "SIGINT";
  if (name !== "" && !runner.tasks.has(name)) throw errors.signalTaskMissing();
  const tasks = [...runner.tasks.values()].filter((task) =>
    name === "" ? task.handle !== undefined : task.name === name,
  );
  if (tasks.length === 0) throw errors.taskNotRunning();
  await Promise.all(tasks.map((task) => task.signal(text)));
  return jsonResponse({ Index: 0 });
}

function textOf(body: ReadonlyMap<string, unknown>, key: string): string {
  const value = body.get(key) ?? "";
  if (typeof value !== "string") throw errors.badBody({ reason: `${key} must be a text` });
  return value;
}

/** 0 means no limit, and so does the -1 that `nomad alloc fs -tail` sends. */
function limitOf(request: NodeRequest): number {
  return request.query.get("limit") === "-1" ? Infinity : countOf(request, "limit", 0) || Infinity;
}
