import type { HostActionLaunch } from "../schemas/hosts.js";
import { ContainerEngine, PULL_TIMEOUT_MS, reasonOf } from "./container-engine.js";
import { errors } from "./errors.js";
import { type End, LOG_TAIL_CHARS, type Runner, type Running, STOP_TIMEOUT_MS } from "./runner.js";

const LAUNCH_LABEL = "steppe.launch";
const ENGINE_LABEL = "steppe.engine";
const VCPU_UNITS = 1024;
const LOG_TAIL_LINES = 20;
/** Codes of the engine's API. */
const [NOT_FOUND, NOT_MODIFIED, CONFLICT] = [404, 304, 409];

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

/** States of containers, in Docker's words and in Podman's. */
const NEVER_STARTED: readonly string[] = ["created", "configured", "initialized"];
const RUNNING: readonly string[] = ["running", "restarting", "paused"];
const ENDED: readonly string[] = ["exited", "stopped", "dead"];

/**
 * Runs launches as containers of Docker or Podman. What runs is what the engine says, by its labels: it lives on while the agent is
 * restarted. A container's name is its launch's, so that the engine itself refuses a second one.
 */
export class ContainerRunner implements Runner {
  readonly #engine: ContainerEngine;

  /** `socket`: the path of the engine's socket. */
  constructor(socket: string) {
    this.#engine = new ContainerEngine(socket);
  }

  async check(): Promise<void> {
    await this.#engine.demand("a sign of life", "GET", "/_ping");
  }

  async launch(launch: HostActionLaunch, environment: Readonly<Record<string, string>>): Promise<void> {
    const name = `steppe-${launch.launchId}`;
    const wanted = containerOf(launch, environment);
    const path = `/containers/create?name=${name}`;
    let answer = await this.#engine.send("POST", path, wanted);
    if (answer.status === NOT_FOUND) {
      await this.#pull(launch.dockerImage);
      answer = await this.#engine.send("POST", path, wanted);
    }
    if (answer.status >= 300) {
      // It was made before. Podman says that with a 500.
      const state = await this.#stateOf(name);
      if (state === undefined)
        throw errors.engineRefused({ what: `a container of ${launch.dockerImage}`, reason: reasonOf(answer) });
      // One launch runs once: only where the agent went before it was started, that is still to be done.
      if (!NEVER_STARTED.includes(state.Status)) return;
    }
    try {
      await this.#engine.demand("to start", "POST", `/containers/${name}/start`, undefined, [NOT_MODIFIED]);
    } catch (error) {
      // It would stay for ever: what never ran never ends either.
      await this.#remove(name);
      throw error;
    }
  }

  async list(): Promise<readonly Running[]> {
    const filters = encodeURIComponent(JSON.stringify({ label: [LAUNCH_LABEL] }));
    const { body } = await this.#engine.demand("a list", "GET", `/containers/json?all=true&filters=${filters}`);
    const containers = JSON.parse(body.toString()) as ListedContainer[];
    const started = containers.filter(({ State }) => RUNNING.includes(State) || ENDED.includes(State));
    return Promise.all(
      started.map(async ({ Id, Labels, State }) => ({
        id: Id,
        launchID: Labels[LAUNCH_LABEL] ?? "",
        engineID: Labels[ENGINE_LABEL] ?? "",
        memoryUsed: 0,
        logTail: await this.#logTail(Id),
        ...(ENDED.includes(State) ? { end: endOf(await this.#stateOf(Id)) } : {}),
      })),
    );
  }

  async terminate(id: string): Promise<void> {
    const path = `/containers/${encodeURIComponent(id)}/stop?t=${STOP_TIMEOUT_MS / 1000}`;
    await this.#engine.demand("to stop", "POST", path, undefined, [NOT_MODIFIED, NOT_FOUND]);
    await this.#remove(id);
  }

  /** Containers live on: another agent, or this one later, finds them by their labels. */
  close(): Promise<void> {
    return Promise.resolve();
  }

  /** By name or ID; undefined where there is none. */
  async #stateOf(container: string): Promise<ContainerState | undefined> {
    const { status, body } = await this.#engine.send("GET", `/containers/${container}/json`);
    return status === 200 ? (JSON.parse(body.toString()) as { State: ContainerState }).State : undefined;
  }

  async #remove(id: string): Promise<void> {
    const path = `/containers/${encodeURIComponent(id)}?force=true&v=true`;
    await this.#engine.demand("to remove", "DELETE", path, undefined, [NOT_FOUND, CONFLICT]);
  }

  async #pull(image: string): Promise<void> {
    const path = `/images/create?fromImage=${encodeURIComponent(withTag(image))}`;
    const answer = await this.#engine.send("POST", path, undefined, PULL_TIMEOUT_MS);
    if (answer.status >= 300) throw errors.engineRefused({ what: `image ${image}`, reason: reasonOf(answer) });
    // The status comes before the pull has failed: a line of the report says so.
    const failed = answer.body.toString().split("\n").map(pullFailure).find(Boolean);
    if (failed !== undefined) throw errors.engineRefused({ what: `image ${image}`, reason: failed });
  }

  async #logTail(id: string): Promise<string> {
    const path = `/containers/${id}/logs?stdout=true&stderr=true&tail=${LOG_TAIL_LINES}`;
    const { status, body } = await this.#engine.send("GET", path);
    return status === 200 ? plainLog(body).slice(-LOG_TAIL_CHARS) : "";
  }
}

/** Newer engines fill in the detail only. */
function pullFailure(line: string): string | undefined {
  try {
    const { error, errorDetail } = JSON.parse(line) as { error?: string; errorDetail?: { message?: string } };
    return errorDetail?.message ?? error;
  } catch {
    return undefined;
  }
}

function endOf(state: ContainerState | undefined): End {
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
      // The agent would not know: whether it is started again is the controller's to say.
      RestartPolicy: { Name: "no" },
      ...(typeof network === "string" ? { NetworkMode: network } : {}),
    },
  };
}

/** An image without a tag is `latest`: without one, all tags would be pulled. */
const withTag = (image: string): string => (/(@|:[^/]+$)/.test(image) ? image : `${image}:latest`);

/** A log of a container without a terminal comes in frames: a stream's number, three zeros, and the length in four bytes. */
function plainLog(bytes: Buffer): string {
  const pieces: Buffer[] = [];
  for (let at = 0; at + 8 <= bytes.length;) {
    const framed = (bytes[at] ?? 9) <= 2 && bytes[at + 1] === 0 && bytes[at + 2] === 0 && bytes[at + 3] === 0;
    if (!framed) return bytes.toString();
    const length = bytes.readUInt32BE(at + 4);
    pieces.push(bytes.subarray(at + 8, at + 8 + length));
    at += 8 + length;
  }
  return Buffer.concat(pieces).toString();
}
