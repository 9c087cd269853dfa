// The name server of all containers of a node: `node process.js SOCKET`. Like the tasks, it outlives the agent, and
// answers with the last names that it has received. It exits when it has neither a network nor an agent.
import { rmSync, statSync } from "node:fs";
import { createServer, type Socket } from "node:net";

import { errorMessage, inBackground, KeyedMutex, Semaphore, systemClock } from "@steppe/shared";
import { readMessages } from "@steppe/sidecar";

import { MESSAGE_CHARACTERS_MAX, type ServedNetwork, type ServeResult } from "./messages.js";
import { serveNames } from "./queries.js";
import { openNameSockets } from "./sockets.js";

const SWEEP_MS = 1000;

interface Listener {
  readonly inode: number | undefined;
  names: ReadonlyMap<string, string>;
  forwarders: ServedNetwork["forwarders"];
  close?: () => void;
}

const [, , socketFile = ""] = process.argv;
/** By the file of the namespace. */
const listeners = new Map<string, Listener>();
const agents = new Set<Socket | typeof process.stdin>();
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

function follow(agent: Socket): void {
  agents.add(agent.on("close", () => agents.delete(agent)).on("error", () => undefined));
  const respond = (result: ServeResult): boolean => agent.write(`${JSON.stringify(result)}\n`);
  readMessages(agent, MESSAGE_CHARACTERS_MAX, (message) => {
    const { file } = message as ServedNetwork;
    inBackground(
      mutex
        .run(file, () => serve(message as ServedNetwork))
        .then(
          () => respond({ file }),
          (error: unknown) => respond({ file, error: errorMessage(error) }),
        ),
    );
  });
}

process.title = "steppe-names";
// Without a listener, this signal would open Node's debugger.
process.on("SIGUSR1", () => undefined);
// The agent that starts this process keeps the pipe open until it has connected.
agents.add(process.stdin.on("close", () => agents.delete(process.stdin)).resume());
rmSync(socketFile, { force: true });
createServer(follow).listen(socketFile, () => {
  const own = inodeOf(socketFile);
  process.stdout.write("listening");
  systemClock.every(SWEEP_MS, () => {
    for (const file of listeners.keys()) closeIfRemoved(file);
    // A successor that has taken the socket needs the ports too.
    if (listeners.size + agents.size === 0 || ![own, undefined].includes(inodeOf(socketFile))) process.exit();
  });
});
