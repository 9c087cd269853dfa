// Is loaded into `steppe cluster init` or `join`, and kills it at step number KILL_AT_STEP. Without that variable, it
// prints the number of steps. A step is a change to a file, each side of a write request, and the start of a program.
import childProcess from "node:child_process";
import fs from "node:fs";
import https from "node:https";
import { syncBuiltinESMExports } from "node:module";

let steps = 0;

function step(name) {
  if (++steps !== Number(process.env.KILL_AT_STEP)) return;
  fs.writeSync(1, `killed ${name}\n`);
  process.kill(process.pid, "SIGKILL");
}

for (const method of ["mkdir", "writeFile", "rename", "rm"]) {
  const original = fs.promises[method];
  fs.promises[method] = (...args) => original(...args).finally(() => step(`after ${method} ${args[0]}`));
}

const { request } = https;
https.request = (...args) => {
  const outgoing = request(...args);
  if (outgoing.method === "PUT")
    for (const event of ["finish", "response"])
      outgoing.prependListener(event, () => step(`at ${event} of ${outgoing.path}`));
  return outgoing;
};

const { spawn } = childProcess.ChildProcess.prototype;
childProcess.ChildProcess.prototype.spawn = function (options) {
  const result = spawn.call(this, options);
  step(`during ${options.args.join(" ")}`);
  return result;
};

syncBuiltinESMExports();
process.on("exit", () => fs.writeSync(1, `steps: ${steps}\n`));
