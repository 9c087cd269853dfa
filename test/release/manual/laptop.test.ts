import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readdirSync, readlinkSync } from "node:fs";
import { join } from "node:path";

import { expect } from "@jest/globals";

import { ROOT, stepsOf } from "../../support/manual/blocks.js";
import { Terminal } from "../../support/manual/terminal.js";
import { until } from "../../support/until.js";
import { missingPrograms, missingRoot, unlessMissing } from "../../support/prerequisite.js";

/** The pages that name default ports, typed as printed. Each has a network of its own, and an empty `data/`. */
function testWith(...programs: string[]) {
  return unlessMissing(missingRoot ?? missingPrograms("unshare", "nsenter", "ip", "curl", ...programs)).test;
}

async function laptop(directory?: string) {
  mkdirSync(join(ROOT, "data"), { recursive: true });
  const setUp = `ip link set lo up && mount -t tmpfs tmpfs "${ROOT}data" && echo ready && exec cat`;
  const holder = spawn("unshare", ["--net", "--mount", "sh", "-c", setUp], { stdio: ["pipe", "pipe", "inherit"] });
  await once(holder.stdout, "data");
  const terminal = new Terminal({
    prefix: ["nsenter", "--target", String(holder.pid), "--net", "--mount"],
    ...(directory !== undefined && { directory }),
  });
  const networkOf = (pid: string | number | undefined): string => {
    try {
      return readlinkSync(`/proc/${pid}/ns/net`);
    } catch {
      return ""; // not a process, or one that has exited
    }
  };
  return {
    terminal,
    /** Everything that was started here and still runs. */
    processes: () =>
      readdirSync("/proc").filter((pid) => Number(pid) !== holder.pid && networkOf(pid) === networkOf(holder.pid)),
    async [Symbol.asyncDispose]() {
      await terminal[Symbol.asyncDispose]();
      // The Controller's host agent leaves its instances running on purpose.
      for (const pid of this.processes()) process.kill(Number(pid), "SIGKILL");
      holder.stdin.end();
      await once(holder, "close");
    },
  };
}

async function startDevelopmentAgent(terminal: Terminal): Promise<void> {
  const agent = terminal.start("exec steppe agent -dev -node laptop");
  await until(() => agent.printed.includes("listens on"), "the development agent");
}

testWith()("README.md prints what it shows, and Ctrl-C leaves no task behind", async () => {
  await using machine = await laptop(ROOT);
  await machine.terminal.follow(stepsOf("README.md"));
  const running = "curl -s 'http://127.0.0.1:4730/v1/job/hello/allocations?region=global' || true";
  await until(async () => (await machine.terminal.type(running)).includes('"ClientStatus":"running"'), "the job");
  await machine.terminal.interrupt();
  await until(() => machine.processes().length === 0, "all agents and tasks to exit");
  expect(machine.processes()).toEqual([]);
});

testWith("dig", "dnsmasq")("service-discovery.md: DNS finds the service", async () => {
  await using machine = await laptop();
  await startDevelopmentAgent(machine.terminal);
  await expect(machine.terminal.follow(stepsOf("docs/running-jobs/service-discovery.md"))).resolves.toBeUndefined();
});

testWith("jq")("work-queues.md: a host runs an engine", async () => {
  await using machine = await laptop();
  await startDevelopmentAgent(machine.terminal);
  await expect(machine.terminal.follow(stepsOf("docs/running-jobs/work-queues.md"))).resolves.toBeUndefined();
});
