import { setTimeout as sleep } from "node:timers/promises";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { IMAGE } from "../../support/machines/production-cluster.js";
import { missingForSite, SteadySite } from "../../support/machines/steady-site.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

/** Longer than the servers wait for a node, so that a wrong decision has been taken by then. */
const AFTERMATH_MS = 30_000;
const TEST_TIMEOUT_MS = 900_000;

const BURN = `job "burn" {
  type = "system"
  group "burn" {
    task "burn" {
      driver       = "docker"
      kill_timeout = "1s"
      config {
        image   = "${IMAGE}"
        command = "sh"
        args    = ["-c", "for i in $(seq $((2 * $(nproc)))); do timeout 900 sh -c 'while :; do :; done' & done; wait"]
      }
    }
  }
}`;

unlessMissing(missingForSite).describe("with the settings of cluster init, no task is restarted", () => {
  let site: SteadySite;

  beforeAll(async () => {
    site = await SteadySite.start();
  });
  afterAll(() => site?.cluster.destroy());

  const onAll = (lines: string) => Promise.all(site.cluster.servers.map((server) => server.type(lines)));

  /** Returns the calls that have failed since the event began. */
  async function expectSameTasksAfter(event: () => Promise<unknown>) {
    const allocations = async () => {
      const all =
        await site.cluster.request<{ ID: string; JobID: string; ClientStatus: string }[]>(
          "/v1/allocations?namespace=*",
        );
      return all.filter(({ JobID }) => JobID !== "burn").map(({ ID, ClientStatus }) => `${ID} ${ClientStatus}`);
    };
    const [before, startedMs] = [[await site.containers(), await allocations()], Date.now()];
    await event();
    await sleep(AFTERMATH_MS);
    await site.cluster.waitUntilHealthy();
    expect([await site.containers(), await allocations()]).toEqual(before);
    const calls = await site.callsSince(startedMs);
    const failed = calls.filter(({ error }) => error !== undefined);
    const slowestMs = Math.max(...calls.map((call) => call.endedMs - call.startedMs));
    process.stderr.write(`${failed.length} of ${calls.length} calls failed, the slowest took ${slowestMs} ms\n`);
    return failed;
  }

  test("and no call fails when all agents restart in turn", async () => {
    const restartAll = async (): Promise<void> => {
      for (const server of site.cluster.servers) {
        await site.cluster.restartAgent(server);
        await site.cluster.waitUntilHealthy();
      }
    };
    expect(await expectSameTasksAfter(restartAll)).toEqual([]);
  });

  test.each(["leader", "follower"])("and no call fails when a %s's agent is paused for 8 seconds", async (role) => {
    const leader = await site.cluster.leader();
    const machine = role === "leader" ? leader : site.cluster.servers.find((server) => server !== leader);
    const signal = (name: string): string => `systemctl kill --kill-whom=main --signal=${name} steppe`;
    expect(await expectSameTasksAfter(() => machine.type(`${signal("STOP")}; sleep 8; ${signal("CONT")}`))).toEqual([]);
  });

  test.each([60, 240])(
    "and no call fails when no node reaches a server for %i seconds",
    async (seconds) => {
      const rule = "INPUT -p tcp --dport 4646 -j DROP";
      const block = () => onAll(`iptables -I ${rule}; sleep ${seconds}; iptables -D ${rule}`);
      expect(await expectSameTasksAfter(block)).toEqual([]);
    },
    TEST_TIMEOUT_MS,
  );

  test("when the machines cannot reach each other for a minute", async () => {
    await expectSameTasksAfter(async () => {
      for (const server of site.cluster.servers) server.cutOff();
      await sleep(60_000);
      for (const server of site.cluster.servers) server.reconnect();
    });
  });

  test(
    "and no call fails when tasks use all processors for ten minutes",
    async () => {
      const burn = async (): Promise<void> => {
        await site.cluster.runJob(BURN);
        await until(async () => (await onAll("docker ps -q -f name=^burn")).every(Boolean), "the busy tasks");
        await sleep(600_000);
        await site.cluster.desk.type("steppe job stop -purge burn");
      };
      expect(await expectSameTasksAfter(burn)).toEqual([]);
    },
    TEST_TIMEOUT_MS,
  );
});
