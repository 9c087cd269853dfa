import { PassThrough } from "node:stream";

import { sleep, systemClock } from "@steppe/shared";

import type { ExecProcess, ExecRequest } from "../contract/driver.js";
import type { Engine } from "../engine/engine.js";
import { outputFrames } from "../engine/frames.js";

interface ExecState {
  readonly Running: boolean;
  readonly ExitCode: number | null;
  readonly Pid: number;
}

/** How long the Engine may take to say how a command ended whose streams have closed. */
const EXIT_STEPS = 100;
const EXIT_STEP_MS = 50;
const UNKNOWN_EXIT = 255;

/** Runs a command in a container, by the Engine's exec. @throws what the Engine says */
export async function startContainerExec(
  engine: Engine,
  containerId: string,
  request: ExecRequest & { readonly user: string },
): Promise<ExecProcess> {
  const { command, tty, user } = request;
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
      ...(tty && { Env: ["TERM=xterm-256color"] }),
    },
  });
  const path = `/exec/${id}/start`;
  const { socket, head } = await engine.hijack({ method: "POST", path, body: { Detach: false, Tty: tty } });
  // What has been read with the answer's head belongs to the output.
  if (head.length > 0) socket.unshift(head);
  // A connection that breaks is the command's end as far as anybody can tell; its code is asked for.
  socket.on("error", () => undefined);
  const stdout = new PassThrough();
  const stderr = tty ? undefined : new PassThrough();
  if (stderr === undefined) socket.pipe(stdout);
  else void distribute(socket, stdout, stderr);
  const closed = new Promise<void>((resolve) => {
    socket.once("end", resolve);
    socket.once("close", resolve);
  });
  const look = () => engine.json<ExecState>({ path: `/exec/${id}/json` });
  return {
    stdin: socket,
    stdout,
    stderr,
    exited: closed.then(() => exitCode(look)).finally(() => socket.destroy()),
    resize: async ({ height, width }) => {
      await engine.json({ method: "POST", path: `/exec/${id}/resize?h=${height}&w=${width}` });
    },
    kill: () => void endCommand(look, containerId).finally(() => socket.destroy()),
  };
}

async function distribute(source: AsyncIterable<Buffer>, stdout: PassThrough, stderr: PassThrough): Promise<void> {
  try {
    for await (const frames of outputFrames(source)) {
      for (const { stream, payload } of frames) {
        const target = stream === "stdout" ? stdout : stderr;
        if (!target.write(payload)) await new Promise((resolve) => target.once("drain", resolve));
      }
    }
  } catch {
    // The connection broke, or somebody ended the command: there is no more output.
  } finally {
    stdout.end();
    stderr.end();
  }
}

async function exitCode(look: () => Promise<ExecState>): Promise<number> {
  for (let step = 0; step < EXIT_STEPS; step++) {
    const state = await look().catch(() => undefined);
    if (state === undefined) return UNKNOWN_EXIT;
    if (!state.Running) return state.ExitCode ?? UNKNOWN_EXIT;
    await sleep(systemClock, EXIT_STEP_MS);
  }
  return UNKNOWN_EXIT;
}

/** The Engine cannot end what it has started so; the kernel can, where both are on this machine. */
async function endCommand(look: () => Promise<ExecState>, containerId: string): Promise<void> {
  const { readFile } = await import("node:fs/promises");
  const state = await look().catch(() => undefined);
  if (state === undefined || !state.Running || state.Pid <= 0) return;
  const groups = await readFile(`/proc/${state.Pid}/cgroup`, "utf8").catch(() => "");
  // A number from another machine, or used again, belongs to something else.
  if (!groups.includes(containerId)) return;
  try {
    process.kill(state.Pid, "SIGKILL");
  } catch {
    // It has ended by itself.
  }
}
