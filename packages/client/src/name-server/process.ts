// The name server of all containers of a node: `node process.js SOCKET`. Like the tasks, it outlives the agent, and
// answers with the last names that it has received. It exits when it has neither a network nor an agent.
// After a kill its keeper starts it again, and it opens the same networks.
import { rmSync, statSync } from "node:fs";
import { createServer, type Socket } from "node:net";

import { errorMessage, inBackground, KeyedMutex, Semaphore, systemClock, type Timer } from "@steppe/shared";
import { disableDebugger, readMessages } from "@steppe/sidecar";

import { KeptState } from "./kept-state.js";
import {
  type Heartbeat,
  HEARTBEAT_INTERVAL_MS,
  MESSAGE_CHARACTERS_MAX,
  type ServedNetwork,
  type ServeResult,
} from "./messages.js";
import { serveNames } from "./queries.js";
import { openNameSockets } from "./sockets.js";

/** A new name concerns many networks at once. */
const SAVE_DELAY_MS = 100;

interface Listener {
  readonly enter: ServedNetwork["enter"];
  readonly inode: number | undefined;
  names: ReadonlyMap<string, string>;
  forwarders: ServedNetwork["forwarders"];
  close?: () => void;
}

const [, , socketFile = ""] = process.argv;
/** By the file of the namespace. */
const listeners = new Map<string, Listener>();
const kept = new KeptState<ServedNetwork[]>(socketFile);
/** The networks of a killed process that are not open yet, by their file. */
const inherited = new Map(kept.value?.map((network) => [network.file, network]));
let saveTimer: Timer | undefined;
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
  const first = { enter, inode: statSync(file).ino, names: new Map(inherited.get(file)?.names), forwarders };
  const listener: Listener = listeners.get(file) ?? first;
  listener.forwarders = forwarders;
  if (names) listener.names = new Map(names);
  listener.close ??= serveNames(await openers.run(() => openNameSockets(enter)), listener);
  listeners.set(file, listener);
  inherited.delete(file);
  saveTimer ??= systemClock.after(SAVE_DELAY_MS, save);
}

function save(): void {
  saveTimer = undefined;
  const open = [...listeners].map(([file, { enter, forwarders, names }]) => ({
    file,
    enter,
    forwarders,
    names: [...names],
  }));
  kept.save([...open, ...inherited.values()]);
}

/** The memory that was lacking for the killed process can still be lacking, so each heartbeat tries again. */
async function openInherited(): Promise<void> {
  const open = async (file: string): Promise<void> => {
    const network = inherited.get(file);
    if (inodeOf(file) === undefined) inherited.delete(file);
    else if (network) await serve(network);
  };
  await Promise.allSettled([...inherited.keys()].map((file) => mutex.run(file, () => open(file))));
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

function beat(hasSocket: boolean): void {
  if (inherited.size > 0) inBackground(openInherited());
  for (const file of listeners.keys()) closeIfRemoved(file);
  if (listeners.size + inherited.size + agents.size === 0 && process.stdin.closed) {
    // An agent takes a socket without a listener for that of a killed process, and waits.
    if (hasSocket) rmSync(socketFile);
    process.exit();
  }
  for (const agent of agents) if (agent.writableLength === 0) send(agent, { pid: process.pid });
}

process.title = "steppe-names";
disableDebugger();
process.stdout.on("error", () => undefined);
// The agent that starts this process keeps the pipe open until it has connected.
process.stdin.resume();
await kept.listen(createServer(follow), beat, HEARTBEAT_INTERVAL_MS);
process.stdout.write("listening");
await openInherited();
