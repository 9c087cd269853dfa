// Checks where the database servers of a Compose project really have their files. A file in the image or on the node,
// or a script, can move the directory, which the command cannot see.
import { createHash } from "node:crypto";
import * as path from "node:path";
import { isDeepStrictEqual } from "node:util";

import type { TaskHandle } from "@steppe/drivers";
import { errorMessage } from "@steppe/shared";
import { type DatabaseFault, JobType, PROJECT_META } from "@steppe/structs";

import * as events from "../../tasks/task-events.js";
import {
  type AllocationContext,
  type HookProvider,
  NotReady,
  type TaskContext,
  type TaskHook,
  type TaskView,
} from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { PlaceRecord } from "./place-record.js";
import { hasData, hasFiles, locate, type LocatedServer, type Place, survey, type Volume, volumesOf } from "./places.js";
import { askRedis, findSkipped, type RedisSettings, type Skipped } from "./redis.js";
import { type Container, inspectContainer } from "./servers.js";
import {
  type Facts,
  MISSING_SERVER,
  skippedFileVerdict,
  UNPROVEN_SNAPSHOT,
  type Verdict,
  verdictOf,
} from "./verdict.js";

const POLL_MS = { min: 200, max: 60_000 };
/** How long a start's health waits for a server that is expected, unless a script still runs. */
const SERVER_PATIENCE_MS = 30_000;
const MESSAGE_CHARACTERS_MAX = 1000;
const OUTCOMES_BY_WEIGHT = ["stopped", "reported", "allowed"];

type Services = Pick<NodeContext, "clientDirectory" | "clock" | "logger">;

export function databasesHook(node: Services): HookProvider {
  return {
    forAllocation(owner) {
      const { Type, Meta } = owner.allocation.Job;
      if (Type !== JobType.service || Meta?.[PROJECT_META] === undefined) return undefined;
      const watches = new Map<string, DatabaseWatch>();
      return {
        name: "databases",
        forTask(context) {
          watches.set(context.task.Name, new DatabaseWatch(node, owner, context));
          return watches.get(context.task.Name);
        },
        update: () => watches.forEach((watch) => watch.noticeStart()),
        get healthy() {
          return [...watches.values()].every(({ isUndecided }) => !isUndecided);
        },
      };
    },
  };
}

/** One container of the task. */
interface Run {
  readonly task: TaskView;
  readonly handle: TaskHandle;
  readonly startedAt: string;
  /** See `Place`. */
  readonly definition: string;
  pid?: number | undefined;
  /** An initialization was seen, so a server will follow. */
  hasInitialized?: boolean;
  /** The last reason for a wait that an event has given. */
  announced?: string;
  /** Its age when a server was first seen. */
  firstSeenMs?: number;
  /** By port. */
  readonly redis: Map<string | undefined, Promise<RedisSettings>>;
  /** The last look could not tell whether a Redis has its data. A look that fails does not change that. */
  isUnproven?: boolean;
  /** The file that a Redis should have loaded. */
  skippedFile?: string | undefined;
  /** The products whose servers were left running. They may have taken writes since. */
  readonly passed: Set<string>;
}

/** What one look at a container has found. */
interface Look extends Container {
  readonly pid: number;
  readonly servers: readonly LocatedServer[];
  readonly volumes: readonly Volume[];
  readonly known: readonly Place[];
}

const isSamePlace = (a: Place, b: Place | undefined): boolean =>
  a.product === b?.product && a.source === b.source && a.path === b.path;

class DatabaseWatch implements TaskHook {
  readonly name = "databases";
  /** The task may yet be stopped, so it must not count as healthy. */
  isUndecided = false;
  readonly #record: PlaceRecord;
  #run: Run | undefined;
  /** Before the container's start, which is recorded only when its server may have written a file already. */
  #preparedMs: number | undefined;

