// The name server of all containers of a node: `node process.js SOCKET`. Like the tasks, it outlives the agent, and
// answers with the last names that it has received. It exits when it has neither a network nor an agent.
import { statSync } from "node:fs";
import { createServer, type Socket } from "node:net";

import { errorMessage, inBackground, KeyedMutex, Semaphore } from "@steppe/shared";
import { closeInheritedFiles, disableDebugger, readMessages, takeOverSocket } from "@steppe/sidecar";

import {
  type Heartbeat,
  HEARTBEAT_INTERVAL_MS,
  MESSAGE_CHARACTERS_MAX,
  type ServedNetwork,
  type ServeResult,
} from "./messages.js";
import { serveNames } from "./queries.js";
import { openNameSockets } from "./sockets.js";

interface Listener {
  readonly inode: number | undefined;
  names: ReadonlyMap<string, string>;
  forwarders: ServedNetwork["forwarders"];
  close?: () => void;
}

const [, , socketFile = ""] = process.argv;
/** By the file of the namespace. */
const listeners = new Map<string, Listener>();
const agents = new Set<Socket>();
const mutex = new KeyedMutex();
const openers = new Semaphore(2);

const inodeOf = (file: string): number | undefined => statSync(file, { throwIfNoEntry: false })?.ino;

/** An open socket would keep a removed namespace from ending. */
function closeIfRemoved(file: string): void {
  if (listeners.get(file)?.inode === inodeOf(file)) return;
  listeners.get(file)?.close?.();
  listeners.delete(file);
}

async function serve({ file, enter, forwarders, names }: ServedNetwork): Promise<void> {
  closeIfRemoved(file);
  const listener: Listener = listeners.get(file) ?? { inode: statSync(file).ino, names: new Map(), forwarders };
  listener.forwarders = forwarders;
  if (names) listener.names = new Map(names);
  listener.close ??= serveNames(await openers.run(() => openNameSockets(enter)), listener);
  listeners.set(file, listener);
}

const send = (agent: Socket, message: ServeResult | Heartbeat): boolean => agent.write(`${JSON.stringify(message)}\n`);

function follow(agent: Socket): void {
  agents.add(agent.on("close", () => agents.delete(agent)).on("error", () => undefined));
  send(agent, { pid: process.pid });
  readMessages(agent, MESSAGE_CHARACTERS_MAX, (message) => {
    const { file } = message as ServedNetwork;
    inBackground(
      mutex
        .run(file, () => serve(message as ServedNetwork))
        .then(
          () => send(agent, { file }),
          (error: unknown) => send(agent, { file, error: errorMessage(error) }),
        ),
    );
  });
}

function beat(): void {
  for (const file of listeners.keys()) closeIfRemoved(file);
  if (listeners.size + agents.size === 0 && process.stdin.closed) process.exit();
  for (const agent of agents) if (agent.writableLength === 0) send(agent, { pid: process.pid });
}

process.title = "steppe-names";
disableDebugger();
closeInheritedFiles();
// The agent that starts this process keeps the pipe open until it has connected.
process.stdin.resume();
await takeOverSocket(createServer(follow), socketFile, beat, HEARTBEAT_INTERVAL_MS);
process.stdout.write("listening");
