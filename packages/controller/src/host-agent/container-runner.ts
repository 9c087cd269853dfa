import {
  Engine,
  type EngineRequest,
  engineStatus,
  outputFrames,
  progressFailure,
  progressLines,
} from "@steppe/drivers/engine";
import { errorMessage, sleep, SteppeError, systemClock } from "@steppe/shared";

import type { HostActionLaunch } from "../schemas/hosts.js";
import { errors } from "./errors.js";
import { type Exit, LOG_TAIL_CHARS, type Runner, type RunningLaunch, STOP_TIMEOUT_MS } from "./runner.js";

const LAUNCH_LABEL = "steppe.launch";
const ENGINE_LABEL = "steppe.engine";
const VCPU_UNITS = 1024;
const LOG_TAIL_LINES = 20;
const REQUEST_TIMEOUT_MS = 30_000;
const PULL_TIMEOUT_MS = 30 * 60_000;
const CREATION_POLLS = 50;
const CREATION_POLL_MS = 200;
const [NOT_FOUND, CONFLICT] = [404, 409];

interface ListedContainer {
  readonly Id: string;
  readonly Labels: Readonly<Record<string, string>>;
  readonly State: string;
}

interface ContainerState {
  readonly Status: string;
  readonly ExitCode: number;
  readonly OOMKilled: boolean;
}

/** Container states, under Docker's and Podman's names. */
const NEVER_STARTED: readonly string[] = ["created", "configured", "initialized"];
const RUNNING: readonly string[] = ["running", "restarting", "paused"];
const EXITED: readonly string[] = ["exited", "stopped", "dead"];

/**
 * Runs launches as Docker or Podman containers. The runner keeps no state: it finds its containers by their labels, so
 * they survive a restart of the agent. A container is named after its launch, so the engine rejects a duplicate.
 */
export class ContainerRunner implements Runner {
  readonly #socket: string;
  readonly #engine: Engine;

  /** `socket`: the path of the engine's socket. */
  constructor(socket: string) {
    this.#socket = socket;
    this.#engine = new Engine(`unix://${socket}`);
  }

  async check(): Promise<void> {
    await this.#engine.version(REQUEST_TIMEOUT_MS).catch(this.#rethrow("a sign of life"));
  }

  async launch(launch: HostActionLaunch, environment: Readonly<Record<string, string>>): Promise<void> {
    const name = `steppe-${launch.launchId}`;
    const body = containerOf(launch, environment);
    const create = async (): Promise<unknown> => {
      const created = this.#request({ method: "POST", path: `/containers/create?name=${name}`, body });
      return await created.then(
        () => undefined,
        (error: unknown) => error,
      );
    };
    let failure = await create();
    if (failure && engineStatus(failure) === NOT_FOUND) {
      await this.#pull(launch.dockerImage);
      failure = await create();
    }
    if (failure) {
      const state = await this.#existingState(name, failure);
      if (state === undefined) return this.#rethrow(`a container of ${launch.dockerImage}`)(failure);
      // A launch runs once. It is started here only if an earlier agent exited between creating and starting it.
      if (!NEVER_STARTED.includes(state.Status)) return;
    }
    try {
      await this.#request({ method: "POST", path: `/containers/${name}/start` }).catch(this.#rethrow("to start"));
    } catch (error) {
      // A container that never ran never exits, so nothing else would remove it.
      await this.#remove(name);
      throw error;
    }
  }

