import { readFile } from "node:fs/promises";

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

/** After a command's streams have closed, its exit code is polled this many times. */
const EXIT_POLLS = 100;
const EXIT_POLL_MS = 50;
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
  return {
    stdin,
    stdout,
    stderr,
    exited: closed.then(() => exitCode(inspect)).finally(() => socket.destroy()),
    resize: async ({ height, width }) => {
      await engine.json({ method: "POST", path: `/exec/${id}/resize?h=${height}&w=${width}` });
    },
    kill: () => {
      // It fails if the command, its container or the engine has exited meanwhile.
      const killed = killCommand(engine, containerId, inspect).catch(() => undefined);
      inBackground(killed.then(() => socket.destroy()));
    },
  };
}

async function exitCode(inspect: () => Promise<ExecState>): Promise<number> {
  for (let step = 0; step < EXIT_POLLS; step++) {
    const state = await inspect().catch(() => undefined);
    if (state === undefined) return UNKNOWN_EXIT;
    if (!state.Running) return state.ExitCode ?? UNKNOWN_EXIT;
    await sleep(systemClock, EXIT_POLL_MS);
  }
  return UNKNOWN_EXIT;
}

async function killCommand(engine: Engine, containerId: string, inspect: () => Promise<ExecState>): Promise<void> {
  const state = await inspect();
  if (!state.Running || state.Pid <= 0) return;
  // The PID may be from a remote engine or may have been reused, so check that it is in the container.
  if (!(await readFile(`/proc/${state.Pid}/cgroup`, "utf8")).includes(containerId)) return;
  const container = await engine.json<{ State: { Pid: number } }>({ path: `/containers/${containerId}/json` });
  await killExec(state.Pid, container.State.Pid);
}