  constructor(
    private readonly node: Services,
    private readonly owner: AllocationContext,
    private readonly context: TaskContext,
  ) {
    const { Namespace, Name } = owner.allocation;
    this.#record = new PlaceRecord(path.join(node.clientDirectory, "databases"), [Namespace, Name, context.task.Name]);
  }

  /** False for a task that 0.2.0 has released, whose faults are only reported. */
  get #isChecked(): boolean {
    return this.context.task.Config?.["like_compose"] === true;
  }

  noticeStart(): void {
    const task = this.owner.tasks.get(this.context.task.Name);
    if (!task?.handle || task.handle === this.#run?.handle) return;
    const { Config, Env, Templates } = this.context.task;
    const definition = createHash("sha256")
      .update(JSON.stringify([Config, Env, Templates]))
      .digest("hex");
    this.#run = {
      task,
      handle: task.handle,
      startedAt: task.state.StartedAt ?? "",
      definition,
      redis: new Map(),
      passed: new Set(),
    };
    this.context.ensureAgain(this);
  }

  update(): void {
    if (this.context.hasRun) this.context.ensureAgain(this);
  }

  async ensure(): Promise<void> {
    const { owner, context } = this;
    const task = owner.tasks.get(context.task.Name);
    const fault = task?.state.DatabaseFault;
    // Each further start would serve an empty database for a moment, so only a new version of the job gets one.
    if (fault?.Outcome === "stopped" && fault.JobVersion === owner.allocation.Job.Version) {
      if (context.running) return context.fail(fault.Message);
      throw new NotReady(events.databaseStopped(fault.Message));
    }
    if (!context.running) this.#preparedMs = this.node.clock.nowMs();
    try {
      if (!context.running) await this.#surveyVolumes();
      else if (this.#run && context.environmentKnown) await this.#watch(this.#run);
      else context.ensureAgain(this, POLL_MS.min);
    } catch (error) {
      // A full disk or a silent engine must not keep a database from running.
      const fields = { allocation: owner.allocation.ID, error: errorMessage(error) };
      this.node.logger.warn("cannot check a database's directory", fields);
      this.#setUndecided(this.#run?.isUnproven === true);
    }
  }

  async #surveyVolumes(): Promise<void> {
    const volumes = volumesOf(this.context);
    if ((await this.#record.read(volumes)).length > 0) return;
    const found = await Promise.all(
      volumes.flatMap(({ source, isHostVolume }) => (isHostVolume ? survey(source) : [])),
    );
    if (found.flat().length > 0) await this.#record.write(found.flat());
  }

  async #watch(run: Run): Promise<void> {
    const ageMs = this.node.clock.nowMs() - Date.parse(run.startedAt);
    const lookAgain = (delayMs: number): void =>
      this.context.ensureAgain(this, Math.min(Math.max(delayMs, POLL_MS.min), POLL_MS.max));
    lookAgain(ageMs / 10);
    // A busy engine can take longer to respond than a release takes to succeed.
    if (run.pid === undefined) this.#delayRelease();
    const look = await this.#look(run);
    if (look?.isServing && look.servers.some(({ product }) => !run.passed.has(product))) this.#delayRelease();
    if (!look?.isServing && run.handle === run.task.handle && run.task.state.DatabaseFault?.Outcome === "stopped")
      run.task.setDatabaseFault(undefined);
    const isUndecided =
      look !== undefined && (this.#isLoading(run, look, ageMs) || (await this.#act(run, look, ageMs)));
    this.#setUndecided(isUndecided);
    if (isUndecided || (look && lacksServer(run, look))) lookAgain(ageMs / 200);
  }

  #delayRelease(): void {
    if (typeof this.owner.allocation.DeploymentStatus?.Healthy !== "boolean") this.#setUndecided(true);
  }

  /** Stops, reports or accepts the servers. Returns whether the task's health must wait. */
  async #act(run: Run, look: Look, ageMs: number): Promise<boolean> {
    const isUnproven = (run.isUnproven = await this.#checkRedis(run, look));
    const verdict = await this.#judge(run, look, ageMs);
    if (run.handle !== run.task.handle) return false;
    if (look.isServing) await this.#report(run, look, verdict);
    run.hasInitialized ||= look.isInitializing;
    if (verdict?.Outcome === "stopped") return true;
    if (look.isServing) for (const { product } of look.servers) run.passed.add(product);
    const awaited = isUnproven ? UNPROVEN_SNAPSHOT : this.#awaitsServer(run, look, ageMs) ? MISSING_SERVER : undefined;
    if (awaited === undefined) await this.#remember(run, look, look.isServing && verdict?.Kind !== "moved");
    else if (ageMs >= SERVER_PATIENCE_MS && run.announced !== awaited)
      this.context.emit(events.waitingForDatabase((run.announced = awaited)));
    const isTemporary = run.hasInitialized && !look.isServing && ageMs < SERVER_PATIENCE_MS;
    return awaited !== undefined || isTemporary;
  }

  /** A script can start the server at any later time, and a release that has succeeded is no longer reverted. */
  #awaitsServer(run: Run, look: Look, ageMs: number): boolean {
    const mayMove = this.owner.allocation.Job.ComposeDatabases?.MayMove === true;
    return lacksServer(run, look) && (ageMs < SERVER_PATIENCE_MS || (look.hasScript && this.#isChecked && !mayMove));
  }

  /** Undefined if the container's processes cannot be seen. */
  async #look(run: Run): Promise<Look | undefined> {
    const pid = (run.pid ??= (await run.handle.storage?.())?.pid ?? 0);
    if (pid === 0) return undefined;
    const container = await inspectContainer(pid);
    const volumes = volumesOf(this.context);
    const servers = await Promise.all(container.servers.map((server) => locate(pid, server, volumes)));
    if (!servers.every((server) => server !== undefined)) return undefined;
    return { ...container, pid, servers, volumes, known: await this.#record.read(volumes) };
  }

  async #judge(run: Run, look: Look, ageMs: number): Promise<Verdict | undefined> {
    if (run.skippedFile !== undefined) return skippedFileVerdict(run.skippedFile);
    const { Job, TaskGroup } = this.owner.allocation;
    const { MayMove = false, MayLose = false, Unkept } = Job.ComposeDatabases ?? {};
    const isChecked = this.#isChecked;
    const verdicts: (Verdict | undefined)[] = [];
    for (const server of look.servers) {
      const left = await placesLeft(look, server);
      const hasServed = run.passed.has(server.product) || left.some(({ user }) => user?.startedAt === run.startedAt);
      const facts: Facts = {
        server,
        left,
        ageMs,
        isCache: false,
        isDedicated: look.isDedicated,
        hasVolumes: look.volumes.length > 0,
        mayStop: isChecked && !hasServed,
        allowsMove: MayMove,
        allowsLoss: MayLose || Unkept?.includes(TaskGroup) === true,
      };
      verdicts.push(
        verdictOf(facts) && verdictOf({ ...facts, isCache: await isCache(run, look, server, this.context) }),
      );
    }
    return OUTCOMES_BY_WEIGHT.flatMap((outcome) => verdicts.filter((each) => each?.Outcome === outcome))[0];
  }

  /** What an earlier version's Redis has left in this server's place, until the server is accepted. */
  #inheritedPlace(run: Run, { known, servers }: Look, { place, log, port }: LocatedServer): Place | undefined {
    const { ComposeDatabases, JobModifyIndex } = this.owner.allocation.Job;
    // Servers that share a directory differ in their ports. Otherwise a log that no server has opened comes first.
    const same = known.filter((each) => isSamePlace(each, place));
    const old =
      same.find((each) => port !== undefined && each.port === port) ??
      same.find((each) => servers.every((one) => one.log !== each.log)) ??
      same.find((each) => each.log === log) ??
      same[0];
    if (old?.product !== "redis" || !old.user) return undefined;
    const isRelease = old.user.jobIndex !== JobModifyIndex && old.user.startedAt !== run.startedAt;
    return isRelease && this.#isChecked && ComposeDatabases?.MayMove !== true ? old : undefined;
  }

  /** Notes a file that a Redis has certainly skipped. Returns whether one has yet to prove that it has its data. */
  async #checkRedis(run: Run, look: Look): Promise<boolean> {
    const unproven = new Map<Place, string>();
    for (const server of run.skippedFile === undefined ? look.servers : []) {
      const old = this.#inheritedPlace(run, look, server);
      const skipped = old && (await this.#findSkipped(run, look, server, old));
      if (skipped?.isCertain) run.skippedFile = skipped.file;
      // A revert returns to the definition that has written the file.
      else if (old && skipped && old.definition !== run.definition) unproven.set(old, skipped.file);
    }
    if (unproven.size === 0) return false;
    const places = look.known.map((old) => ({ ...old, snapshot: unproven.get(old) ?? old.snapshot }));
    // The record stays in memory if the disk is full, which must not end the wait.
    await this.#record.write(places).catch(() => undefined);
    return true;
  }

  async #findSkipped(run: Run, look: Look, server: LocatedServer, old: Place): Promise<Skipped | undefined> {
    const { context } = this;
    const count = (places: readonly (Place | undefined)[]): number =>
      places.filter((one) => isSamePlace(old, one)).length;
    const servers = Math.max(count(look.known), count(look.servers.map(({ place }) => place)));
    const ask = (): Promise<RedisSettings | undefined> =>
      hasSeveralRedis(look) ? answerOf(run, context, server) : settingsOf(run, context, server);
    const startMs = this.#preparedMs ?? Date.parse(run.startedAt);
    // A server that is busy at this moment has proven nothing.
    if (server.log === undefined) return old.snapshot ? { file: old.snapshot, isCertain: false } : undefined;
    return await findSkipped(server, old, { startMs, servers, context, ask });
  }

  /** Whether a Redis has yet to show which file it loads. One that is busy for long has loaded something. */
  #isLoading(run: Run, look: Look, ageMs: number): boolean {
    if (!look.servers.some((server) => server.log === undefined && this.#inheritedPlace(run, look, server)))
      return false;
    return ageMs - (run.firstSeenMs ??= ageMs) < SERVER_PATIENCE_MS;
  }

  async #report(run: Run, { known, isDedicated, hasOnlyRedis }: Look, verdict: Verdict | undefined): Promise<void> {
    const { task, handle } = run;
    const { ID, Job } = this.owner.allocation;
    const hasUsedPlace = known.some(({ user }) => user?.allocation === ID);
    const fault: DatabaseFault | undefined = verdict && {
      ...verdict,
      Message: verdict.Message.replace(/\p{C}/gu, "?").slice(0, MESSAGE_CHARACTERS_MAX),
      JobVersion: Job.Version,
      MayHaveUsedData: !(isDedicated || hasOnlyRedis) || hasUsedPlace,
    };
    if (!isDeepStrictEqual(fault, task.state.DatabaseFault)) task.setDatabaseFault(fault);
    // At an ordinary stop, Redis would overwrite the snapshot with its empty data.
    if (run.skippedFile !== undefined) await handle.signal("SIGKILL");
    else if (fault?.Outcome === "stopped") task.fail(fault.Message);
  }

  /** Unless the servers' places are accepted, they replace no others, and only the use of known ones is recorded. */
  async #remember(run: Run, look: Look, isAccepted: boolean): Promise<void> {
    const [{ startedAt, definition }, { servers, known }] = [run, look];
    if (servers.length === 0) return;
    const { ID, Job } = this.owner.allocation;
    const user = { allocation: ID, startedAt: isAccepted ? startedAt : "", jobIndex: Job.JobModifyIndex };
    const used = (await placesInUse(run, look, this.context)).filter(
      (place) => isAccepted || known.some((old) => isSamePlace(old, place)),
    );
    const isReplaced = (old: Place): boolean =>
      servers.some(({ product, place }) => (isAccepted ? product === old.product : isSamePlace(old, place)));
    // A server that has exited before another of its product must not count as moved when it starts first.
    const ofRun = known.filter((old) => old.user?.startedAt === startedAt);
    const isSameServer = (old: Place, place: Place): boolean => isSamePlace(old, place) && old.port === place.port;
    const exited = ofRun.filter((old) => isReplaced(old) && !used.some((place) => isSameServer(old, place)));
    await this.#record.write([
      ...(servers.length < ofRun.length ? exited : []),
      ...known.filter((old) => !isReplaced(old)),
      ...used.map((place) => ({
        ...place,
        log: place.log ?? known.find((old) => isSameServer(old, place))?.log,
        user,
        definition,
      })),
    ]);
  }

  #setUndecided(isUndecided: boolean): void {
    if (isUndecided === this.isUndecided) return;
    this.isUndecided = isUndecided;
    this.owner.onHealthChange();
  }
}

