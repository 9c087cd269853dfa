// Types the guide from a Dockerfile on three machines with default settings, and then destroys one of them.
import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { Authority, ROOTS } from "../../support/machines/authority.js";
import { installGuideImages, missingForImages } from "../../support/machines/guide-images.js";
import type { Machine } from "../../support/machines/machine.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { ProductionCluster } from "../../support/machines/production-cluster.js";
import { sectionOf, typeBlock } from "../../support/manual/blocks.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { notYet, until } from "../../support/until.js";

const DOMAIN = "shop.example.com";

unlessMissing(missingForMachines ?? missingForImages).describe("a repository", () => {
  let cluster: ProductionCluster;

  /** The desk's `NOMAD_ADDR` is server-1. */
  const type = (lines: string): Promise<string> =>
    cluster.desk.type(`exec 2>&1\nmkdir -p /root/shop; cd /root/shop\n${lines}`);

  async function follow(heading: string, edit = (lines: string) => lines): Promise<void> {
    for (const block of sectionOf("dockerfile-to-https.md", heading))
      await typeBlock(block, (lines) => type(edit(lines)));
  }

  const pageOf = (machine: Machine): Promise<string> =>
    until(() =>
      type(
        `curl -fsS --max-time 20 --cacert ${ROOTS} --resolve ${DOMAIN}:443:${cluster.addresses(machine).public} https://${DOMAIN}/`,
      ).catch(notYet),
    );

  /** Asks the machines, not Steppe. */
  const pageInContainer = (machines: readonly Machine[]): Promise<string> =>
    until(() => {
      const read = "docker exec $(docker ps -q --filter name=^web- | head -1) head -n 1 /site/index.html";
      return Promise.any(machines.map((machine) => machine.type(read))).catch(notYet);
    }, "a container of web");

  beforeAll(async () => {
    cluster = await ProductionCluster.start({ setup: "commands" });
    await installGuideImages(cluster.servers, ["caddy"]);
    await installGuideImages([cluster.desk], ["pebble"]);
    await cluster.waitUntilHealthy();
  });

  afterAll(() => cluster?.destroy());

  test("is served over HTTPS after two more commands", async () => {
    const flags = await (await Authority.start(cluster, DOMAIN, 90 * 86_400)).flagsOn(cluster.desk);
    const [setup] = sectionOf("dockerfile-to-https.md", "Prepare the cluster");
    await typeBlock(setup, (lines) => cluster.desk.type(lines.replace("setup ingress", `$& ${flags}`)));
    await follow("The repository");
    await follow("Run it");
    for (const server of cluster.servers) expect(await pageOf(server)).toBe("shop 1\n");
  });

  test("leaves the filter remover where no stop of the agent's service kills it", async () => {
    const read = "cat /proc/$(pgrep -of 'steppe-filter-remove[r]')/cgroup | grep -E '^0:|name=systemd'";
    await until(async () => (await cluster.servers[0].type(read).catch(notYet)).includes("/steppe-supervisors"));
  });

  test("is released when it has changed", async () => {
    await follow("Release a change");
    await until(async () => (await pageOf(cluster.servers[0])) === "shop 2\n", "the new page");
  });

  test("starts on a new node after the server that took the push is destroyed", async () => {
    const node = await cluster.addNode();
    const [first, second] = cluster.servers;
    await node.type("systemctl stop steppe");
    await until(async () => !/node-1.*ready/.test(await type("steppe node status")), "the node's absence");
    await type("echo 'shop 3' >index.html; steppe job run compose.yaml");
    await first.powerOff();
    expect(await node.type("docker images")).not.toContain("shop-web");
    await node.type("systemctl start steppe");
    await until(async () => /node-1.*ready/.test(await second.type("steppe node status").catch(notYet)), "the node");
    for (const server of cluster.servers.slice(1)) await server.type("steppe node eligibility -self -disable");
    await until(() => second.type("steppe job scale -detach shop web 3").catch(notYet));
    expect(await pageInContainer([node])).toBe("shop 3\n");
  });
});
