import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { unlessMissing } from "../../support/prerequisite.js";
import { notYet, until } from "../../support/until.js";
import { Machine } from "../../support/machines/machine.js";
import { Network } from "../../support/machines/network.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { debianWithDocker } from "../../support/machines/software.js";

/** The exit code of curl after a timeout. */
const TIMED_OUT = "28";

unlessMissing(missingForMachines).describe("a machine of the tests", () => {
  let directory: string;
  let network: Network;
  let server: Machine;
  let caller: Machine;

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), "steppe-machine-"));
    mkdirSync(join(directory, "shared"));
    writeFileSync(join(directory, "shared/index.html"), "hello");
    const layers = await debianWithDocker();
    network = await Network.create({ ipv4: "10.0.0" });
    [server, caller] = ["server", "caller"].map((name, index) => {
      const cards = [{ network, host: index + 1 }];
      return new Machine({ name, disk: join(directory, name), layers, shared: [join(directory, "shared")], cards });
    });
    await Promise.all([server.powerOn(), caller.powerOn()]);
    await server.type(`systemd-run busybox httpd -f -h ${directory}/shared`);
    await until(call, "the web server");
  });

  afterAll(async () => {
    await Promise.all([server?.powerOff(), caller?.powerOff()]);
    await network?.destroy();
    rmSync(directory, { recursive: true, force: true });
  });

  const call = (): Promise<string> => caller.type("curl -sS --max-time 5 http://10.0.0.1/").catch(notYet);

  /** The exit code of a call that is expected to fail, and whether it got a connection. */
  async function failedCall(): Promise<string[]> {
    const output = await caller.type("curl -s --max-time 1 -w '%{exitcode} %{num_connects}' http://10.0.0.1/ || true");
    return output.split(" ");
  }

  test("Docker drops forwarded packets, and the host's files cannot be changed", async () => {
    expect(await server.type("iptables -S FORWARD")).toContain("-P FORWARD DROP");
    await expect(server.type(`touch ${directory}/shared/file`)).rejects.toThrow("Read-only file system");
  });

  test("one that is cut off accepts no connection", async () => {
    server.cutOff();
    expect(await failedCall()).toEqual([TIMED_OUT, "0"]);
    expect(await server.type("curl -sS http://127.0.0.1/")).toBe("hello");
    server.reconnect();
    expect(await until(call)).toBe("hello");
  });

  test("a silent one accepts a connection, and does not respond", async () => {
    server.silence();
    expect(await failedCall()).toEqual([TIMED_OUT, "1"]);
    server.resume();
    expect(await until(call)).toBe("hello");
  });

  test("a reboot keeps only the disk", async () => {
    const bootId = (): Promise<string> => server.type("cat /proc/sys/kernel/random/boot_id");
    const before = await bootId();
    await server.type(`echo kept >/root/file; touch /run/lost; mount -t tmpfs lost /srv
      iptables -N lost; ip link add lost type bridge; systemd-run --unit=lost sleep inf`);
    await server.reboot();
    expect(await bootId()).not.toBe(before);
    expect(await server.type("cat /root/file")).toBe("kept\n");
    const state = await server.type("ls /run; cat /proc/mounts; iptables -S; ip link; systemctl list-units --all");
    expect(state).not.toMatch(/\blost\b/);
    expect(await server.type("ip -brief address show eth0")).toContain("10.0.0.1/24");
  });

  test("a power cut leaves no process, mount or cgroup on the host, also of a silent machine", async () => {
    const cgroup = /steppe-machine-[\w-]+/.exec(readFileSync(server.enter, "utf8"))?.[0] ?? "";
    // The machines of other tests come and go during the search, which `find` reports as an error.
    const find = `find /sys/fs/cgroup -name ${cgroup} -prune 2>/dev/null || true`;
    const cgroups = execFileSync("sh", ["-c", find], { encoding: "utf8" }).trim().split("\n");
    expect(cgroups.filter(existsSync)).not.toEqual([]);
    server.silence();
    await server.powerOff();
    // The kernel removes no cgroup that has a process.
    expect(cgroups.filter(existsSync)).toEqual([]);
    expect(readFileSync("/proc/self/mounts", "utf8")).not.toContain(directory);
    await expect(server.type("true")).rejects.toThrow("server is off");
  });
});
