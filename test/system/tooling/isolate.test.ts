import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect } from "@jest/globals";

import { canIsolate } from "../../../scripts/test/machine.mjs";
import { ROOT } from "../../support/manual/blocks.js";
import { unlessMissing } from "../../support/prerequisite.js";

const { test } = unlessMissing(canIsolate() ? undefined : "needs root, with the right to create namespaces");

const shell = (script: string): string =>
  spawnSync("sh", ["-ec", script], { encoding: "utf8", env: process.env }).stdout;
const STATE = "ip -oneline link; cat /proc/self/mounts; find /sys/fs/cgroup -type d; ls /etc /run";

test("an isolated command leaves no interface, mount, cgroup, file in /etc or process, and its exit code counts", () => {
  const before = shell(STATE);
  const work = mkdtempSync(join(tmpdir(), "work-"));
  const script = `
    ip link add left type bridge
    mount -t tmpfs tmpfs /mnt
    touch /etc/left /run/left
    for hierarchy in /sys/fs/cgroup/pids /sys/fs/cgroup; do mkdir $hierarchy/left && break; done
    setsid sleep 987654 &
    exit 7`;
  const { status, stderr } = spawnSync(join(ROOT, "scripts/test/isolate.sh"), [work, "sh", "-ec", script], {
    encoding: "utf8",
  });
  expect({ status, stderr }).toMatchObject({ status: 7 });
  expect(shell(STATE)).toBe(before);
  expect(shell("grep -l '98765[4]' /proc/[0-9]*/cmdline || true")).toBe("");
  expect(existsSync(join(work, "changes/left"))).toBe(true);
  expect(Number(readFileSync(join(work, "cpu-microseconds"), "utf8"))).toBeGreaterThan(0);
});

test("this file runs in such a network, which is not that of its downloads", () => {
  const [own, host] = shell('stat -L -c %i /proc/self/ns/net "$STEPPE_HOST_NETWORK"').split("\n");
  expect([own, host]).toEqual([expect.stringMatching(/^\d+$/), expect.stringMatching(/^\d+$/)]);
  expect(own).not.toBe(host);
});
