// A local process stands in for the command, and the test for the engine.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { PassThrough } from "node:stream";

import { expect, test } from "@jest/globals";

import { startContainerExec } from "../../src/container/container-exec.js";

/** Every process's cgroup has it in its path. */
const CONTAINER_ID = "/";
const FAILURE = () => Promise.reject(new Error("the engine is busy"));

test.each([
  ["the request for its container fails", `/containers/${CONTAINER_ID}/json`, FAILURE],
  ["the first request for its PID fails", "/exec/e/json", FAILURE],
  ["the engine has not reported its start yet", "/exec/e/json", () => ({ Running: false, ExitCode: null, Pid: 0 })],
])("an interrupted command is killed although %s", async (_, faultyPath, fault) => {
  const child = spawn("cat");
  const [exit, socket] = [once(child, "exit"), new PassThrough()];
  const faults = new Map([[faultyPath, fault]]);
  const json = async ({ path }) => {
    const respond = faults.get(path);
    if (faults.delete(path)) return await respond();
    const Running = !socket.destroyed;
    return { Id: "e", Running, ExitCode: Running ? null : 137, Pid: child.pid, State: { Pid: process.pid } };
  };
  const engine = { json, hijack: () => Promise.resolve({ socket, head: Buffer.alloc(0) }) };
  const command = await startContainerExec(engine, CONTAINER_ID, { command: ["cat"], tty: false, user: "" });
  command.kill();
  await command.exited;
  child.stdin.destroy();
  expect(await exit).toEqual([null, "SIGKILL"]);
});
