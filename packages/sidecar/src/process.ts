// The sidecar's program: `node process.js [UID GID]`, in the directory that has the agent's socket.
import { systemClock } from "@steppe/shared";

import { disableDebugger, dropPrivileges } from "./detached-process.js";
import { log } from "./log.js";
import { Sidecar } from "./sidecar.js";

/** How long open connections may continue after a stop signal. It is below the default `kill_timeout`. */
const DRAIN_MS = 3_000;
const DRAIN_POLL_MS = 20;

function becomeTaskUser(): void {
  const [uid, gid] = process.argv.slice(2).map(Number);
  if (uid !== undefined && gid !== undefined) dropPrivileges(uid, gid);
}

// The debugger would show the key to the tasks of the group.
disableDebugger();
// A full disk must not stop the traffic.
process.stderr.on("error", () => undefined);

const sidecar = new Sidecar(becomeTaskUser, (reason) => {
  log(reason);
  process.exit(1);
});
sidecar.follow();

for (const signal of ["SIGINT", "SIGTERM"])
  process.on(signal, () => {
    sidecar.closeListeners();
    systemClock.every(DRAIN_POLL_MS, () => sidecar.openConnections === 0 && process.exit(0));
    systemClock.after(DRAIN_MS, () => process.exit(0));
  });
