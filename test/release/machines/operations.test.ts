import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { withoutReleased } from "../../support/processes/released.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { notYet, until } from "../../support/until.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { CHECKOUT, IMAGE, ProductionCluster } from "../../support/machines/production-cluster.js";
import { HEARTBEAT_GRACE, timed } from "../../support/machines/timing.js";
import { type Call, CONSUL_API, type Copy, WebService } from "../../support/machines/web-service.js";

/** A container on Docker's own bridge on every machine. Only with one does the bridge's address count as in use. */
const PLAIN_CONTAINERS = `job "plain" {
  type = "system"
  group "plain" {
    restart {
      delay = "1s"
    }
    task "plain" {
      driver = "docker"
      config {
        image = "${IMAGE}"
        args  = ["sleep", "inf"]
      }
    }
  }
}`;

/** The rule that operators of the released version added, because Docker's firewall kept callers out. */
const WORKAROUND = "NOMAD-ADMIN -o nomad -d 172.26.64.0/20 -j ACCEPT";
const DOCKER_BRIDGE = "172.17.0.1";

unlessMissing(missingForMachines ?? withoutReleased).describe("a service that is called all the time", () => {
  let cluster: ProductionCluster;
  let web: WebService;

  beforeAll(async () => {
    cluster = await ProductionCluster.start({ release: "71f135ec", configuration: CONSUL_API + HEARTBEAT_GRACE });
    await cluster.runJob(PLAIN_CONTAINERS);
    web = await WebService.start(cluster);
    for (const server of cluster.servers) {
      await server.type(`iptables -A ${WORKAROUND}`);
      await until(() => server.type("docker ps --quiet --filter name=^plain-"), "a container on Docker's bridge");
    }
    await web.waitForCatalog();
    await web.takeCalls();
  });

  afterAll(() => cluster?.destroy());

  const failed = (calls: readonly Call[]): Call[] => calls.filter(({ error }) => error !== undefined);

  /** Waits for what must hold after every step: a leader, and then a catalog that agrees with the containers. */
  async function settle(step: string): Promise<Copy[]> {
    const copies = await timed(
      `${step}, until there is a leader and the catalog agrees`,
      cluster.leader().then(() => web.waitForCatalog()),
    );
    await cluster.waitUntilHealthy();
    return copies;
  }

  async function raftAddresses(): Promise<string[]> {
    const { Servers } = await cluster.request<{ Servers: { Address: string }[] }>("/v1/operator/raft/configuration");
    return Servers.map(({ Address }) => Address).sort();
  }

  async function expectPrivateAddresses(): Promise<void> {
    const withPort = (port: number): string[] => [1, 2, 3].map((host) => `10.0.0.${host}:${port}`);
    await until(async () => {
      const nodes = await cluster.request<{ ID: string }[]>("/v1/nodes");
      const details = await Promise.all(nodes.map(({ ID }) => cluster.request<{ HTTPAddr: string }>(`/v1/node/${ID}`)));
      const found = [...(await raftAddresses()), ...details.map(({ HTTPAddr }) => HTTPAddr).sort()].join(" ");
      return found === [...withPort(4647), ...withPort(4646)].join(" ") || notYet(found);
    }, "servers and nodes to have their private addresses");
    // The desk's server forwards these requests to the nodes.
    for (const { allocation } of await web.copies())
      expect(await cluster.desk.type(`steppe alloc logs ${allocation}`)).toContain(allocation);
  }

  test("an upgrade heals a cluster whose servers all advertise Docker's bridge, and no call fails", async () => {
    const before = await web.copies();
    // A rolling restart of the released version. The leader records the first wrong address, and then loses its quorum.
    const leader = await cluster.leader();
    const [first, second] = cluster.servers.filter((server) => server !== leader);
    await cluster.restartAgent(first);
    await until(async () => {
      const path = "/v1/operator/raft/configuration";
      return JSON.stringify(await cluster.request(path, { via: leader })).includes(`${DOCKER_BRIDGE}:4647`);
    }, "the wrong address in the Raft configuration");
    for (const server of [second, leader]) await cluster.restartAgent(server);
    for (const server of cluster.servers)
      expect(await server.type("systemctl show -P StatusText steppe")).toContain(DOCKER_BRIDGE);

    for (const server of cluster.servers) await cluster.install(server, CHECKOUT);
    expect(await settle("upgrade")).toEqual(before);
    await expectPrivateAddresses();
    for (const server of cluster.servers) {
      await until(async () => (await server.type("iptables -S CNI-FORWARD")).includes("DNAT"), "the agent's own rule");
      await server.type(`iptables -D ${WORKAROUND}`);
    }
    expect(failed(await web.takeCalls())).toEqual([]);
  });

  test("three rolling restarts restart no container, and no call fails", async () => {
    const before = await web.copies();
    for (const round of [1, 2, 3]) {
      for (const server of cluster.servers) {
        await cluster.restartAgent(server);
        expect(await settle(`restart ${round} of ${server.name}`)).toEqual(before);
      }
    }
    await expectPrivateAddresses();
    expect(failed(await web.takeCalls())).toEqual([]);
  });

  test("after a reboot of each machine its copy returns, and calls to the others never fail", async () => {
    for (const server of cluster.servers) {
      const ofOthers = (copies: Copy[]): Copy[] => copies.filter(({ machine }) => machine !== server.name);
      const others = ofOthers(await web.copies());
      await server.powerOff();
      await cluster.leader(cluster.servers.filter((other) => other !== server));
      await server.powerOn();
      expect(ofOthers(await settle(`reboot of ${server.name}`))).toEqual(others);
      const calls = await web.takeCalls();
      expect(failed(calls).filter(({ instance }) => others.some(({ address }) => address === instance))).toEqual([]);
    }
    await expectPrivateAddresses();
  });

  test("after a restore the catalog has the checks as they are now, not as they were", async () => {
    const [mended, broken] = cluster.servers;
    await web.setHealthy(mended, false);
    await web.waitForCatalog();
    await cluster.follow("backup.md", "Create the recovery key");
    await cluster.follow("backup.md", "Save");
    await web.setHealthy(mended, true);
    await web.setHealthy(broken, false);
    const before = await web.waitForCatalog();

    await cluster.follow("volume-backups.md", "Restore the state", [cluster.desk]);
    expect(await settle("restore")).toEqual(before);
    expect(failed(await web.takeCalls())).toEqual([]);
  });
});
