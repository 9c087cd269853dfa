// Tasks with `await_attach` start only when a client is connected to them. So the client gets all of the output, and
// neither a reboot nor a replacement runs the command a second time.
import { mkdir } from "node:fs/promises";
import { dirname } from "node:path";
import { PassThrough, Readable } from "node:stream";

import { type Clock, inBackground, pause } from "@steppe/shared";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";
import { AWAITING_ATTACH, FAILED_ATTACHED_START } from "@steppe/structs";

import { type ContainerStreams, openStreams } from "../container/container-streams.js";
import type { Attach, ExecProcess, TaskConfig, TaskHandle } from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import { type Engine, engineStatus, isPodman } from "../engine/engine.js";

const PATIENCE_MS = 60_000;

interface Client {
  readonly detaches: boolean;
  readonly resolve: (process: ExecProcess) => void;
  readonly reject: (error: unknown) => void;
}

interface AttachedStreams extends ContainerStreams {
  /** Resolves if the engine exits. */
  readonly engineLost: Promise<void>;
  readonly close: () => void;
}

/** Creates the container, calls `beforeStart` with its ID, and starts it. */
type Run = (beforeStart: (id: string) => Promise<void>) => Promise<TaskHandle>;

export class Attachments {
  readonly #waiting = new Map<string, (client: Client) => void>();

  constructor(private readonly clock: Clock) {}

  find(allocationId: string, taskName: string): Attach | undefined {
    const key = `${allocationId}/${taskName}`;
    const admit = this.#waiting.get(key);
    if (admit === undefined) return undefined;
    return ({ detaches }) =>
      new Promise((resolve, reject) =>
        this.#waiting.delete(key) ? admit({ detaches, resolve, reject }) : reject(errors.taskNotRunning()),
      );
  }

  /** @throws `notAttached`, `attachedBefore`, or what `run` throws */
  async start(engine: Engine, task: TaskConfig, tty: boolean, run: Run): Promise<TaskHandle> {
    const marker = `${task.stateDirectory}.attached`;
    if ((await readIfExists(marker)) !== undefined) throw errors.attachedBefore();
    const client = await this.#awaitClient(task);
    let streams: AttachedStreams | undefined;
    try {
      const handle = await run(async (id) => {
        await mkdir(dirname(marker), { recursive: true, mode: 0o711 });
        await writeDurably(marker, id);
        if (!client.detaches) streams = await attach(engine, id, tty);
      });
      client.resolve(streams ? attachedProcess(engine, task, handle, streams) : detachedProcess());
      return handle;
    } catch (error) {
      streams?.close();
      // The task's event has the reason, without the values of its secrets.
      client.reject(new Error(FAILED_ATTACHED_START));
      throw error;
    }
  }

  async #awaitClient({ allocationId, taskName, notify, abort }: TaskConfig): Promise<Client> {
    const key = `${allocationId}/${taskName}`;
    const client = new Promise<Client>((resolve) => this.#waiting.set(key, resolve));
    notify(AWAITING_ATTACH);
    await pause(
      this.clock,
      PATIENCE_MS,
      abort,
      client.then(() => undefined),
    );
    if (this.#waiting.delete(key)) throw errors.notAttached();
    return await client;
  }
}

/**
 * An engine that exits ends the streams as the container's exit does, and with `live-restore` the container runs on.
 * A second request tells the two apart: it waits for an event that never comes, so it ends only with the engine.
 */
async function attach(engine: Engine, id: string, tty: boolean): Promise<AttachedStreams> {
  // Podman ends that request at once if it logs no events.
  const mayEndEarly = isPodman(await engine.version());
  const path = `/containers/${id}/attach?stream=1&stdin=1&stdout=1&stderr=1`;
  const isRunning = async (timeoutMs: number): Promise<boolean> =>
    (await engine.json<{ State: { Running: boolean } }>({ path: `/containers/${id}/json`, timeoutMs })).State.Running;
  const streams = await openStreams(engine, { path }, { tty, isRunning });
  const stop = new AbortController();
  const filters = encodeURIComponent(JSON.stringify({ container: [id], event: ["import"] }));
  const engineLost = new Promise<void>((resolve) => {
    engine.json({ path: `/events?filters=${filters}`, endless: true, signal: stop.signal }).then(
      () => mayEndEarly || resolve(),
      (error: unknown) => engineStatus(error) !== undefined || resolve(),
    );
  });
  const close = (): void => {
    stop.abort();
    streams.socket.destroy();
  };
  return { ...streams, engineLost, close };
}

function attachedProcess(engine: Engine, task: TaskConfig, handle: TaskHandle, streams: AttachedStreams): ExecProcess {
  const { socket, stdin, stdout, stderr, closed, engineLost, close } = streams;
  let hasExited = false;
  const exited = handle.wait().finally(() => (hasExited = true));
  const exitCode = closed.then(() => exitCodeOf(engine, handle, engineLost)).finally(close);
  // The caller awaits it only after the output, and not at all if the client has left.
  exitCode.catch(() => undefined);
  return {
    stdin,
    stdout,
    stderr,
    exited: exitCode,
    resize: async ({ height, width }) => {
      const path = `/containers/${String(handle.state["containerId"])}/resize?h=${height}&w=${width}`;
      await engine.json({ method: "POST", path });
    },
    kill: () => {
      // The input stays open until the exit, so that the command does not take a part of it for the whole.
      const killed = hasExited ? exited : handle.kill(task.killSignal || "SIGTERM", task.killTimeoutMs ?? 0);
      inBackground(killed.finally(() => socket.destroy()));
    },
  };
}

/** Many programs exit with 0 when they are told to stop. @throws `attachedInterrupted` */
async function exitCodeOf(engine: Engine, handle: TaskHandle, engineLost: Promise<void>): Promise<number> {
  // A slow client reads the end of the output after the exit, so the engine must still respond now.
  const confirmed = engine.version().then(
    () => handle.wait(),
    () => undefined,
  );
  const exit = await Promise.race([engineLost, confirmed, handle.endedWithoutEngine ?? confirmed]);
  if (!exit || exit.isInterrupted) throw errors.attachedInterrupted();
  return exit.exitCode || (handle.wasKilled ? 1 : 0);
}

/** Its exit tells the client that the task has started. */
const detachedProcess = (): ExecProcess => ({
  stdin: new PassThrough().resume(),
  stdout: Readable.from([]),
  stderr: undefined,
  exited: Promise.resolve(0),
  resize: () => Promise.resolve(),
  kill: () => undefined,
});
