import { afterAll, expect } from "@jest/globals";
import type { Allocation } from "@steppe/structs";

import { missingForMachines } from "../../support/machines/prerequisite.js";
import { IMAGE, ProductionCluster } from "../../support/machines/production-cluster.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const { test } = unlessMissing(missingForMachines);
/** It exits with 0 when it is interrupted. */
const UNTIL_INTERRUPTED = "trap 'exit 0' TERM; while sleep 0.1; do :; done";
const JOB = `job "work" {
  type = "batch"
  constraint {
    attribute = "\${node.unique.name}"
    value     = "node-1"
  }
  group "g" {
    task "t" {
      driver = "docker"
      config {
        image = "${IMAGE}"
        args  = ["sh", "-c", "${UNTIL_INTERRUPTED}"]
      }
    }
  }
}`;

let cluster: ProductionCluster;
afterAll(() => cluster?.destroy());

test("at a shutdown the agent stops before the containers, and their work runs again after the boot", async () => {
  cluster = await ProductionCluster.start({ setup: "commands" });
  const node = await cluster.addNode();
  const allocations = (): Promise<Allocation[]> => cluster.request("/v1/job/work/allocations");
  await cluster.runJob(JOB);
  await until(async () => (await allocations()).some(({ ClientStatus }) => ClientStatus === "running"), "the task");
  const note = (name: string): string => `echo ${name} >>/root/order`;
  // The agent's stop is slow, so that an engine that does not wait for it comes first.
  const slow = `[Service]\nExecStop=/bin/sleep 3\nExecStopPost=/bin/sh -c '${note("agent")}'\n`;
  await node.write("/etc/systemd/system/steppe.service.d/test.conf", slow);
  await node.write(
    "/etc/systemd/system/docker.service.d/test.conf",
    `[Service]\nExecStop=/bin/sh -c '${note("docker")}'\n`,
  );
  // The machines have no Podman. This is the scope that it creates for a container.
  await node.write(
    "/root/container",
    `trap '${note("podman")}; exit 0' TERM; : >/root/order; while :; do sleep 0.1; done`,
  );
  await node.type(`systemctl daemon-reload
    run="systemd-run --quiet -p DefaultDependencies=no"
    $run $run --scope --slice=machine --unit=libpod-c0ffee sh /root/container`);
  await until(() => node.type("ls /root/order 2>/dev/null || true"), "the scope");

  await node.type("systemctl poweroff --no-block");
  await until(
    () =>
      node.type("true").then(
        () => false,
        (error: unknown) => String(error).includes("is off"),
      ),
    "the end of the shutdown",
  );
  await node.reboot();

  const [first, ...engines] = (await node.type("cat /root/order")).trim().split("\n");
  expect([first, engines.sort()]).toEqual(["agent", ["docker", "podman"]]);
  await until(() => node.type(`docker ps --quiet --filter ancestor=${IMAGE}`), "the work to run again");
  expect((await allocations()).map(({ ClientStatus }) => ClientStatus)).not.toContain("complete");
});
