// The input and output of a process in a container, over a connection that the engine has upgraded.
import type { Socket } from "node:net";
import { PassThrough, type Writable } from "node:stream";

import { BACKGROUND, inBackground, pause, systemClock } from "@steppe/shared";

import type { ExecProcess } from "../contract/driver.js";
import type { Engine } from "../engine/engine.js";
import { type OutputFrame, outputFrames } from "../engine/frames.js";

const CTRL_D = "\x04";
const CTRL_D_INTERVAL_MS = 1000;
/** While the reader is behind, the engine is asked this often whether the process runs. It is also the timeout. */
const EXIT_POLL_MS = 250;
/** Several times what Docker's buffers and the pipes hold when a process exits. */
const READ_AHEAD_BYTES_MAX = 8 * 1024 * 1024;

export interface ContainerStreams extends Pick<ExecProcess, "stdin" | "stdout" | "stderr"> {
  readonly socket: Socket;
  readonly closed: Promise<void>;
}

interface ContainerProcess {
  readonly tty: boolean;
  /** Rejects if the engine does not respond in time. */
  readonly isRunning: (timeoutMs: number) => Promise<boolean>;
}

/** Sends a request whose connection then carries the input and output of a process. */
export async function openStreams(
  engine: Pick<Engine, "hijack">,
  request: { path: string; body?: object },
  { tty, isRunning }: ContainerProcess,
): Promise<ContainerStreams> {
  const { socket, head } = await engine.hijack({ method: "POST", ...request });
  // Bytes that were read together with the response headers belong to the output.
  if (head.length > 0) socket.unshift(head);
  // A broken connection is treated as the command's exit, and its exit code is then requested.
  socket.on("error", () => undefined);
  const disconnected = new AbortController();
  const closed = new Promise<void>((resolve) => {
    for (const event of ["end", "close"]) socket.once(event, resolve);
  }).then(() => disconnected.abort());
  const newOutput = (): Output => new Output(isRunning, disconnected.signal);
  const [stdout, stderr] = [newOutput(), tty ? undefined : newOutput()];
  inBackground(copyOutput(tty ? terminalFrames(socket) : outputFrames(socket), stdout, stderr ?? stdout));
  const stdin = tty ? terminalInput(socket, closed) : socket;
  return { socket, stdin, stdout: stdout.stream, stderr: stderr?.stream, closed };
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
    const typeEnd = (): void => {
      if (socket.writable && !socket.writableNeedDrain) socket.write(CTRL_D);
    };
    typeEnd();
    const timer = systemClock.every(CTRL_D_INTERVAL_MS, typeEnd, BACKGROUND);
    inBackground(closed.then(() => timer.clear()));
  });
  return input;
}

async function* terminalFrames(source: AsyncIterable<Buffer>): AsyncGenerator<OutputFrame[]> {
  for await (const payload of source) yield [{ stream: "stdout", payload }];
}

async function copyOutput(source: AsyncIterable<OutputFrame[]>, stdout: Output, stderr: Output): Promise<void> {
  try {
    for await (const frames of source)
      for (const { stream, payload } of frames) await (stream === "stdout" ? stdout : stderr).write(payload);
  } catch {
    // The connection broke or the command was killed, so there is no more output.
  } finally {
    stdout.stream.end();
    stderr.stream.end();
  }
}

/**
 * One output of the process. A slow reader slows the process, but only until that exits: two seconds later Docker drops
 * what it could not send, and still reports the exit code. A dump over a slow link would silently lose its end.
 */
class Output {
  readonly stream = new PassThrough();
  #mayHaveExited = false;
  #drained = Promise.withResolvers<void>();

  constructor(
    private readonly isRunning: ContainerProcess["isRunning"],
    private readonly disconnected: AbortSignal,
  ) {
    this.stream.on("drain", () => {
      this.#mayHaveExited = false;
      this.#drained.resolve();
      this.#drained = Promise.withResolvers();
    });
  }

  async write(payload: Buffer): Promise<void> {
    this.stream.write(payload);
    while (this.#mustWait()) {
      await pause(systemClock, EXIT_POLL_MS, this.disconnected, this.#drained.promise);
      // Newer versions of Docker respond only after those two seconds.
      if (this.#mustWait()) this.#mayHaveExited = !(await this.isRunning(EXIT_POLL_MS).catch(() => false));
    }
  }

  #mustWait(): boolean {
    if (this.disconnected.aborted || !this.stream.writableNeedDrain) return false;
    return !this.#mayHaveExited || this.stream.writableLength > READ_AHEAD_BYTES_MAX;
  }
}
