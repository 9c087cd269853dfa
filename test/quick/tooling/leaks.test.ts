import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect, test } from "@jest/globals";

import { countResources, findLeaks, killProcessesOf, listLeaks } from "../../support/leaks.mjs";
import { until } from "../../support/until.js";

test("a timer, a socket and a detached process are found, until they are stopped", async () => {
  const directory = mkdtempSync(join(tmpdir(), "leaks-"));
  // As a task: no child that keeps this process alive, and without its environment.
  const task = spawn("/bin/sleep", ["600"], { cwd: directory, env: {}, detached: true, stdio: "ignore" });
  task.unref();
  // `spawn` returns during the exec, in which the command line is empty for a moment.
  await until(() => readFileSync(`/proc/${task.pid}/cmdline`, "utf8").includes("/bin/sleep"), "the command line");
  const before = countResources();
  const timer = setInterval(() => undefined, 1000);
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");

  const leaks = listLeaks(before, directory);
  clearInterval(timer);
  server.close();
  killProcessesOf(directory);

  expect(leaks.sort()).toEqual(["1 x listening TCP socket", "1 x timer", `process ${task.pid}: /bin/sleep 600`]);
  expect(await findLeaks(before, directory)).toEqual([]);
});
