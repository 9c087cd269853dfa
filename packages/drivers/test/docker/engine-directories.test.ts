import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, realpathSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import { afterEach, expect, test } from "@jest/globals";

import { unlessMissing } from "../../../../test/support/prerequisite.js";
import { until } from "../../../../test/support/until.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";
import { ContainerHost } from "../../src/container/container-host.js";
import { findContainerdRoot } from "../../src/container/engine-directories.js";
import { quietLogger } from "../fixtures.js";
import { closeStandIns, startStandIn } from "./engine-stand-in.js";

const DATABASE = "io.containerd.metadata.v1.bolt/meta.db";
const newDirectory = (): string => realpathSync(mkdtempSync(join(tmpdir(), "e")));

afterEach(closeStandIns);

test("of several containerds, Docker uses its own, or else the one with the default socket", async () => {
  const [proc, disk] = [newDirectory(), newDirectory()];
  mkdirSync(join(proc, "net"));
  writeFileSync(join(proc, "net/unix"), "0: 00000002 00000000 00010000 0001 01 71 /run/containerd/containerd.sock\n");
  for (const [pid, root] of ["k3s", "system", "other", "docker/containerd/daemon"].entries()) {
    for (const directory of [`${proc}/${pid}/fd`, join(disk, root)]) mkdirSync(directory, { recursive: true });
    writeFileSync(`${proc}/${pid}/comm`, "containerd\n");
    symlinkSync(join(disk, root, DATABASE), `${proc}/${pid}/fd/3`);
    symlinkSync(`socket:[7${pid}]`, `${proc}/${pid}/fd/4`);
  }
  expect(await findContainerdRoot("/var/lib/docker", proc)).toBe(join(disk, "system"));
  expect(await findContainerdRoot(join(disk, "docker"), proc)).toBe(join(disk, "docker/containerd/daemon"));
});

unlessMissing(process.platform === "linux" ? undefined : "needs Linux").describe("the containerd image store", () => {
  test("its root is watched and guarded, and a pull without room leaves nothing in it", async () => {
    const DockerRootDir = newDirectory();
    const root = join(DockerRootDir, "containerd/daemon");
    const prunes: unknown[] = [];
    const endpoint = await startStandIn(
      ({ path, query }, response) => {
        if (path === "/images/prune") prunes.push(JSON.parse(query.get("filters")!));
        const DriverStatus = [["driver-type", "io.containerd.snapshotter.v1"]];
        response.end(JSON.stringify({ DockerRootDir, DriverStatus }));
      },
      { socket: join(DockerRootDir, "s") },
    );
    mkdirSync(dirname(join(root, DATABASE)), { recursive: true });
    symlinkSync("/bin/sh", join(root, "containerd"));
    const containerd = spawn(join(root, "containerd"), ["-c", `exec 3>${DATABASE}; echo; read line`], { cwd: root });
    try {
      await once(containerd.stdout, "data");
      const [clock, diskThresholds] = [new ManualClock(), () => ({ minFree: 8, critical: 1 })];
      const options = { owner: "o", imageRules: { delayMs: 1 }, diskThresholds, clock, logger: quietLogger };
      const host = new ContainerHost({ endpoints: [endpoint], ...options });
      const { space } = await host.connect();
      await host.cleaner!.add("sha256:1", "app:1", "task");
      expect((await host.imageStores()).map(({ directory }) => directory)).toEqual([root, DockerRootDir]);
      const fetch = () => Promise.reject(new Error("no space left on device"));
      await expect(space.guard({ image: "a", neededBytes: 2 ** 60 }, fetch)).rejects.toThrow(`disk of ${root} has`);
      await expect(space.guard({ image: "b", isPull: true }, fetch)).rejects.toThrow("No room");
      clock.advance(5000);
      await until(() => prunes.length > 0, "the prune");
      expect(prunes).toMatchObject([{ label: ["steppe.matches-no-image"] }]);
    } finally {
      containerd.stdin.end();
      await once(containerd, "close");
    }
  });
});
