import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { ROOT } from "../../support/manual/blocks.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { IMAGE, ProductionCluster, tokenIn } from "../../support/machines/production-cluster.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { notYet, until } from "../../support/until.js";

const MINUTE_MS = 60_000;
const ELECTION_MS = 10_000;
const JOB = `job "count" {
  constraint {
    attribute = "\${node.unique.name}"
    value     = "node-1"
  }
  task "count" {
    driver = "docker"
    config {
      image   = "${IMAGE}"
      command = "sh"
      args    = ["-c", "n=0; while sleep 1; do n=$((n+1)); echo $n; done"]
    }
  }
}`;

unlessMissing(missingForMachines).describe("with certificates that live for one minute", () => {
  let cluster;

  beforeAll(async () => {
    cluster = await ProductionCluster.start({ setup: "none" });
    const printed = await cluster.machine("server-1").type("steppe cluster init -certificate-ttl 1m");
    await cluster.join(cluster.servers.slice(1), tokenIn(printed, "server"));
    await cluster.join([cluster.machine("node-1")], tokenIn(printed, "node"));
    await cluster.connectDesk();
    await cluster.desk.type("steppe job run -", JOB);
  });

  afterAll(() => cluster?.destroy());

  test(
    "ten minutes of writes, watches and logs fail only during an election",
    async () => {
      const { desk } = cluster;
      const leader = await cluster.leader();
      const follower = cluster.addresses(cluster.servers.find((server) => server !== leader)).private;
      const inBackground = (name, command) =>
        desk.type(`systemd-run --unit=${name} -p StandardOutput=file:/root/${name} ${command}`);
      const client = join(ROOT, "test/support/machines/steady-client.mjs");
      await inBackground("requests", `${process.execPath} ${client} ${follower} $NOMAD_CACERT $NOMAD_TOKEN`);
      await inBackground("logs", `steppe alloc logs -address https://${follower}:4646 -f -job count`);
      await sleep(3 * MINUTE_MS);
      await desk.type("steppe cluster ca rotate");
      await sleep(3 * MINUTE_MS);
      expect((await cluster.leader()).name).toBe(leader.name);
      const killedMs = Date.now();
      await leader.type("systemctl kill --signal=KILL --kill-whom=main steppe");
      await sleep(4 * MINUTE_MS);

      expect(await desk.type("systemctl is-active requests logs; systemctl stop requests logs")).toBe(
        "active\nactive\n",
      );
      const linesOf = async (name) => (await desk.type(`cat ${name}`)).trim().split("\n");
      const [requests, lines] = [(await linesOf("requests")).map((line) => JSON.parse(line)), await linesOf("logs")];
      const failed = requests.filter(({ error }) => error !== undefined);
      process.stderr.write(`${requests.length} requests, ${failed.length} failed; ${lines.length} lines of logs\n`);
      expect(
        failed.filter(({ startedMs, endedMs }) => endedMs < killedMs || startedMs > killedMs + ELECTION_MS),
      ).toEqual([]);
      for (const kind of ["write", "watch"])
        expect(requests.filter((request) => request.kind === kind).length).toBeGreaterThan(1000);
      expect(lines).toEqual(lines.map((_, index) => String(index + 1)));
      expect(lines.length).toBeGreaterThan(550);
      for (const machine of cluster.nodes)
        expect(await machine.type("journalctl -u steppe -o cat")).not.toMatch(/certificate has expired|cannot renew/);
    },
    20 * MINUTE_MS,
  );

  test(
    "after three minutes without power, everything returns by itself",
    async () => {
      await Promise.all(cluster.nodes.map((machine) => machine.powerOff()));
      await sleep(3 * MINUTE_MS);
      const startedMs = Date.now();
      await Promise.all(cluster.nodes.map((machine) => machine.powerOn()));
      await cluster.waitUntilHealthy();
      const restarted = async () =>
        /\n1\n2\n/.test(await cluster.desk.type("steppe alloc logs -job count").catch(notYet));
      await until(restarted, "the task to count from the start");
      process.stderr.write(
        `the task runs again ${Math.round((Date.now() - startedMs) / 1000)} s after power returned\n`,
      );
      expect(await cluster.desk.type("steppe node status")).toMatch(/(ready[^]*){4}/);
    },
    10 * MINUTE_MS,
  );
});
