import { readFile } from "node:fs/promises";
import * as path from "node:path";

import { afterEach, describe, expect, test } from "@jest/globals";

import { startClient, startServer, stopAgents } from "./agents.js";
import { allocation, mockTask, shellTask, temporaryDirectory } from "./fixtures.js";
import { until } from "../../../test/support/until.js";

afterEach(stopAgents);

describe("order and health", () => {
  test("prestart, main and poststop tasks run one after the other; a leader's end ends the others", async () => {
    const server = await startServer();
    const dataDir = await temporaryDirectory();
    await startClient(() => [server.address], dataDir);
    const script = (name: string, then = ""): string => `echo ${name} >>"$NOMAD_ALLOC_DIR/data/order"; ${then}`;
    const row = allocation([
      shellTask(script("after"), { Name: "after", Lifecycle: { Hook: "poststop", Sidecar: false } }),
      shellTask(script("main", "sleep 0.3"), { Name: "main", Leader: true }),
      shellTask("exec sleep 1000", { Name: "helper" }),
      shellTask(script("before", "sleep 0.2"), { Name: "before", Lifecycle: { Hook: "prestart", Sidecar: false } }),
    ]);
    server.assign(row);
    const update = await server.status(row.ID, "complete");
    const order = await readFile(path.join(dataDir, "alloc", row.ID, "alloc/data/order"), "utf8");
    expect(order).toBe("before\nmain\nafter\n");
    expect(update.TaskStates?.["helper"]?.Events?.map((event) => event.Type)).toContain("Leader Task Dead");
  });

  test("a service's health is reported, and judged anew for a new deployment", async () => {
    const server = await startServer();
    await startClient(() => [server.address], await temporaryDirectory());
    const row = allocation([mockTask({ run_for: "1h" })], { type: "service", DeploymentID: "d1" });
    server.assign(row);
    const healthy = (): unknown => server.updates.get(row.ID)?.DeploymentStatus?.Healthy;
    await until(() => healthy() === true, "health");
    server.updates.clear();
    server.assign({ ...row, DeploymentID: "d2" });
    await until(() => healthy() === true, "health in the new deployment");
    expect(server.updates.get(row.ID)?.TaskStates?.["t"]?.Restarts).toBe(0);
  });

  test("a failed task makes the allocation unhealthy and ends its siblings", async () => {
    const server = await startServer();
    await startClient(() => [server.address], await temporaryDirectory());
    const row = allocation([mockTask({ run_for: "5ms", exit_code: 1 }), mockTask({ run_for: "1h" }, { Name: "u" })], {
      type: "service",
      DeploymentID: "d1",
      // The task must fail before the allocation counts as healthy, however slow the machine is.
      group: { Update: { HealthCheck: "checks", MinHealthyTime: 3_600e9, HealthyDeadline: 7_200e9, MaxParallel: 1 } },
    });
    server.assign(row);
    const update = await until(() => {
      const found = server.updates.get(row.ID);
      return found?.TaskStates?.["u"]?.State === "dead" ? found : undefined;
    }, "both ends");
    expect(update).toMatchObject({ ClientStatus: "failed", DeploymentStatus: { Healthy: false } });
    expect(update.TaskStates?.["u"]?.Events?.map((event) => event.Type)).toContain("Sibling Task Failed");
    expect(update.TaskStates?.["t"]?.Events?.map((event) => event.Type)).toContain("Alloc Unhealthy");
  });
});
