// The standby of a node agent: `node process.js SOCKET`. While the agent has exited or hangs, the node's proxy and
// tasks go on, and callers keep arriving. So this process then follows the servers, and keeps the routes of the ingress
// and the cluster network up to date. It starts and stops no task, and writes nothing to the servers.
//
// The proxy's resolver and the containers' name server outlive the agent too. But they parse what tasks send, so they
// get no credential, and they must never wait for iptables.
import { createServer, type Socket } from "node:net";

import { leaveService } from "@steppe/linux";
import { sleep, systemClock } from "@steppe/shared";
import { disableDebugger, readMessages } from "@steppe/sidecar";

import { KeptState } from "../name-server/kept-state.js";
import type { Followers } from "./followers.js";
import { BEGUN, type Handover, MESSAGE_CHARACTERS_MAX, type Update } from "./messages.js";
import { mayBeLocked } from "./next-agent.js";

/** The agent recalls its standby after a shorter stall, so the two never write at once. */
const SILENCE_MS = 3000;
const SOCKET_CHECK_MS = 10_000;
const SUCCESSOR_CHECK_MS = 200;

const [, , socketFile = ""] = process.argv;
const known = new KeptState<Update>(socketFile);
let followers: Promise<Followers> | undefined;
/** Set from a recall until the work goes on. Resolves when nothing more is written. */
let handover: Promise<Handover | undefined> | undefined;
let awaitsSuccessor = false;

const exit = (): never => process.exit();

function begin(): void {
  const { access, orders } = known.value ?? {};
  if (followers || handover) return;
  if (!access || !orders?.length) return exit();
  process.stdout.write(BEGUN);
  // Most standbys never need this code. The bundle contains it, so an upgrade cannot take it away.
  followers = import("./followers.js").then(
    ({ Followers }) => new Followers(access, orders, { hasAgentExited: () => process.stdin.closed, onEnd: exit }),
  );
}

/** An agent connects before it writes any route itself. The connection ends when this process has stopped writing. */
async function handOver(agent: Socket): Promise<void> {
  const closed = new Promise((resolve) => agent.on("error", () => undefined).on("close", resolve));
  const done = await (handover ??= Promise.resolve(followers).then((begun) => begun?.stop()));
  const { access, orders } = known.value ?? {};
  agent.end(done ? `${JSON.stringify({ ...done, orders })}\n` : "").resume();
  await closed;
  // This process's own agent has only hung, and kills it in any case.
  if (!done || !access || !process.stdin.closed) return exit();
  if (!awaitsSuccessor) await awaitSuccessor(access.lockFile);
}

/** The next agent removes the socket as it starts its own standby. If it dies before that, the work goes on here. */
async function awaitSuccessor(lockFile: string): Promise<never> {
  awaitsSuccessor = true;
  while (known.hasSocket) {
    await sleep(systemClock, SUCCESSOR_CHECK_MS);
    const recall = handover;
    await recall;
    if (!recall || (await mayBeLocked(lockFile)) || !known.hasSocket) continue;
    followers = handover = undefined;
    begin();
  }
  return exit();
}

process.title = "steppe-standby";
disableDebugger();
process.stdout.on("error", () => undefined);
await leaveService(process.pid);
const server = createServer((agent) => void handOver(agent).catch(exit));
// Without the socket, no agent could recall this process.
await known.listen(server, (hasSocket) => hasSocket || exit(), SOCKET_CHECK_MS);
let silence = systemClock.after(SILENCE_MS, begin);
process.stdin.on("error", () => undefined).on("close", begin);
readMessages(process.stdin, MESSAGE_CHARACTERS_MAX, (update) => {
  if (Object.keys(update).length > 0) known.save({ ...known.value, ...update });
  silence.clear();
  silence = systemClock.after(SILENCE_MS, begin);
});
