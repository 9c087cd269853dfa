import { BACKGROUND, StatusError, systemClock } from "@steppe/shared";

import type { IncomingMessage } from "node:http";

import type { WebSocket as Socket } from "ws";

import { outlastClosedOutput } from "../../closed-output.js";
import { type Connection, readBody } from "../../connection.js";
import { errors, unreachable } from "../../errors.js";
import type { Invocation } from "../../invocation.js";
import { targetJob } from "../../objects/target.js";
import { type ApiRequest, byId } from "../../request.js";
import { loadAllocation, targetAllocation, taskOf } from "./allocation.js";
import { EscapeFilter } from "./escape.js";
import { choosesTerminal } from "./terminal-choice.js";

/** A WebSocket message from the node agent. The endpoint table does not describe these. */
interface Frame {
  stdout?: { data?: string };
  stderr?: { data?: string };
  exited?: boolean;
  result?: { exit_code?: number };
}

/** Runs a command in a task, and returns its exit code. */
export async function execAllocation(invocation: Invocation): Promise<number> {
  const { flags } = invocation;
  const alloc = await targetAllocation(invocation, (given) => targetJob(invocation, given));
  const command = invocation.args.slice(1);
  if (command.length === 0)
    throw errors.usage({ expected: "ALLOC COMMAND [ARGUMENT...]", command: "steppe alloc exec" });
  const query = { task: taskOf(alloc, flags.text("task")), command: JSON.stringify(command) };
  return connectTerminal(invocation, "execAllocation", byId(alloc, query));
}

/** Runs one of a job's actions, and returns its exit code. */
export async function runJobAction(invocation: Invocation): Promise<number> {
  const { flags } = invocation;
  const action = invocation.arg(0);
  const prefix = flags.text("alloc");
  const given = flags.text("job");
  if (given === undefined && prefix === undefined)
    throw errors.usage({ expected: "-job=JOB or -alloc=ALLOC", command: "steppe job action" });
  const alloc = prefix === undefined ? undefined : await loadAllocation(invocation, prefix);

  const job =
    given === undefined && alloc
      ? { ID: alloc.JobID, Namespace: alloc.Namespace }
      : await targetJob(invocation, given ?? "");
  const query = { action, allocID: alloc?.ID, group: flags.text("group"), task: flags.text("task") };
  return connectTerminal(invocation, "runJobAction", byId(job, query));
}

/** Connects the terminal to a remote command over a WebSocket, until the command exits. */
export async function connectTerminal(
  invocation: Invocation,
  endpoint: "execAllocation" | "runJobAction",
  { id, query }: ApiRequest<"execAllocation">,
  moreHeaders: Readonly<Record<string, string>> = {},
): Promise<number> {
  const { api, flags } = invocation;
  const tty = choosesTerminal(invocation);
  const interactive = flags.optionalSwitch("i") ?? true;
  const escape = flags.text("e") ?? "~";
  if (escape !== "none" && !/^[!-~]$/.test(escape))
    throw errors.flagValue({ flag: "e", expected: "one sign, or none", value: escape });
  const filter = tty && escape !== "none" ? new EscapeFilter(escape) : undefined;
  const socket = await openSocket(api, endpoint, { id, query: { ...query, tty } }, moreHeaders);
  return runSession(socket, { tty, interactive, filter, address: api.address });
}

async function openSocket(
  api: Connection,
  endpoint: "execAllocation" | "runJobAction",
  request: ApiRequest<"execAllocation">,
  moreHeaders: Readonly<Record<string, string>> = {},
): Promise<Socket> {
  const { url, headers, tls } = api.socket(endpoint, request);
  const { WebSocket } = await import("ws");
  return new WebSocket(url, { headers: { ...headers, ...moreHeaders }, ...tls, perMessageDeflate: false });
}

/** Runs a command with this input, and drops its output. Undefined if it is refused, or does not exit in time. */
export async function exitCodeOf(
  { api }: Invocation,
  { id, query }: ApiRequest<"execAllocation">,
  input: string,
  timeoutMs: number,
): Promise<number | undefined> {
  const socket = await openSocket(api, "execAllocation", { id, query: { ...query, tty: false } });
  const timer = systemClock.after(timeoutMs, () => socket.terminate());
  return new Promise<number | undefined>((resolve) => {
    socket.on("open", () => {
      for (const stdin of [{ data: Buffer.from(input).toString("base64") }, { close: true }])
        socket.send(JSON.stringify({ stdin }));
    });
    socket.on("message", (data: Buffer) => {
      const { exited, result } = JSON.parse(data.toString()) as Frame;
      if (exited) resolve(result?.exit_code ?? 0);
    });
    for (const event of ["error", "close"]) socket.on(event, () => resolve(undefined));
  }).finally(() => {
    timer.clear();
    socket.terminate();
  });
}

