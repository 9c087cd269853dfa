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

/** It needs longer to stop than Docker would wait, and then reads its secrets directory. */
const SLOW = [
  "exec >>/local/notes; echo stopped >/secrets/word",
  "trap 'sleep 12; cat /secrets/word; exit 0' USR1; echo started; while sleep 0.5; do :; done",
].join("; ");
const slowTask = (driver: string, config: string): string => `task "${driver}" {
  driver       = "${driver}"
  kill_signal  = "SIGUSR1"
  kill_timeout = "30s"
  config {
    ${config}
    command = "/bin/sh"
    args    = ["-c", "${SLOW}"]
  }
}`;
const SERVICE = `job "slow" {
  constraint {
    attribute = "\${node.unique.name}"
    value     = "node-1"
  }
  group "g" {
    ${slowTask("docker", `image = "${IMAGE}"`)}
    ${slowTask("exec", "")}
  }
}`;

const onNode = { image: IMAGE, deploy: { placement: { constraints: ["node.hostname == node-1"] } } };
/** Its site still needs the database two seconds after its own signal. */
const PROJECT = {
  name: "shop",
  services: {
    db: {
      ...onNode,
      command: ["sh", "-c", "echo saved >/data/index.html; exec httpd -f -p 5432 -h /data"],
      stop_signal: "SIGKILL",
      volumes: ["data:/data"],
    },
    site: {
      ...onNode,
      command: [
        "sh",
        "-c",
        "trap 'sleep 2; timeout 3 wget -qO- http://db:5432/ >/out/last-call 2>&1; exit 0' TERM; while sleep 0.2; do :; done",
      ],
      depends_on: ["db"],
      volumes: ["out:/out"],
    },
  },
  volumes: { data: {}, out: {} },
};

let cluster: ProductionCluster;
afterAll(() => cluster?.destroy());

test("at a shutdown tasks get their signal and their time before the engines stop, and run again after the boot", async () => {
  cluster = await ProductionCluster.start({ setup: "commands" });
  const node = await cluster.addNode();
  const allocations = (): Promise<Allocation[]> => cluster.request("/v1/job/work/allocations");
  await cluster.runJob(JOB);
  await until(async () => (await allocations()).some(({ ClientStatus }) => ClientStatus === "running"), "the task");
  await cluster.runJob(SERVICE);
  const notes = async (): Promise<string[]> =>
    (await node.type("cat /var/lib/steppe/alloc/*/*/local/notes || true")).split("\n").slice(0, -1);
  await until(async () => (await notes()).length === 2, "the slow tasks");
  await cluster.desk.write("/root/shop/compose.yaml", JSON.stringify(PROJECT));
  await cluster.desk.type("steppe job run shop/compose.yaml 2>&1");
  const timeout = "docker inspect -f '{{.Config.StopTimeout}}' $(docker ps -q --filter name=^docker-)";
  expect(await node.type(timeout)).toBe("30\n");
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

  await cluster.restartAgent(node);
  await node.type(": >/root/order");
  expect(await notes()).toEqual(["started", "started"]);

  await node.shutDown();
  await node.powerOn();

  const [first, ...engines] = (await node.type("cat /root/order")).trim().split("\n");
  expect([first, engines.sort()]).toEqual(["agent", ["docker", "podman"]]);
  expect(await node.type("find /var/lib/steppe/host_volumes -name last-call -exec cat {} +")).toBe("saved\n");
  await until(() => node.type("docker ps --quiet --filter name=^t-"), "the work to run again");
  expect((await allocations()).map(({ ClientStatus }) => ClientStatus)).not.toContain("complete");
  await until(async () => (await notes()).filter((line) => line === "started").length === 4, "the slow tasks");
  expect(await notes()).toEqual(["started", "stopped", "started", "started", "stopped", "started"]);
});