/** Whether fewer servers run than in the container before this one. */
function lacksServer({ startedAt, hasInitialized = false }: Run, { servers, known }: Look): boolean {
  const users = known.flatMap(({ user }) => user ?? []);
  if (servers.length === 0) return hasInitialized || users.length > 0;
  const lastIndex = Math.max(...users.map(({ jobIndex }) => jobIndex));
  return servers.length < users.filter((user) => user.jobIndex === lastIndex && user.startedAt !== startedAt).length;
}

async function placesLeft({ pid, servers, volumes, known }: Look, server: LocatedServer): Promise<Facts["left"]> {
  if (known.some((old) => isSamePlace(old, server.place))) return [];
  const all = known.filter(({ product }) => product === server.product);
  const unused = all.filter((old) => !servers.some(({ place }) => isSamePlace(old, place)));
  const own = unused.length === all.length ? all : unused.filter(({ user }) => user);
  const left: Facts["left"][number][] = [];
  for (const place of own) {
    const target = volumes.find(({ source }) => source === place.source)?.target ?? "/";
    if (await hasData(pid, place, target)) left.push({ ...place, directory: path.join(target, place.path) });
  }
  return left;
}

function settingsOf({ redis, handle }: Run, context: TaskContext, { port }: LocatedServer): Promise<RedisSettings> {
  const settings = redis.get(port) ?? askRedis(handle, context, port);
  redis.set(port, settings);
  return settings;
}

