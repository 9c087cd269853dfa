// A drill on a machine from `cluster init`, which can reach the original.
import { expect } from "@jest/globals";

import { missingForMachines } from "../../support/machines/prerequisite.js";
import { ProductionCluster } from "../../support/machines/production-cluster.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { notYet, until } from "../../support/until.js";

const JOB = `job "mailer" {
  type = "system"
  group "g" {
    update {
      min_healthy_time = "1s"
    }
    task "t" {
      driver = "docker"
      config {
        image   = "busybox:1"
        command = "sleep"
        args    = ["10000"]
      }
    }
  }
}`;

unlessMissing(missingForMachines).test("a drill has the secrets, and runs a job only when it is started", async () => {
  const cluster = await ProductionCluster.start({ setup: "none" });
  try {
    const [real, spare] = cluster.servers;
    await Promise.all([real, spare].map((machine) => machine.type("steppe cluster init")));
    await real.type("steppe job run -", JOB);
    await real.type("steppe var put mail password=p; steppe operator snapshot save state.snap");
    const container = await real.type("docker ps -q");
    await spare.type("base64 -d > state.snap", await real.type("base64 state.snap"));
    await real.copyTo(spare, "/root/steppe-recovery.key", "real.key");
    await spare.type("steppe operator snapshot restore -drill -key real.key state.snap");
    await until(async () => /server-2.*ready/.test(await spare.type("steppe node status").catch(notYet)), "the node");
    expect(await spare.type("steppe var get -item password mail")).toBe("p");
    expect(await spare.type("steppe job eval mailer")).not.toContain("created");
    expect(await spare.type("docker ps -aq")).toBe("");
    await spare.type("steppe job start mailer");
    expect(await spare.type("docker ps -q")).not.toBe("");
    expect(await real.type("docker ps -q")).toBe(container);
  } finally {
    await cluster.destroy();
  }
});
