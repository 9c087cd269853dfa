// Is loaded into a node agent before its own code, and gives it the fault that `TEST_FAULT` names.
import childProcess from "node:child_process";
import { syncBuiltinESMExports } from "node:module";
import net from "node:net";

const die = () => process.kill(process.pid, "SIGKILL");

/** Sends only the writes for which `check` returns true. */
function filterWrites(check) {
  const { write } = net.Socket.prototype;
  net.Socket.prototype.write = function (...args) {
    return check(String(args[0]), this) ? Reflect.apply(write, this, args) : true;
  };
}

const FAULTS = {
  /** The task runs, and the agent has no handle for it yet. */
  diesInStart() {
    const { spawn } = childProcess;
    const spawnAndDie = (program, args, options) => {
      const child = spawn(program, args, options);
      if (args.includes("steppe-task")) die();
      return child;
    };
    Object.assign(childProcess, { spawn: spawnAndDie });
    syncBuiltinESMExports();
    let started;
    filterWrites((text) => {
      if (started && text.includes(`/containers/${started}/json`)) die();
      started ??= /^POST \S*\/containers\/(\w+)\/start/.exec(text)?.[1];
      return true;
    });
  },
  /** It registers and sends heartbeats, but neither reads its assignments nor reports its allocations. */
  onlyHeartbeats() {
    const muted = new WeakSet();
    filterWrites((text, socket) => {
      if (/^\w+ \/v1\/node\/[^/]+\/(assignments|allocations)/.test(text)) muted.add(socket);
      return !muted.has(socket);
    });
  },
};

FAULTS[String(process.env["TEST_FAULT"])]();
