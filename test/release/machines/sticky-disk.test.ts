// What "Disk space" promises for a sticky disk, with containers and the settings of `cluster init`.
import { afterAll, beforeAll, expect } from "@jest/globals";
import type { Allocation } from "@steppe/structs";

import { missingForMachines } from "../../support/machines/prerequisite.js";
import { IMAGE, ProductionCluster } from "../../support/machines/production-cluster.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const { test } = unlessMissing(missingForMachines);
let cluster: ProductionCluster;

const job = (name: string, script: string, disconnect = ""): string => `
job "${name}" {
  group "${name}" {
    ${disconnect}
    ephemeral_disk {
      sticky = true
    }
    update {
      min_healthy_time = "1s"
    }
    task "app" {
      driver      = "docker"
      kill_signal = "SIGKILL"
      config {
        image = "${IMAGE}"
        args  = ["sh", "-c", "${script}"]
      }
    }
  }
}`;

const allocationsOf = (name: string): Promise<Allocation[]> => cluster.request(`/v1/job/${name}/allocations`);
const steppe = (command: string): Promise<string> => cluster.desk.type(`steppe ${command}`);
const directoryOf = ({ ID }: Allocation): string => `/var/lib/steppe/alloc/${ID}`;
const running = (name: string, except?: Allocation): Promise<Allocation> =>
  until(async () => (await allocationsOf(name)).find((one) => one.ClientStatus === "running" && one.ID !== except?.ID));

beforeAll(async () => {
  if (!missingForMachines) cluster = await ProductionCluster.start({ setup: "commands", diskMB: 1500 });
});

afterAll(() => cluster?.destroy());

test("a task that fills its sticky disk is stopped, fills no other node, and the event's command frees it", async () => {
  const fill = "while :; do fallocate -l 5G /alloc/data/large; sleep 0.01; done";
  await cluster.runJob(job("writer", `until [ -e /alloc/go ]; do sleep 0.2; done; ${fill}`));
  const writer = await running("writer");
  const machine = cluster.machine(writer.NodeName);
  const agent = (): Promise<string> => machine.type("systemctl show --property=MainPID steppe");
  const before = await agent();
  await until(async () => /successful/.test(await steppe("job status writer")), "the deployment");
  const append = "head -c 8192 /dev/zero >>/var/lib/steppe/neighbour || date +%s%3N >>/run/failures";
  await machine.type(`echo 'while sleep 0.05; do ${append}; done' >/run/neighbour; touch /run/failures`);
  await machine.type("systemd-run --unit=neighbour sh /run/neighbour");
  await machine.type(`touch ${directoryOf(writer)}/alloc/go`);

  const eventsCommand = async () => /steppe (operator api \S+\/gc)/.exec(await steppe(`alloc status ${writer.ID}`));
  const [, command] = await until(eventsCommand, "the eviction");
  await until(async () => /filled the disk of another node/.test(await steppe("job why writer || true")), "the wait");
  expect(await allocationsOf("writer")).toHaveLength(1);
  expect(Number(await machine.type(`du -m ${directoryOf(writer)}/alloc/data | cut -f1`))).toBeGreaterThan(900);
  const failures = (await machine.type("cat /run/failures; systemctl stop neighbour")).trim().split("\n").map(Number);
  process.stderr.write(`a neighbour's writes failed for ${Math.max(...failures) - Math.min(...failures) + 50} ms\n`);
  await steppe(command);
  await running("writer", writer);
  expect(await machine.type("ls /var/lib/steppe/alloc")).not.toContain(writer.ID);
  expect(await agent()).toBe(before);
  await steppe("job stop -purge writer");
});

async function recoverDiskAfterOutage(name: string, { isCollected }: { isCollected: boolean }): Promise<void> {
  // The servers collect a lost allocation only when it can no longer run.
  await cluster.runJob(job(name, "exec sleep 3600", isCollected ? 'disconnect { stop_on_client_after = "30s" }' : ""));
  const old = await running(name);
  const machine = cluster.machine(old.NodeName);
  await until(async () => /successful/.test(await steppe(`job status ${name}`)), "the deployment");
  await machine.type(`echo the only copy >${directoryOf(old)}/alloc/data/file`);
  await machine.powerOff();
  const other = cluster.servers.find((server) => server !== machine) ?? machine;
  const ask = (command: string): Promise<string> => other.type(`steppe ${command} || true`);
  const replacement = async () => /^(\w{8}) .* run +running/m.exec(await ask(`job allocs ${name}`))?.[1];
  const next = await until(async () => {
    const id = await replacement();
    return id !== undefined && !old.ID.startsWith(id) && id;
  }, "the replacement");
  expect(await ask(`alloc status ${next}`)).toContain(`The node ${old.NodeName} keeps the files in`);
  expect(await ask("cluster health")).toContain("replaced without its sticky disk");
  const collect = async (): Promise<boolean> => {
    await ask("system gc");
    return !(await ask(`job allocs ${name}`)).includes(old.ID.slice(0, 8));
  };
  if (isCollected) await until(collect, "the servers to collect the old allocation");
  else expect(await collect()).toBe(false);

  await machine.powerOn();
  await cluster.waitUntilHealthy();
  const event = `Its files stay in ${directoryOf(old)} until`;
  await until(async () => (await ask(`node status ${old.NodeID}`)).includes(event), "the node's event");
  await until(async () => (await ask("cluster health")).includes(directoryOf(old)), "the problem");
  await steppe(`operator api -X PUT '/v1/client/gc?node_id=${old.NodeID}'`);
  await machine.type(`tar -C ${directoryOf(old)}/alloc/data -c . | steppe alloc exec ${next} tar -C /alloc/data -x`);
  expect(await steppe(`alloc fs ${next} alloc/data/file`)).toContain("the only copy");
  await steppe(`job stop -purge ${name}`);
}

test("a returning node keeps the disk of a copy that has started empty, and the manual's commands return it", () =>
  recoverDiskAfterOutage("site", { isCollected: false }));

test("the same holds if the servers have collected the old allocation", () =>
  recoverDiskAfterOutage("blog", { isCollected: true }));
