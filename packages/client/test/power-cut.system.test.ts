import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";

import { afterEach, beforeEach, expect, test } from "@jest/globals";
import type { Allocation, Task, TaskGroup } from "@steppe/structs";

import { mountExt4, type SmallDisk } from "../../../test/support/nemesis/disk.js";
import { missingRoot, unlessMissing } from "../../../test/support/prerequisite.js";
import { AllocationDirectory } from "../src/directory/allocation-directory.js";
import { startClient, startServer, stopAgents } from "./agents.js";
import { allocation, shellTask, temporaryDirectory } from "./fixtures.js";
import { until } from "../../../test/support/until.js";

unlessMissing(missingRoot).describe("a power cut", () => {
  let base: string;
  let disk: SmallDisk;
  let stopClient: (() => Promise<void>) | undefined;

  beforeEach(async () => {
    base = await temporaryDirectory();
    disk = mountExt4(join(base, "disk"), 64);
  });
  afterEach(async () => {
    await stopClient?.();
    disk.unmount();
    await stopAgents();
  });

  /** A copy of the device lacks what is only in the page cache. Any program's sync commits the names of new files. */
  function readAfterCut(file: string): string {
    writeFileSync(join(base, "disk/other"), "x", { flush: true });
    execFileSync("sh", ["-ec", "cp disk.ext4 cut.ext4; mkdir cut; mount -o loop cut.ext4 cut"], { cwd: base });
    try {
      return readFileSync(join(base, "cut", file), "utf8");
    } finally {
      execFileSync("umount", [join(base, "cut")]);
    }
  }

  async function run(one: Allocation, state = "running"): Promise<string> {
    const server = await startServer();
    mkdirSync(join(base, "disk/volume"));
    const client = await startClient(() => [server.address], join(base, "disk"), {
      options: { "driver.allowlist": "raw_exec" },
      cni_path: base,
      artifact: { allowed_directories: [base] },
      host_volume: { data: { path: join(base, "disk/volume") } },
    });
    stopClient = () => client.stop({ leaveTasksRunning: false });
    server.assign(one);
    await until(() => server.updates.get(one.ID)?.TaskStates?.["t"].State === state, `the task to be ${state}`);
    return `alloc/${one.ID}`;
  }
  const main = (fields = {}): Task => shellTask("exec sleep 1000", fields);

  test.each([1, 300])("leaves an artifact of %d files whole", async (count) => {
    const pack = `for n in $(seq ${count}); do echo whole >f$n; done; tar czf app.tar.gz f*`;
    execFileSync("sh", ["-ec", pack], { cwd: base });
    const Artifacts = [{ GetterSource: `file://${base}/app.tar.gz`, GetterMode: "any", RelativeDest: "local/" }];
    expect(readAfterCut(`${await run(allocation([main({ Artifacts })]))}/t/local/f${count}`)).toBe("whole\n");
  });

  test("leaves a template whole that is rendered once", async () => {
    const Templates = [{ EmbeddedTmpl: "whole", SourcePath: "", DestPath: "local/seed", Once: true }];
    expect(readAfterCut(`${await run(allocation([main({ Templates })]))}/t/local/seed`)).toBe("whole");
  });

  test("leaves the output of a finished prestart task whole", async () => {
    const Lifecycle = { Hook: "prestart", Sidecar: false };
    const init = shellTask("echo whole >../alloc/data/out", { Name: "init", Lifecycle });
    expect(readAfterCut(`${await run(allocation([init, main()]))}/alloc/data/out`)).toBe("whole\n");
  });

  test("leaves whole what finished batch work has written to a volume", async () => {
    const fields = { VolumeMounts: [{ Volume: "data", Destination: "/data" }] } as Task;
    const group = { Volumes: { data: { Type: "host", Source: "data" } } } as unknown as TaskGroup;
    await run(allocation([shellTask(`echo whole >${base}/disk/volume/out`, fields)], { group }), "dead");
    expect(readAfterCut("volume/out")).toBe("whole\n");
  });

  test("leaves a migrated disk whole", async () => {
    const places = { allocationsDirectory: join(base, "disk"), driversDirectory: base, allocationId: "next" };
    await new AllocationDirectory(places).receive(Readable.from([]), [], (_, { shared }) => {
      mkdirSync(join(shared, "data"), { recursive: true });
      return Promise.resolve(writeFileSync(join(shared, "data/rows"), "whole"));
    });
    expect(readAfterCut("next/alloc/data/rows")).toBe("whole");
  });
});
