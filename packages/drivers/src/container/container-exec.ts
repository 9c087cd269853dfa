import { readFile } from "node:fs/promises";
import type { Socket } from "node:net";

import { inBackground, sleep, systemClock } from "@steppe/shared";

import type { ExecProcess, ExecRequest } from "../contract/driver.js";
import type { Engine } from "../engine/engine.js";
import { openStreams } from "./container-streams.js";
import { killExec } from "./exec-kill.js";

interface ExecState {
  readonly Running: boolean;
  readonly ExitCode: number | null;
  readonly Pid: number;
}

type Inspect = () => Promise<ExecState>;

/** A command's PID, or its exit code after its streams have closed, is polled this many times. */
const POLLS = 100;
const POLL_MS = 50;
/** An interrupted command runs on while the engine is asked for its container. */
const CONTAINER_TIMEOUT_MS = 2000;
const UNKNOWN_EXIT = 255;

/** Runs a command in a container through the engine's exec API. @throws the engine client's errors */
export async function startContainerExec(
  engine: Engine,
  containerId: string,
  request: ExecRequest & { readonly user: string },
): Promise<ExecProcess> {
  const { command, tty, user, environment = [] } = request;
  const Env = [...(tty ? ["TERM=xterm-256color"] : []), ...environment];
  const { Id: id } = await engine.json<{ Id: string }>({
    method: "POST",
    path: `/containers/${containerId}/exec`,
    body: {
      AttachStdin: true,
      AttachStdout: true,
      AttachStderr: true,
      Tty: tty,
      Cmd: command,
      ...(user !== "" && { User: user }),
      ...(Env.length > 0 && { Env }),
    },
  });
  const inspect = (timeout?: { timeoutMs: number }) => engine.json<ExecState>({ path: `/exec/${id}/json`, ...timeout });
  const { socket, stdin, stdout, stderr, closed } = await openStreams(
    engine,
    { path: `/exec/${id}/start`, body: { Detach: false, Tty: tty } },
    { tty, isRunning: async (timeoutMs) => (await inspect({ timeoutMs })).Running },
  );
  let killed: Promise<void> | undefined;
  return {
    stdin,
    stdout,
    stderr,
    exited: closed.then(() => exitCode(inspect)).finally(() => socket.destroy()),
    resize: async ({ height, width }) => {
      await engine.json({ method: "POST", path: `/exec/${id}/resize?h=${height}&w=${width}` });
    },
    kill: () => {
      // Two kills at once would continue each other's stopped processes.
      killed ??= findPid(inspect, socket)
        .then((pid) => killCommand(engine, containerId, pid))
        // It fails if the command has exited meanwhile.
        .catch(() => undefined);
      inBackground(killed.then(() => socket.destroy()));
    },
  };
}

async function exitCode(inspect: Inspect): Promise<number> {
  for (let step = 0; step < POLLS; step++) {
    const state = await inspect().catch(() => undefined);
    if (state === undefined) return UNKNOWN_EXIT;
    if (!state.Running) return state.ExitCode ?? UNKNOWN_EXIT;
    await sleep(systemClock, POLL_MS);
  }
  return UNKNOWN_EXIT;
}

/** The engine opens the streams before it starts the command, and one request can fail although the command runs. */
async function findPid(inspect: Inspect, socket: Socket): Promise<number | undefined> {
  for (let step = 0; step < POLLS; step++) {
    const state = await inspect().catch(() => undefined);
    if (state?.Running && state.Pid > 0) return state.Pid;
    if (socket.destroyed || (state?.Running === false && state.ExitCode !== null)) return undefined;
    await sleep(systemClock, POLL_MS);
  }
  return undefined;
}

async function killCommand(engine: Engine, containerId: string, pid: number | undefined): Promise<void> {
  // The PID may be from a remote engine or may have been reused, so check that it is in the container.
  if (pid === undefined || !(await readFile(`/proc/${pid}/cgroup`, "utf8")).includes(containerId)) return;
  const container = await engine
    .json<{ State: { Pid: number } }>({ path: `/containers/${containerId}/json`, timeoutMs: CONTAINER_TIMEOUT_MS })
    .catch(() => undefined);
  await killExec(pid, container?.State.Pid);
}
