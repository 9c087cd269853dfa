// Types docs/guides/wireguard.md on three machines between which only WireGuard's port is open.
import { readFileSync } from "node:fs";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { Authority, ROOTS } from "../../support/machines/authority.js";
import { installGuideImages, missingForImages } from "../../support/machines/guide-images.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { IMAGE, ProductionCluster, tokenIn } from "../../support/machines/production-cluster.js";
import { sectionOf, typeBlock } from "../../support/manual/blocks.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { notYet, until } from "../../support/until.js";

const GUIDE = "wireguard.md";
const DOMAIN = "shop.example.com";
/** Of Debian's packages. `wg-quick` starts `wireguard-go` if the kernel lacks WireGuard. */
const FILES = [
  ...["wg", "wg-quick", "wireguard-go"].map((name) => `/usr/bin/${name}`),
  ...["wg-quick.target", "wg-quick@.service"].map((name) => `/lib/systemd/system/${name}`),
];
/** Many packets of the full size, which a wrong MTU would lose. */
const BYTES = 1_000_000;
const compose = (https = "", more = "") => `name: shop
services:
  web:
    image: ${IMAGE}
    command: [sh, -c, "head -c ${BYTES} /dev/zero >/tmp/index.html; exec httpd -f -p 8000 -h /tmp"]
    stop_signal: SIGKILL
    ports: ["8081:8000"]
    ${https}
  ${more}`;
const CALLERS = `caller: { image: "${IMAGE}", command: sleep 1d, ports: ["8082:1"], stop_signal: SIGKILL, deploy: { replicas: 3 } }`;

const missing = missingForMachines ?? missingForImages ?? missingPrograms("wg-quick", "wireguard-go");

unlessMissing(missing).describe("machines with only public addresses", () => {
  let cluster: ProductionCluster, first;

  const type = (block, machine, edit = (lines) => lines) =>
    typeBlock(block, (lines) => machine.type(`exec 2>&1\n${edit(lines)}`));
  const download = (machine, command) =>
    until(async () => Number(await machine.type(`${command} | wc -c`).catch(notYet)) === BYTES, command, 120_000);

  async function expectService() {
    for (const server of cluster.servers) {
      await download(server, "docker exec $(docker ps -qf name=^caller-) wget -qO- http://web:8000/");
      const resolve = `--resolve ${DOMAIN}:443:${cluster.addresses(server).public}`;
      await download(cluster.desk, `curl -fs -m 10 --cacert ${ROOTS} ${resolve} https://${DOMAIN}/`);
    }
  }

  const closeFirewall = (server) =>
    server.type(`ip address flush dev eth1
      iptables -t raw -A PREROUTING -i eth0 -p udp --dport 51820 -j ACCEPT
      iptables -t raw -A PREROUTING -i eth0 -s 203.0.113.0/30 -j DROP`);

  beforeAll(async () => {
    cluster = await ProductionCluster.start({ setup: "none" });
    first = cluster.machine("server-1");
    for (const server of cluster.servers) {
      for (const file of FILES) await server.write(file, readFileSync(file, "latin1"));
      // These machines have no udev.
      const device = "ExecStartPre=-/bin/sh -c 'mkdir /dev/net; mknod /dev/net/tun c 10 200'";
      await server.write("/etc/systemd/system/wg-quick@.service.d/tun.conf", `[Service]\n${device}\n`);
      await server.type("chmod +x /usr/bin/wg /usr/bin/wg-quick /usr/bin/wireguard-go");
      await closeFirewall(server);
    }
    await installGuideImages(cluster.servers, ["caddy"]);
    await installGuideImages([cluster.desk], ["pebble"]);
  }, 900_000);

  afterAll(() => cluster?.destroy());

  test("the first runs a project alone, and points to the guide", async () => {
    expect(await first.type("steppe cluster init")).toContain(`docs/guides/${GUIDE}`);
    await first.type("cat >compose.yaml; steppe job run compose.yaml", compose());
  });

  test("get a tunnel, which a new first machine would use", async () => {
    const [keys] = sectionOf(GUIDE, "Create the keys");
    const blocks = cluster.servers.map((server) =>
      type(keys, server, (lines) => lines.replaceAll(/\.1\b/g, `.${server.name.at(-1)}`)),
    );
    const peers = (await Promise.all(blocks)).join("");
    for (const server of cluster.servers) await server.write("/etc/wireguard/peers", peers);
    await cluster.follow(GUIDE, "Start the tunnel");
    const init = "steppe cluster init -advertise 10.99.0.2 -config-dir /tmp/etc -data-dir /tmp/data";
    const written = await cluster.machine("server-2").type(`${init} 2>&1; cat /tmp/etc/*`);
    expect(written).toContain('network_interface = "wg0"');
    expect(written).not.toMatch(/public|Warning/);
  });

  test("the first moves into it with its project, and the others join without a warning", async () => {
    await cluster.follow(GUIDE, "Move a machine that runs Steppe already");
    await download(cluster.desk, "curl -s -m 10 203.0.113.1:8081");
    const [init, join] = sectionOf(GUIDE, "Set up the cluster");
    const token = tokenIn(await type(init, first), "server");
    for (const name of join.on)
      expect(await type(join, cluster.machine(name), (lines) => lines.replace("TOKEN", token))).not.toContain(
        "Warning",
      );
    const invitation = tokenIn(await first.type("steppe cluster invite -management ada"), "user");
    const [connect] = sectionOf(GUIDE, "Connect your own machine");
    await type(connect, cluster.desk, (lines) => lines.replace("TOKEN", invitation));
  });

  test("services and the ingress of every machine reach one copy through the tunnel", async () => {
    const authority = await Authority.start(cluster, DOMAIN, 86_400);
    expect(await first.type(`steppe setup ingress ${await authority.flagsOn(first)}`)).toContain("203.0.113.3");
    await first.type("cat >compose.yaml; steppe job run compose.yaml", compose(`x-https: ${DOMAIN}:8000`, CALLERS));
    await expectService();
  });

  test("and do so again after a reboot", async () => {
    const machine = cluster.machine("server-3");
    await machine.reboot();
    await closeFirewall(machine);
    await expectService();
  });
});
