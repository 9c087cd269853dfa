// The watchdog of a node: `node process.js`, in its directory. It stops the tasks of groups with `stop_on_client_after`
// when no agent renews their deadline. It exits when it has neither a task nor an agent, or has lost its socket.
// After a kill its keeper starts it again, and it continues with the same orders.
//
// The tasks' supervisors cannot do this: a container has none, and those of earlier releases know no deadline.
// Renewals come over a connection and not from a file, so that a full or stalled disk stops no task.
import { createServer, Socket } from "node:net";

import { locateTask } from "@steppe/drivers/located-task";
import { leaveService } from "@steppe/linux";
import { inBackground, sleep, systemClock as clock, WriteBack } from "@steppe/shared";
import { withChecksum } from "@steppe/shared/checksum";
import { writeDurably } from "@steppe/shared/small-file";
import { disableDebugger, HEARTBEAT_MS, readMessages } from "@steppe/sidecar";

import { KeptState } from "../name-server/kept-state.js";
import { readDue } from "./due-file.js";
import { DUE_FILE, MESSAGE_CHARACTERS_MAX, type Orders, SOCKET_FILE, STOPS_FILE, uptimeMs } from "./messages.js";
import { type SavedSchedule, StopSchedule } from "./stop-schedule.js";

/** How long a slow disk may delay a signal. */
const SAVE_WAIT_MS = 200;

const kept = new KeptState<SavedSchedule>(SOCKET_FILE);
const agents = new Set<Socket>();
const schedule = new StopSchedule({ clock, nowMs: uptimeMs, locate: (task) => locateTask(task, clock), publish });
const stopsFile = new WriteBack(() => writeDurably(STOPS_FILE, withChecksum({ stops: schedule.report.stops })));

const report = (agent: Socket): boolean => agent.write(`${JSON.stringify(schedule.report)}\n`);

async function publish(): Promise<void> {
  kept.save(schedule.saved);
  for (const agent of agents) report(agent);
  stopsFile.markDirty();
  await Promise.race([stopsFile.flush().catch(() => undefined), sleep(clock, SAVE_WAIT_MS)]);
}

function follow(input: Socket, output: Socket): void {
  agents.add(output.on("error", () => undefined));
  input.on("close", () => agents.delete(output)).on("error", () => undefined);
  readMessages(input, MESSAGE_CHARACTERS_MAX, (message) => {
    schedule.follow(message as Orders);
    kept.save(schedule.saved);
  });
  report(output);
}

/** With a full disk, only this process can tell the next agent what it has stopped. */
async function exitIfDone(): Promise<void> {
  const isDone = (): boolean => agents.size === 0 && schedule.isIdle;
  if (!isDone()) return;
  await stopsFile.flush();
  if (isDone()) process.exit();
}

process.title = "steppe-watchdog";
disableDebugger();
await leaveService(process.pid);
// An agent can have renewed the deadline since the kill.
const writtenDueMs = kept.value && (await readDue(DUE_FILE, clock));
await kept.listen(
  createServer((agent) => follow(agent, agent)),
  (hasSocket) => {
    // No agent could renew the deadline any more.
    if (!hasSocket) process.exit();
    for (const agent of agents) if (agent.writableLength === 0) report(agent);
    inBackground(exitIfDone().catch(() => undefined));
  },
  HEARTBEAT_MS,
);
if (kept.value) schedule.restore(kept.value);
if (writtenDueMs !== undefined) schedule.follow({ dueMs: writtenDueMs });
// The agent that starts this process uses the pipes, so its orders count even if it dies at once. `process.stdout`
// would block while that agent hangs.
follow(new Socket({ fd: 0, writable: false }), new Socket({ fd: 1, readable: false }));
