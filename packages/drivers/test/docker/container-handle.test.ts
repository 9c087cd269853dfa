import { spawnSync } from "node:child_process";

import { expect, test } from "@jest/globals";

import { until } from "../../../../test/support/until.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";
import { ContainerHandle } from "../../src/container/container-handle.js";

/** A container that ignores all signals but SIGKILL. The engine is unreachable for the first `lostSignals`. */
function stubbornContainer(lostSignals = 0) {
  const signals: string[] = [];
  let exit: () => void;
  const exited = new Promise<void>((resolve) => (exit = resolve));
  async function json({ path }: { path: string }) {
    const [, signal] = path.split("/kill?signal=");
    if (signal && lostSignals-- > 0) throw new Error("unreachable");
    if (signal) signals.push(signal);
    if (signal === "SIGKILL") exit();
    if (path.endsWith("/wait")) await exited;
    return { State: { Running: false, ExitCode: 137 } };
  }
  const handle = new ContainerHandle({ engine: { json }, id: "id", hadExited: false, clock: new ManualClock() });
  return { handle, signals };
}

test("a container that its task and its attached client both stop gets one signal, and can still be forced", async () => {
  const { handle, signals } = stubbornContainer();
  const stops = [handle.kill("SIGTERM", 10_000), handle.kill("SIGTERM", 10_000)];
  await until(() => signals.length > 0, "the first signal");
  await Promise.all([...stops, handle.kill("SIGTERM", 10_000), handle.kill("SIGKILL", 0)]);
  expect(signals).toEqual(["SIGTERM", "SIGKILL"]);
});

test("a stop signal that the engine has not taken is sent again", async () => {
  const { handle, signals } = stubbornContainer(1);
  await expect(handle.kill("SIGTERM", 10_000)).rejects.toThrow("unreachable");
  await Promise.all([handle.kill("SIGTERM", 10_000), handle.kill("SIGKILL", 0)]);
  expect(signals).toEqual(["SIGTERM", "SIGKILL"]);
});

test.each([
  ["has exited", false, true, false],
  ["runs", true, true, true],
  ["is on another machine", false, false, true],
])("a container that its engine calls running, and whose process %s", async (_name, isAlive, isLocal, isRunning) => {
  const Pid = isAlive ? process.pid : spawnSync("true").pid;
  const json = ({ path }: { path: string }) =>
    path.endsWith("/wait") ? new Promise(() => undefined) : Promise.resolve({ State: { Running: true, Pid } });
  const record = Promise.resolve({ id: "id", pid: isLocal ? Pid : 0 });
  const handle = new ContainerHandle({ engine: { json }, id: "id", record, clock: new ManualClock() });
  expect(await handle.isRunning()).toBe(isRunning);
});

test.each([
  ["before it was recovered", true, "2026-03-01T10:00:07.123456789Z", Date.UTC(2026, 2, 1, 10, 0, 7, 123)],
  ["at a time that the engine has not recorded", true, "0001-01-01T00:00:00Z", undefined],
  ["right after this agent has started it", false, "2026-03-01T10:00:07Z", undefined],
])("the time of a container that has exited %s", async (_name, isRecovered, FinishedAt, expectedMs) => {
  const json = () => Promise.resolve({ State: { Running: false, ExitCode: 0, FinishedAt } });
  const handle = new ContainerHandle({
    engine: { json },
    id: "id",
    hadExited: true,
    isRecovered,
    clock: new ManualClock(),
  });
  expect((await handle.wait()).exitedAtMs).toBe(expectedMs);
});
