import { chmodSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, expect, test } from "@jest/globals";
import type { Logger } from "winston";

import { until } from "../../../test/support/until.js";
import { ManualClock } from "../../shared/test/manual-clock.js";
import { ServiceManager } from "../src/service-manager.js";

const directory = mkdtempSync(join(tmpdir(), "steppe-service-manager-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const told = join(directory, "told");
const read = (): string => (existsSync(told) ? readFileSync(told, "utf8") : "");
const warnings: string[] = [];
const logger = { warn: (text: string) => void warnings.push(text) } as unknown as Logger;

/** Stands in for systemd's command, and writes down what it is to send, and where. */
function environment(): NodeJS.ProcessEnv {
  const file = join(directory, "systemd-notify");
  writeFileSync(file, `#!/bin/sh\necho "$NOTIFY_SOCKET $*" >>${told}\n`);
  chmodSync(file, 0o755);
  return { PATH: `${directory}:${process.env["PATH"]}`, NOTIFY_SOCKET: "/run/notify" };
}

test("a service of Type=notify says that it is ready, and that it lives as often as systemd wants", async () => {
  const variables = { ...environment(), WATCHDOG_USEC: "100000", WATCHDOG_PID: String(process.pid) };
  const manager = new ServiceManager(variables, logger);
  // Tasks get parts of the environment, and must not speak for the agent.
  expect(Object.keys(variables)).toEqual(["PATH"]);
  manager.waiting("the disk is full");
  await until(() => read().includes("STATUS=the disk is full EXTEND_TIMEOUT_USEC=120000000"));
  manager.ready("listens");
  await until(() => read().includes("/run/notify READY=1 STATUS=listens") && read().includes("WATCHDOG=1"));
  manager.stopping();
  await until(() => read().includes("STOPPING=1"));
  expect(warnings).toEqual([]);
});

test("where no service manager asks, nothing is sent", async () => {
  new ServiceManager({ PATH: environment()["PATH"] }, logger).ready("listens alone");
  new ServiceManager(environment(), logger).ready("listens later");
  await until(() => read().includes("later"));
  expect(read()).not.toContain("alone");
});

test("a drain that outlasts systemd's 90 seconds extends the stop again and again", async () => {
  const clock = new ManualClock();
  let end = (): void => undefined;
  const drain = new Promise<void>((resolve) => (end = resolve));
  const waited = new ServiceManager(environment(), logger).waitFor("drains", drain, clock);
  const extensions = (): number => String(read()).split("STATUS=drains EXTEND_TIMEOUT_USEC=120000000").length - 1;
  for (let count = 1; count <= 4; count++) {
    clock.advance(30_000);
    await until(() => extensions() === count);
  }
  end();
  await expect(waited).resolves.toBeUndefined();
});
