import { createHash } from "node:crypto";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { ROOT } from "../../support/manual/blocks.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { IS_SOAK, SEED } from "../../support/search.js";
import { until } from "../../support/until.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { ProductionCluster, tokenIn } from "../../support/machines/production-cluster.js";
import { HEARTBEAT_GRACE, PATIENT_RAFT } from "../../support/machines/timing.js";

const PRELOAD = `NODE_OPTIONS=--import=${join(ROOT, "test/support/machines/kill-at-step.mjs")}`;
/** Fewer than either command has. */
const STEPS_MIN = 20;
const MOMENTS = IS_SOAK ? 10 : 2;

const draw = (what, count) => 1 + (createHash("sha256").update(`${SEED} ${what}`).digest().readUInt32BE() % count);

unlessMissing(missingForMachines).describe("steppe cluster init and join, on machines with systemd", () => {
  let cluster, node, first, printed, steps;

  async function interrupt(machine, command, step) {
    const output = await machine.type(`KILL_AT_STEP=${step} ${PRELOAD} steppe cluster ${command} || true`);
    expect(output).toMatch(/^killed /m);
    if (IS_SOAK) process.stderr.write(`${machine.name}, step ${step}: ${/^killed .*/m.exec(output)[0]}\n`);
  }

  const present = async () =>
    (await cluster.request("/v1/cluster/machines"))
      .filter(({ Removed }) => !Removed)
      .map(({ Name, Status }) => `${Name} ${Status}`)
      .sort();
  /** On a busy host, a server can count as failed for a moment. */
  async function expectMachines(expected) {
    const listed = await until(async () => {
      const all = await present();
      return !all.some((line) => line.endsWith("failed")) && all;
    });
    expect(listed).toEqual(expected);
  }
  const SERVERS = ["server-1 alive", "server-2 alive", "server-3 alive"];

  beforeAll(async () => {
    cluster = await ProductionCluster.start({ setup: "none", configuration: HEARTBEAT_GRACE + PATIENT_RAFT });
    [first, node] = [cluster.machine("server-1"), cluster.machine("node-1")];
  });

  afterAll(() => cluster?.destroy());

  test("three commands give three servers, also when each is killed once", async () => {
    await interrupt(first, "init", draw("init", STEPS_MIN));
    printed = await cluster.follow("first-cluster.md", "The first machine");
    const [others, token] = [cluster.servers.slice(1), tokenIn(printed, "server")];
    for (const server of others) await interrupt(server, `join ${token}`, draw(server.name, STEPS_MIN));
    await cluster.join(others, token);
    await cluster.follow("first-cluster.md", "Check the cluster");
    await cluster.connectDesk();
    await cluster.waitUntilHealthy();
    await expectMachines(SERVERS);
    const inspect =
      'steppe operator snapshot inspect -key steppe-recovery.key "$(ls /var/lib/steppe/backups/*.snap | tail -1)"';
    expect(await first.type(inspect)).toContain("The key opens this snapshot");
    expect(await first.type("systemctl is-enabled steppe; steppe operator gossip keyring list")).toMatch(
      /^enabled[^]*=/,
    );
  });

  test.each([
    ["INPUT -s 10.0.0.2", "the server at 10.0.0.2:4646 cannot connect to port 4646 of 10.0.0.4"],
    ["OUTPUT -d 10.0.0.3", "this machine cannot connect to 10.0.0.3:4646"],
  ])("a firewall rule for %s is found before anything changes", async (match, reason) => {
    const rule = `${match} -p tcp --dport 4646 -j DROP`;
    await node.type(`iptables -I ${rule}`);
    await expect(cluster.join([node], tokenIn(printed, "node"))).rejects.toThrow(reason);
    expect(await node.type(`iptables -D ${rule}; ls /etc/steppe.d; [ ! -e /var/lib/steppe ]`)).toBe("steppe.hcl\n");
  });

  test("a fourth command gives a node", async () => {
    const output = await node.type(`${PRELOAD} steppe cluster join ${tokenIn(printed, "node")}`);
    steps = Number(/steps: (\d+)/.exec(output)[1]);
    await expectMachines(["node-1 ready", ...SERVERS]);
    await cluster.follow("machines.md", "Rotate the authority");
  });

  test("a server that has just stopped, and was reset, joins again under its name", async () => {
    const leader = await cluster.leader();
    const server = cluster.servers.findLast((one) => one !== leader);
    const command = await first.type("steppe cluster token create server");
    const output = await server.type(`exec 2>&1; systemctl stop steppe; mv /var/lib/steppe /var/lib/old; ${command}`);
    await first.type(/`(steppe cluster remove \w+)`/.exec(output)[1]);
    await cluster.waitUntilHealthy();
    await expectMachines(["node-1 ready", ...SERVERS]);
  });

  test.each(Array.from({ length: MOMENTS }, (_, index) => index))(
    "a removed node is reset, and its join is killed at moment %d and run again",
    async (moment) => {
      await cluster.follow("machines.md", "Remove a machine");
      await node.type(`systemctl stop steppe; mv /var/lib/steppe /var/lib/steppe.${moment}`);
      const token = tokenIn(await cluster.follow("machines.md", "Join tokens"), "node");
      // Each moment is from another part of the command. A reset machine has no file of the package to remove.
      const part = (steps - 2) / MOMENTS;
      await interrupt(node, `join ${token}`, Math.floor(moment * part) + draw(moment, Math.floor(part)));
      await cluster.join([node], token);
      await expectMachines(["node-1 ready", ...SERVERS]);
      await until(async () => (await cluster.request("/v1/nodes")).length === 4, "exactly four nodes");
    },
  );
});
