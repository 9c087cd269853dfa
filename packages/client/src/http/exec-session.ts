import type { Readable } from "node:stream";

import type { ExecProcess } from "@steppe/drivers";
import { errorMessage, type Logger, systemClock } from "@steppe/shared";
import type { WebSocket } from "ws";

import type { NodeRequest } from "./message.js";

/** A message from the client: input in base64, the end of input, or its terminal's size. */
interface InputFrame {
  stdin?: { data?: string; close?: boolean } | null;
  tty_size?: { height?: number; width?: number } | null;
}

const MESSAGE_BYTES_MAX = 4 * 1024 * 1024;
/** A client that has disappeared without closing the connection is detected after two intervals. */
const PING_INTERVAL_MS = 15_000;
const NORMAL_CLOSURE = 1000;
const INTERNAL_ERROR = 1011;

/**
 * Connects a command's input and output to a WebSocket, as JSON messages. The client sends `{"stdin": {"data":
 * base64}}`, `{"stdin": {"close": true}}` and `{"tty_size": {"height", "width"}}`. It receives `{"stdout": {"data"}}`,
 * `{"stderr": {"data"}}`, a `{"close": true}` for each, and finally `{"exited": true, "result": {"exit_code": N}}`. The
 * command is killed when the connection closes.
 */
export async function serveExec(
  upgrade: NonNullable<NodeRequest["upgrade"]>,
  options: { start: () => Promise<ExecProcess>; handshake: boolean; logger: Logger },
): Promise<void> {
  const { WebSocketServer } = await import("ws");
  const server = new WebSocketServer({ noServer: true, perMessageDeflate: false, maxPayload: MESSAGE_BYTES_MAX });
  server.handleUpgrade(upgrade.message, upgrade.socket, upgrade.head, (socket) => {
    new ExecSession(socket, options).run().catch((error: unknown) => {
      options.logger.debug("an exec session ended early", { error: errorMessage(error) });
      socket.close(INTERNAL_ERROR, errorMessage(error).slice(0, 120));
      socket.resume();
    });
  });
}

class ExecSession {
  readonly #socket: WebSocket;
  readonly #options: { start: () => Promise<ExecProcess>; handshake: boolean; logger: Logger };
  /** Messages that arrived before the command had started. */
  readonly #early: InputFrame[] = [];
  #process: ExecProcess | undefined;
  #handshake: boolean;
  #alive = true;

  constructor(socket: WebSocket, options: { start: () => Promise<ExecProcess>; handshake: boolean; logger: Logger }) {
    this.#socket = socket;
    this.#options = options;
    this.#handshake = options.handshake;
  }

  async run(): Promise<void> {
    const socket = this.#socket;
    socket.on("message", (data: Buffer) => this.#receive(data));
    socket.on("pong", () => (this.#alive = true));
    socket.on("error", (error) => this.#options.logger.debug("an exec connection failed", { error: error.message }));
    const ping = systemClock.every(PING_INTERVAL_MS, () => this.#ping());
    socket.on("close", () => {
      ping.clear();
      this.#process?.kill();
    });
    socket.pause();
    const started = await this.#options.start().finally(() => socket.resume());
    for (const event of ["drain", "finish", "close"]) started.stdin.on(event, () => socket.resume());
    this.#process = started;
    if (socket.readyState !== socket.OPEN) return started.kill();
    for (const frame of this.#early.splice(0)) this.#handle(frame);
    await Promise.all([this.#pump("stdout", started.stdout), started.stderr && this.#pump("stderr", started.stderr)]);
    const code = await started.exited;
    await this.#send({ exited: true, result: { exit_code: code } });
    socket.close(NORMAL_CLOSURE);
    socket.resume();
  }

  #ping(): void {
    if (!this.#alive && !this.#socket.isPaused) return this.#socket.terminate();
    // A paused socket reads no pong.
    this.#alive = this.#socket.isPaused;
    this.#socket.ping();
  }

  #receive(data: Buffer): void {
    this.#alive = true;
    // Clients that cannot set headers send their token as the first message. The caller of `serveExec` has checked it.
    if (this.#handshake) {
      this.#handshake = false;
      return;
    }
    let frame: InputFrame;
    try {
      frame = JSON.parse(data.toString()) as InputFrame;
    } catch {
      this.#socket.close(INTERNAL_ERROR, "a message is not valid JSON");
      return;
    }
    if (typeof frame !== "object" || frame === null) return;
    if (this.#process) this.#handle(frame);
    else this.#early.push(frame);
  }

  #handle({ stdin, tty_size: size }: InputFrame): void {
    const process = this.#process;
    // Input that the command has left unread must not pause a socket that waits for the client's close frame.
    if (!process || this.#socket.readyState !== this.#socket.OPEN) return;
    if (typeof stdin?.data === "string" && stdin.data !== "" && process.stdin.writable)
      process.stdin.write(Buffer.from(stdin.data, "base64"));
    // Back-pressure: a dump that is piped into a slow command stays with the client.
    if (process.stdin.writableNeedDrain && process.stdin.writableLength > MESSAGE_BYTES_MAX) this.#socket.pause();
    if (stdin?.close === true) process.stdin.end();
    const { height = 0, width = 0 } = size ?? {};
    if (isDimension(height) && isDimension(width)) {
      process
        .resize({ height, width })
        .catch((error: unknown) => this.#options.logger.debug("cannot resize a terminal", { error }));
    }
  }

  async #pump(name: "stdout" | "stderr", stream: Readable): Promise<void> {
    // Back-pressure: one chunk is in flight at a time, so a slow client slows the command instead of filling memory.
    for await (const chunk of stream) await this.#send({ [name]: { data: (chunk as Buffer).toString("base64") } });
    await this.#send({ [name]: { close: true } });
  }

  #send(message: object): Promise<void> {
    return new Promise((resolve) => {
      // Errors are ignored, because a broken connection stops the session through its "close" event.
      this.#socket.send(JSON.stringify(message), () => resolve());
    });
  }
}

const isDimension = (value: unknown): value is number =>
  Number.isInteger(value) && Number(value) > 0 && Number(value) < 10_000;
