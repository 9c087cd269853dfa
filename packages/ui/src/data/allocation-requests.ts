import type { AllocUsageHistory } from "@steppe/structs";

import { withoutTerminalCodes } from "../format.js";
import { adviceFor, failureOf, RequestError } from "./failure.js";
import { send, request, type RequestOptions, urlOf } from "./request.js";
import { session } from "./session.js";

export interface FileEntry {
  readonly Name: string;
  readonly IsDir: boolean;
  readonly Size: number;
  readonly FileMode: string;
  readonly ModTime: string;
}

export interface ResourceUsage {
  readonly CpuStats: { readonly TotalTicks: number; readonly Percent: number };
  readonly MemoryStats: { readonly RSS: number; readonly Usage: number };
}

export interface AllocationUsage {
  readonly ResourceUsage: ResourceUsage;
  readonly Tasks: Readonly<Record<string, { readonly ResourceUsage: ResourceUsage } | null>> | null;
  readonly Timestamp: number;
}

export const listFiles = (id: string, path: string, signal: AbortSignal): Promise<FileEntry[]> =>
  request(`/v1/client/fs/ls/${id}`, { query: { path }, signal });

export const statFile = (id: string, path: string, signal: AbortSignal): Promise<FileEntry> =>
  request(`/v1/client/fs/stat/${id}`, { query: { path }, signal });

export const readUsage = (id: string, signal?: AbortSignal): Promise<AllocationUsage> =>
  request(`/v1/client/allocation/${id}/stats`, { signal });

export const readUsageHistory = (id: string, signal?: AbortSignal): Promise<AllocUsageHistory> =>
  request(`/v1/client/allocation/${id}/usage`, { signal });

/** The first bytes of a file, as text. */
export async function readFileStart(id: string, path: string, bytesMax: number, signal: AbortSignal): Promise<string> {
  const query = { path, offset: 0, limit: bytesMax };
  return (await send(`/v1/client/fs/readat/${id}`, { query, signal })).text();
}

export const fileBlob = async (id: string, path: string): Promise<Blob> =>
  (await send(`/v1/client/fs/cat/${id}`, { query: { path } })).blob();

/** Enough for the last few lines. */
const TAIL_BYTES = 8192;

/** The last lines of a task's output. */
export async function readLogTail({ id, task, type, signal }: Omit<LogOptions, "bytes">): Promise<string> {
  const query = { task, type, plain: true, origin: "end", offset: TAIL_BYTES };
  return withoutTerminalCodes()(await (await send(`/v1/client/fs/logs/${id}`, { query, signal })).text());
}

/** All of a task's output that the node still has. */
export const logBlob = async (id: string, task: string, type: string): Promise<Blob> =>
  (await send(`/v1/client/fs/logs/${id}`, { query: { task, type, plain: true, origin: "start" } })).blob();

export interface LogOptions {
  readonly id: string;
  readonly task: string;
  readonly type: "stdout" | "stderr";
  /** How many bytes of past output to start with. */
  readonly bytes: number;
  readonly signal: AbortSignal;
}

/** Streams a task's output as plain text: the last `bytes`, then new output, until the agent closes the stream. */
export async function* followLog({ id, task, type, bytes, signal }: LogOptions): AsyncGenerator<string> {
  const query = { task, type, follow: true, plain: true, origin: "end", offset: bytes };
  yield* textOf(await send(`/v1/client/fs/logs/${id}`, { query, signal }));
}

/** Decodes a streaming response as text, without ANSI escape codes. */
export async function* textOf(response: Response): AsyncGenerator<string> {
  if (response.body === null) throw new RequestError(0, "The agent sent no log");
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  const plain = withoutTerminalCodes();
  try {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      yield plain(value);
    }
  } finally {
    await reader.cancel().catch(() => undefined);
  }
}

export interface ExecOptions {
  readonly id: string;
  readonly task: string;
  readonly command: readonly string[];
  /** The name of one of the task's actions, to run instead of `command`. */
  readonly action?: string;
  readonly onOutput: (bytes: Uint8Array) => void;
  /** Called once, when the command exits or the connection closes. */
  readonly onEnd: (reason: string) => void;
}

interface ExecFrame {
  readonly stdout?: { readonly data?: string };
  readonly stderr?: { readonly data?: string };
  readonly exited?: boolean;
  readonly result?: { readonly exit_code?: number };
}

/**
 * Browsers hide why a WebSocket upgrade failed. The same request over plain HTTP fails alike, with a readable error.
 */
async function upgradeFailure(path: string, query: NonNullable<RequestOptions["query"]>): Promise<string> {
  const failure = await send(path, { query }).then(() => undefined, failureOf);
  if (failure === undefined || failure.status === 400)
    return "The command did not start: check that the task still runs, and that proxies forward WebSockets";
  return `${failure.message}. ${adviceFor(failure)}`;
}

/** A command that runs in a task with a TTY, connected over a WebSocket. */
export class ExecSession {
  readonly #socket: WebSocket;
  #ended = false;

  constructor({ id, task, command, action = "", onOutput, onEnd }: ExecOptions) {
    const path = `/v1/client/allocation/${id}/exec`;
    const query = { task, tty: true, ...(action === "" ? { command: JSON.stringify(command) } : { action }) };
    const { token } = session.get();
    // Browsers cannot set headers on a WebSocket, so the token travels as a second subprotocol. The server picks the
    // first.
    const protocols = ["steppe.exec", ...(token === "" ? [] : [`steppe.token.${token}`])];
    this.#socket = new WebSocket(
      `${location.protocol === "https:" ? "wss" : "ws"}://${location.host}${urlOf(path, query)}`,
      protocols,
    );
    const end = (reason: string): void => {
      if (!this.#ended) onEnd(reason);
      this.#ended = true;
    };
    this.#socket.addEventListener("message", ({ data }: MessageEvent<string>) => {
      const frame = JSON.parse(data) as ExecFrame;
      for (const part of [frame.stdout, frame.stderr])
        if (part?.data !== undefined) onOutput(Uint8Array.from(atob(part.data), (letter) => letter.charCodeAt(0)));
      if (frame.exited === true) end(`The command exited with code ${frame.result?.exit_code ?? "?"}`);
    });
    let opened = false;
    this.onOpen(() => (opened = true));
    this.#socket.addEventListener("close", ({ reason }) => {
      if (opened) end(reason || "The connection was closed");
      else if (!this.#ended) void upgradeFailure(path, query).then(end);
    });
  }

  onOpen(listener: () => void): void {
    this.#socket.addEventListener("open", listener);
  }

  write(text: string): void {
    const data = btoa(Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join(""));
    this.#send({ stdin: { data } });
  }

  resize(width: number, height: number): void {
    this.#send({ tty_size: { height, width } });
  }

  close(): void {
    this.#ended = true;
    this.#socket.close();
  }

  #send(frame: object): void {
    if (this.#socket.readyState === WebSocket.OPEN) this.#socket.send(JSON.stringify(frame));
  }
}
