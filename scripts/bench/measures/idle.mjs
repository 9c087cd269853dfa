// What three machines from `cluster init` cost while ten containers run and nothing happens. The containers are in the
// cluster network, as those of a Compose project. The baseline's cluster runs at the same time, on the same host.
import { addInstalledProgramsToPath } from "../../test/machine.mjs";
import { importRig } from "../../test/rig.mjs";
import { pause, until } from "../api.mjs";
import { buildsOf, recordCosts } from "../builds.mjs";
import { Skipped } from "../context.mjs";
import { sizesFrom } from "../fleet/fleet-cluster.mjs";

export const name = "idle";
export const onlyByName = true;

const CONTAINERS = 10;
/** The data is on ext4, as on a rented machine, and not on the overlay of a test machine. */
const DISK_MB = 8192;
const JOB = `job "site" {
  group "web" {
    count = ${CONTAINERS}
    network {
      mode = "cluster"
      port "http" { to = 8000 }
    }
    service {
      name     = "web"
      provider = "nomad"
      port     = "http"
      check {
        type     = "tcp"
        interval = "10s"
        timeout  = "2s"
      }
    }
    task "web" {
      driver = "docker"
      config {
        image   = "busybox:1"
        command = "httpd"
        args    = ["-f", "-p", "8000"]
      }
      resources { memory = 32 }
    }
  }
}`;

export async function run(context) {
  addInstalledProgramsToPath();
  const { missingForMachines } = await importRig("machines/prerequisite.ts");
  if (missingForMachines !== undefined) throw new Skipped(missingForMachines);
  const { ProductionCluster } = await importRig("machines/production-cluster.ts");
  const { settleSeconds, seconds } = sizesFrom("BENCH_IDLE", context.sizes.idle);
  const clusters = [];
  try {
    for (const release of buildsOf(context)) {
      context.say(`idle: starting the machines of ${release}`);
      clusters.push(await ProductionCluster.start({ setup: "commands", release, diskMB: DISK_MB }));
    }
    await Promise.all(clusters.map((cluster) => cluster.runJob(JOB)));
    for (const cluster of clusters) await until("the containers", () => runsAll(cluster), { intervalMs: 2000 });
    context.say(`idle: waiting for ${settleSeconds} s, and then measuring for ${seconds} s`);
    await pause(settleSeconds * 1000);
    const before = await Promise.all(clusters.map(usageOf));
    await pause(seconds * 1000);
    const after = await Promise.all(clusters.map(usageOf));
    for (const cluster of clusters) if (!(await runsAll(cluster))) throw new Error("a container has stopped");
    const costs = after.map(({ processorMs, writtenBytes }, at) => ({
      "idle.processor": processorMs - before[at].processorMs,
      "idle.written": writtenBytes - before[at].writtenBytes,
    }));
    recordCosts(context, [costs], `in ${seconds} s`);
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.destroy()));
  }
}

async function runsAll({ servers }) {
  const lists = await Promise.all(servers.map((machine) => machine.type("docker ps -q -f name=^web-")));
  return lists.join("").split("\n").filter(Boolean).length === CONTAINERS;
}

async function usageOf({ servers }) {
  const usages = await Promise.all(servers.map((machine) => machine.usage()));
  const sum = (field) => usages.reduce((total, usage) => total + usage[field], 0);
  return { processorMs: sum("processorMs"), writtenBytes: sum("writtenBytes") };
}
