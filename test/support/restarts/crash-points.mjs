// Is loaded into a node agent before its own code, and ends the agent at steps that no earlier agent was ended at.
// A step is each side of a hook's method, of a driver's or a handle's, of a write that others can see, of the start of
// a program, and of the standby's recall. The hooks come from the agent's own list, so a new one needs no change here.
import childProcess from "node:child_process";
import { createHash } from "node:crypto";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import net from "node:net";
import { basename, join } from "node:path";

import { HOOKS } from "../../../packages/client/dist/hook-list.js";
import { AllocationRunner } from "../../../packages/client/dist/runners/allocation-runner.js";
import { Standby } from "../../../packages/client/dist/standby/standby.js";

// `only` is a pattern that limits the steps.
const { directory, seed, share, only, unreachablePorts, outageMs, description } = JSON.parse(process.env.CRASH_POINTS);
const read = (name) => fs.readFileSync(join(directory, name), "utf8");
const tried = new Set(
  read("tried")
    .split("\n")
    .map((line) => line.split("\t")[0]),
);
const { kill } = process;
let isEnding = false;

/** A number from 0 to 1 that depends only on the seed and the text. */
const draw = (text) => createHash("sha256").update(`${seed} ${text}`).digest().readUInt32BE() / 2 ** 32;

/** A step with `always` is tried once under that name, whatever the share. */
function step(name, always) {
  const phase = read("phase");
  if (isEnding || phase === "" || !new RegExp(only).test(name)) return;
  const own = `${phase}: ${name}`;
  const label = always && !tried.has(always) ? always : own;
  if (tried.has(label) || (label === own && draw(own) >= share)) return;
  isEnding = true;
  const signal = draw(`signal ${label}`) < 0.5 ? "SIGKILL" : "SIGTERM";
  fs.appendFileSync(join(directory, "tried"), `${label}\t${signal}\t${description}\n`);
  kill.call(process, process.pid, signal);
}

/** Makes steps of both sides of a method. `nameOf` returns undefined for a call that is no step. */
function wrap(object, method, nameOf, { onResult, always } = {}) {
  const original = object[method];
  if (!original) return;
  object[method] = Object.assign(function (...args) {
    const name = nameOf(...args);
    if (name === undefined) return original.apply(this, args);
    step(`before ${name}`);
    const finish = (value) => (onResult?.(value, ...args), step(`after ${name}`, always), value);
    const result = original.apply(this, args);
    return result instanceof Promise ? result.then(finish) : finish(result);
  }, original);
}

function wrapHook(hook, row, owner) {
  if (!hook) return undefined;
  wrap(hook, "ensure", () => `ensure ${hook.name} of ${owner}`, { always: `hook ${row}` });
  wrap(hook, "stop", (reason) => (reason === "finished" ? `stop ${hook.name} of ${owner}` : undefined));
  // A hook without a step of its own follows the tasks.
  if (!hook.ensure) wrap(hook, "update", ({ kind }) => `${kind} for ${hook.name}`, { always: `hook ${row}` });
  return wrapTaskHooks(hook, row);
}

function wrapTaskHooks(source, row) {
  const forTask = source.forTask?.bind(source);
  if (forTask) source.forTask = (context) => wrapHook(forTask(context), row, context.task.Name);
  return source;
}

function wrapProvider(provider, row) {
  const forAllocation = provider.forAllocation?.bind(provider);
  if (forAllocation) provider.forAllocation = (context) => wrapHook(forAllocation(context), row, "the group");
  return wrapTaskHooks(provider, row);
}

function wrapDriver(driver) {
  const onResult = (handle, { taskName }, config) => {
    for (const method of handle ? ["kill", "signal", "dispose"] : [])
      wrap(handle, method, () => `${method} ${taskName ?? config.taskName}`);
  };
  wrap(driver, "start", ({ taskName }) => `start ${taskName}`, { onResult });
  wrap(driver, "recover", (_, { taskName }) => `recover ${taskName}`, {
    onResult: (handle, _, config) => onResult(handle, config),
  });
}

for (const [index, factory] of [...HOOKS].entries())
  HOOKS[index] = async (node) => {
    if (index === 0) node.drivers.forEach(wrapDriver);
    const providers = [await factory(node)].flat();
    return providers.map((provider, at) =>
      wrapProvider(provider, at === 0 ? factory.name : `${factory.name} ${at + 1}`),
    );
  };

wrap(Standby.prototype, "recall", () => "recall the standby");

const withoutIds = (text) => text.replace(/[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/g, "ID");
wrap(fs.promises, "rename", (_, to) => `replace ${withoutIds(basename(to))}`);
// The programs of a backup all begin with `setpriv`.
const OF_BACKUP = ["sync", "find", "bash", "steppe-pause", "backup", "--delete", "rm"];
function programOf(program, args) {
  const word =
    Array.isArray(args) &&
    args.some((arg) => /^(--pdeathsig=|steppe-pause)/.test(arg)) &&
    args.find((arg) => OF_BACKUP.includes(arg));
  return word ? `${word} for a backup` : basename(program);
}
for (const method of ["spawn", "execFile"]) wrap(childProcess, method, (...call) => `run ${programOf(...call)}`);
const file = await fs.promises.open(join(directory, "phase"));
// The journal's writes differ by the last event that they record.
wrap(Object.getPrototypeOf(file), "appendFile", (bytes) => {
  const last = [...String(bytes).matchAll(/"(?:Type|kind)":"([^"]+)"/g)].at(-1);
  return last && `journal ${last[1]}`;
});
await file.close();
syncBuiltinESMExports();

// The request for a restart of all tasks must arrive, so its phase begins only when the agent has accepted it.
const { restart } = AllocationRunner.prototype;
AllocationRunner.prototype.restart = async function (name, options) {
  await restart.call(this, name, options);
  if (options?.allTasks) fs.writeFileSync(join(directory, "phase"), "restart of all tasks");
};

// The outage lasts from the agent's first connection on.
const { connect } = net.Socket.prototype;
let outageEndMs;
net.Socket.prototype.connect = function (...args) {
  const port = Number((Array.isArray(args[0]) ? args[0][0] : args[0])?.port);
  if (!unreachablePorts.includes(port) || performance.now() > (outageEndMs ??= performance.now() + outageMs))
    return connect.apply(this, args);
  this.connecting = true;
  setImmediate(() => this.destroy(Object.assign(new Error("connect ECONNREFUSED"), { code: "ECONNREFUSED" })));
  return this;
};
