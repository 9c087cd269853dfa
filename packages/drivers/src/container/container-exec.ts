import type { Socket } from "node:net";
import { PassThrough, type Writable } from "node:stream";

import { BACKGROUND, inBackground, sleep, systemClock } from "@steppe/shared";

import type { ExecProcess, ExecRequest } from "../contract/driver.js";
import type { Engine } from "../engine/engine.js";
import { outputFrames } from "../engine/frames.js";

interface ExecState {
  readonly Running: boolean;
  readonly ExitCode: number | null;
  readonly Pid: number;
}

/** After a command's streams have closed, its exit code is polled this many times. */
const EXIT_POLLS = 100;
const EXIT_POLL_MS = 50;
const UNKNOWN_EXIT = 255;
const CTRL_D = "\x04";
const CTRL_D_INTERVAL_MS = 1000;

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
  const path = `/exec/${id}/start`;
  const { socket, stdin, stdout, stderr, closed } = await openStreams(
    engine,
    { path, body: { Detach: false, Tty: tty } },
    tty,
  );
  const inspect = () => engine.json<ExecState>({ path: `/exec/${id}/json` });
  return {
    stdin,
    stdout,
    stderr,
    exited: closed.then(() => exitCode(inspect)).finally(() => socket.destroy()),
    resize: async ({ height, width }) => {
      await engine.json({ method: "POST", path: `/exec/${id}/resize?h=${height}&w=${width}` });
    },
    kill: () => inBackground(killCommand(inspect, containerId).finally(() => socket.destroy())),
  };
}

export interface ContainerStreams extends Pick<ExecProcess, "stdin" | "stdout" | "stderr"> {
  readonly socket: Socket;
  readonly closed: Promise<void>;
}

/** Sends a request whose connection then carries the input and output of a process. */
export async function openStreams(
  engine: Engine,
  request: { path: string; body?: object },
  tty: boolean,
): Promise<ContainerStreams> {
  const { socket, head } = await engine.hijack({ method: "POST", ...request });
  // Bytes that were read together with the response headers belong to the output.
  if (head.length > 0) socket.unshift(head);
  // A broken connection is treated as the command's exit, and its exit code is then requested.
  socket.on("error", () => undefined);
  const stdout = new PassThrough();
  const stderr = tty ? undefined : new PassThrough();
  if (stderr === undefined) socket.pipe(stdout);
  else inBackground(demultiplex(socket, stdout, stderr));
  const closed = new Promise<void>((resolve) => {
    socket.once("end", resolve);
    socket.once("close", resolve);
  });
  return { socket, stdin: tty ? terminalInput(socket, closed) : socket, stdout, stderr, closed };
}

/**
 * With a terminal, the engine takes the end of the input for a client that has left, and drops the rest of the output.
 * So the connection stays open, and the end is typed as Ctrl-D. That is repeated, because each ends only one read, and
 * a program that changes the terminal's mode discards an earlier one.
 */
function terminalInput(socket: Socket, closed: Promise<void>): Writable {
  const input = new PassThrough();
  input.pipe(socket, { end: false });
  input.once("end", () => {
    const typeEnd = (): void => void (socket.writable && !socket.writableNeedDrain && socket.write(CTRL_D));
    typeEnd();
    const timer = systemClock.every(CTRL_D_INTERVAL_MS, typeEnd, BACKGROUND);
    inBackground(closed.then(() => timer.clear()));
  });
  return input;
}

async function demultiplex(source: AsyncIterable<Buffer>, stdout: PassThrough, stderr: PassThrough): Promise<void> {
  try {
    for await (const frames of outputFrames(source)) {
      for (const { stream, payload } of frames) {
        const target = stream === "stdout" ? stdout : stderr;
        if (!target.write(payload)) await new Promise((resolve) => target.once("drain", resolve));
      }
    }
  } catch {
    // The connection broke or the command was killed, so there is no more output.
  } finally {
    stdout.end();
    stderr.end();
  }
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

/** The engine's API cannot kill an exec process, so this signals it directly. That works only with a local engine. */
async function killCommand(inspect: () => Promise<ExecState>, containerId: string): Promise<void> {
  const { readFile } = await import("node:fs/promises");
  const state = await inspect().catch(() => undefined);
  if (state === undefined || !state.Running || state.Pid <= 0) return;
  const groups = await readFile(`/proc/${state.Pid}/cgroup`, "utf8").catch(() => "");
  // The PID may be from a remote engine or may have been reused, so check that it is in the container.
  if (!groups.includes(containerId)) return;
  try {
    process.kill(state.Pid, "SIGKILL");
  } catch {
    // The process has already exited.
  }
}