  async list(): Promise<readonly RunningLaunch[]> {
    const filters = encodeURIComponent(JSON.stringify({ label: [LAUNCH_LABEL] }));
    const path = `/containers/json?all=true&filters=${filters}`;
    const containers = await this.#request<ListedContainer[]>({ path }).catch(this.#rethrow("a list"));
    const started = containers.filter(({ State }) => RUNNING.includes(State) || EXITED.includes(State));
    return Promise.all(
      started.map(async ({ Id, Labels, State }) => ({
        id: Id,
        launchID: Labels[LAUNCH_LABEL] ?? "",
        engineID: Labels[ENGINE_LABEL] ?? "",
        memoryUsed: 0,
        logTail: await this.#logTail(Id),
        ...(EXITED.includes(State) ? { end: exitOf(await this.#stateOf(Id)) } : {}),
      })),
    );
  }

  async terminate(id: string): Promise<void> {
    const path = `/containers/${encodeURIComponent(id)}/stop?t=${STOP_TIMEOUT_MS / 1000}`;
    await this.#request({ method: "POST", path }).catch(ignore(NOT_FOUND)).catch(this.#rethrow("to stop"));
    await this.#remove(id);
  }

  /** Leaves the containers running: the next agent finds them by their labels. */
  close(): Promise<void> {
    return Promise.resolve();
  }

  /**
   * After a failed creation: the state of the container with this name, if there is one. Docker reports a name in use
   * with status 409, Podman with 500. Both reserve the name before the container can be inspected, so this polls.
   */
  async #existingState(name: string, failure: unknown): Promise<ContainerState | undefined> {
    if (engineStatus(failure) === undefined) return undefined;
    const isNameInUse = engineStatus(failure) === CONFLICT || errorMessage(failure).includes("already in use");
    for (let polls = isNameInUse ? CREATION_POLLS : 0; ; polls--) {
      const state = await this.#stateOf(name);
      if (state !== undefined || polls === 0) return state;
      await sleep(systemClock, CREATION_POLL_MS);
    }
  }

  /** Looks a container up by name or ID. Undefined if the engine does not know it. */
  async #stateOf(container: string): Promise<ContainerState | undefined> {
    try {
      return (await this.#request<{ State: ContainerState }>({ path: `/containers/${container}/json` })).State;
    } catch (error) {
      return engineStatus(error) === undefined ? this.#rethrow("a container's state")(error) : undefined;
    }
  }

  async #remove(id: string): Promise<void> {
    const path = `/containers/${encodeURIComponent(id)}?force=true&v=true`;
    await this.#request({ method: "DELETE", path })
      .catch(ignore(NOT_FOUND, CONFLICT))
      .catch(this.#rethrow("to remove"));
  }

  async #pull(image: string): Promise<void> {
    const path = `/images/create?fromImage=${encodeURIComponent(withTag(image))}`;
    const signal = AbortSignal.timeout(PULL_TIMEOUT_MS);
    let reason: string | undefined;
    try {
      const report = await this.#engine.stream({ method: "POST", path, endless: true, signal });
      for await (const line of progressLines(report)) reason ??= progressFailure(line);
    } catch (error) {
      this.#rethrow(`image ${image}`)(error);
    }
    if (reason !== undefined) throw errors.engineRefused({ what: `image ${image}`, reason });
  }

  /** Best effort: a log that cannot be read must not keep the agent from reporting its containers. */
  async #logTail(id: string): Promise<string> {
    const path = `/containers/${id}/logs?stdout=true&stderr=true&tail=${LOG_TAIL_LINES}`;
    let tail = Buffer.alloc(0);
    try {
      for await (const frames of outputFrames(await this.#engine.stream({ path, timeoutMs: REQUEST_TIMEOUT_MS })))
        // A character has at most four bytes.
        tail = Buffer.concat([tail, ...frames.map(({ payload }) => payload)]).subarray(-4 * LOG_TAIL_CHARS);
    } catch {
      // The part that has arrived is reported.
    }
    return tail.toString().slice(-LOG_TAIL_CHARS);
  }

  #request<T>(request: EngineRequest): Promise<T> {
    return this.#engine.json<T>({ ...request, timeoutMs: REQUEST_TIMEOUT_MS });
  }

  /** Converts an error of the engine client into `engineRefused` or `noSocket`, which tell the operator what to do. */
  #rethrow(what: string): (error: unknown) => never {
    return (error) => {
      const reason = String((error instanceof SteppeError && error.values["reason"]) || errorMessage(error));
      if (engineStatus(error) !== undefined) throw errors.engineRefused({ what, reason }, error);
      throw errors.noSocket({ socket: this.#socket, reason }, error);
    };
  }
}

/** A rejection handler that treats these HTTP statuses of the engine as success. */
function ignore(...statuses: number[]): (error: unknown) => void {
  return (error) => {
    if (!statuses.includes(engineStatus(error) ?? 0)) throw error;
  };
}

function exitOf(state: ContainerState | undefined): Exit {
  if (state === undefined) return { succeeded: false, how: "its container was removed" };
  const { ExitCode: code, OOMKilled: outOfMemory } = state;
  return { succeeded: code === 0, how: `exit code ${code}${outOfMemory ? ", out of memory" : ""}` };
}

function containerOf(launch: HostActionLaunch, environment: Readonly<Record<string, string>>): object {
  const { command, args, ...rest } = launch.containerConfig ?? {};
  const words = (value: unknown): string[] | undefined =>
    typeof value === "string" ? [value] : Array.isArray(value) ? value.map(String) : undefined;
  const cmd = [...(words(command) ?? []), ...(words(args) ?? [])];
  const network = rest["network_mode"];
  if (typeof network === "string" && /^(container|ns):/.test(network)) throw errors.sharedNetwork({ mode: network });
  const entrypoint = words(rest["entrypoint"]);
  return {
    Image: launch.dockerImage,
    Env: Object.entries(environment).map(([key, value]) => `${key}=${value}`),
    Labels: { [LAUNCH_LABEL]: launch.launchId, [ENGINE_LABEL]: launch.engineId },
    ...(cmd.length === 0 ? {} : { Cmd: cmd }),
    ...(entrypoint === undefined ? {} : { Entrypoint: entrypoint }),
    HostConfig: {
      CpuShares: Math.max(2, Math.round((launch.softMinvCPU * 1024) / VCPU_UNITS)),
      MemoryReservation: launch.softMinMemory,
      // Only the controller decides on restarts. The agent would not notice a restart by the engine.
      RestartPolicy: { Name: "no" },
      ...(typeof network === "string" ? { NetworkMode: network } : {}),
    },
  };
}

/** Adds `:latest` to an image without a tag, because the engine would otherwise pull all tags. */
const withTag = (image: string): string => (/(@|:[^/]+$)/.test(image) ? image : `${image}:latest`);