/** The exit code after the user has left with the escape sequence. The remote command's own is unknown. */
const ESCAPED = 1;
/** As for a local program that SIGPIPE has ended. */
const OUTPUT_CLOSED = 141;
/** Node agents ping every 15 seconds, also while they read nothing. */
const PING_INTERVAL_MS = 10_000;
const SILENT_INTERVALS_MAX = 4;
const UNSENT_BYTES_MAX = 1024 * 1024;

interface Terminal {
  readonly tty: boolean;
  readonly interactive: boolean;
  readonly filter: EscapeFilter | undefined;
  readonly address: string;
}

function runSession(socket: Socket, { tty, interactive, filter, address }: Terminal): Promise<number> {
  const { stdin, stdout } = process;
  const send = (frame: object): void =>
    socket.send(JSON.stringify(frame), () => {
      if (interactive && socket.readyState === socket.OPEN) stdin.resume();
    });
  return new Promise<number>((resolve, reject) => {
    let exitCode: number | undefined;
    const onClosedOutput = (): void => {
      resolve(OUTPUT_CLOSED);
      socket.terminate();
    };
    outlastClosedOutput();
    stdout.once("error", onClosedOutput);
    socket.once("close", () => stdout.off("error", onClosedOutput));
    socket.on("open", () => {
      failWhenSilent(socket, reject);
      if (tty) {
        // Without a reader of the keys, raw mode would only disable Ctrl-C.
        if (interactive) stdin.setRawMode?.(true);
        const resize = (): void => send({ tty_size: { height: stdout.rows, width: stdout.columns } });
        resize();
        stdout.on("resize", resize);
      }
      if (!interactive) return send({ stdin: { close: true } });
      stdin.on("data", (typed: Buffer) => {
        const { data, ended } = filter?.read(typed) ?? { data: typed, ended: false };
        if (data.length > 0) send({ stdin: { data: data.toString("base64") } });
        if (socket.bufferedAmount > UNSENT_BYTES_MAX) stdin.pause();
        if (!ended) return;
        resolve(ESCAPED);
        socket.close();
      });
      stdin.on("end", () => send({ stdin: { close: true } }));
    });
    socket.on("message", (data: Buffer) => {
      const frame = JSON.parse(data.toString()) as Frame;
      if (frame.stdout?.data) stdout.write(Buffer.from(frame.stdout.data, "base64"));
      if (frame.stderr?.data) process.stderr.write(Buffer.from(frame.stderr.data, "base64"));
      if (frame.exited) exitCode = frame.result?.exit_code ?? 0;
    });
    socket.on("unexpected-response", (_request, response) => void upgradeError(response).then(reject));
    socket.on("error", (error) => reject(unreachable(address, error)));
    socket.on("close", (_code, reason) =>
      exitCode === undefined ? reject(closedEarly(reason.toString(), address)) : resolve(exitCode),
    );
  }).finally(() => {
    if (tty) stdin.setRawMode?.(false);
    stdin.pause();
    // A terminal or a pipe on stdin would keep the process alive. A file does not, and has no `unref`.
    (stdin as { unref?: () => void }).unref?.();
  });
}

/** A node's agent gives a reason unless it has died or its pings get no response. Servers only pass the bytes on. */
function closedEarly(given: string, address: string): Error {
  const cause = `the node's agent, the agent at ${address} or one in between has stopped, or lost its network`;
  const reason = given ? `the connection was closed: ${given}` : `the connection has broken before the exit: ${cause}`;
  return errors.invalid({ reason });
}

/** A machine that loses power closes no connection. It counts intervals, because a slow reader blocks this process. */
function failWhenSilent(socket: Socket, fail: (error: Error) => void): void {
  let silent = 0;
  for (const event of ["message", "ping", "pong"]) socket.on(event, () => (silent = 0));
  const check = (): void => {
    if (++silent <= SILENT_INTERVALS_MAX) return socket.ping();
    fail(errors.invalid({ reason: "the server or the node has gone silent" }));
    socket.terminate();
  };
  const timer = systemClock.every(PING_INTERVAL_MS, check, BACKGROUND);
  socket.once("close", () => timer.clear());
}

/** The error for a server that refuses the WebSocket upgrade. */
export async function upgradeError(response: IncomingMessage): Promise<Error> {
  return new StatusError(response.statusCode ?? 0, (await readBody(response)).trim());
}