/** A server of the container before this one may yet start. */
const hasSeveralRedis = ({ servers, known }: Look): boolean =>
  [servers, known.filter(({ user }) => user)].some(
    (all) => all.filter(({ product }) => product === "redis").length > 1,
  );

/** For one of several servers. The default port and the container's arguments may be those of another. */
async function answerOf(run: Run, context: TaskContext, server: LocatedServer): Promise<RedisSettings | undefined> {
  const settings = server.port === undefined ? undefined : await settingsOf(run, context, server);
  return settings?.snapshotName === undefined ? undefined : settings;
}

async function placesInUse(run: Run, look: Look, context: TaskContext): Promise<Place[]> {
  const places: Place[] = [];
  for (const server of look.servers) {
    if (!server.place) continue;
    const answer = hasSeveralRedis(look) ? await answerOf(run, context, server) : undefined;
    places.push({ ...server.place, ownSnapshot: answer?.savesSnapshots === false ? "" : answer?.snapshotName });
  }
  return places;
}

async function isCache(
  run: Run,
  { pid, isDedicated, isServing }: Look,
  server: LocatedServer,
  context: TaskContext,
): Promise<boolean> {
  if (server.product !== "redis") return false;
  if (!isDedicated || !isServing) return true;
  if (await hasFiles(pid, server)) return false;
  return (await settingsOf(run, context, server)).savesSnapshots !== true;
}
