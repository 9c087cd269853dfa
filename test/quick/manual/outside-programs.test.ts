// Tags: guard
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { expect, test } from "@jest/globals";

import { ROOT } from "../../support/manual/blocks.js";

const STARTS_PROGRAM = /"node:child_process"|\b(runProgram|runChild|execInTask)\(/;
const OUTSIDE_AGENT = ["cli", "sim", "testing", "ui"];

/** These use the exit code, pass the output on as it is, or read what Steppe's own code or the kernel has printed. */
const PARSE_NOTHING = `
  agent/src/logging/log-export.ts
  client/src/backup/fill.ts
  client/src/backup/save.ts
  client/src/directory/evicted-files.ts
  client/src/disk/disk-reserve.ts
  client/src/hooks/artifacts/repository.ts
  client/src/hooks/gpus/hook.ts
  client/src/hooks/https/resolver-process.ts
  client/src/hooks/mesh/transparent-proxy.ts
  client/src/hooks/network/name-server.ts
  client/src/hooks/services/check-probes.ts
  client/src/https/dead-instances.ts
  client/src/name-server/detached-process.ts
  client/src/name-server/sockets.ts
  client/src/network/namespace-connection.ts
  client/src/network/interface.ts
  client/src/network/namespace.ts
  client/src/network/run-program.ts
  client/src/runners/change-mode.ts
  client/src/runners/task-stop.ts
  client/src/tasks/exec-in-task.ts
  controller/src/host-agent/process-runner.ts
  drivers/src/process/launch.ts
  drivers/src/process/process-exec.ts
  drivers/src/process/supervisor.ts
  linux/src/backup/child-program.ts
  linux/src/backup/freezer.ts
  linux/src/decompression.ts
  linux/src/memory-directories.ts
  linux/src/programs.ts
  linux/src/sync-tree.ts`
  .trim()
  .split(/\s+/);

test("every source file of the agent that starts a program is on the manual's list, or parses nothing", () => {
  const packages = join(ROOT, "packages");
  const starting = readdirSync(packages)
    .filter((name) => !OUTSIDE_AGENT.includes(name))
    .flatMap((name) =>
      readdirSync(join(packages, name, "src"), { recursive: true }).map((file) => `${name}/src/${file}`),
    )
    .filter((file) => file.endsWith(".ts") && STARTS_PROGRAM.test(readFileSync(join(packages, file), "utf8")));
  const page = readFileSync(join(ROOT, "docs/internals/outside-programs.md"), "utf8");
  const linked = new Set(page.match(/(?<=\/packages\/)[^)]+/g));
  expect(starting.sort()).toEqual([...linked, ...PARSE_NOTHING].sort());
});
