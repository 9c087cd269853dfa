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
const compose = (https = "", more = "", bytes = BYTES) => `name: shop
services:
  web:
    image: ${IMAGE}
    command: [sh, -c, "head -c ${bytes} /dev/zero >/tmp/index.html; exec httpd -f -p 8000 -h /tmp"]
    stop_signal: SIGKILL
    ports: ["8081:8000"]
    ${https}
  ${more}`;
const CALLERS = `caller: { image: "${IMAGE}", command: sleep 1d, ports: ["8082:1"], stop_signal: SIGKILL, deploy: { replicas: 3 } }`;

const missing = missingForMachines ?? missingForImages ?? missingPrograms("wg-quick", "wireguard-go");

const type = (block, machine, edit = (lines) => lines) =>
  typeBlock(block, (lines) => machine.type(`exec 2>&1\n${edit(lines)}`));

const closeFirewall = (server) =>
  server.type(`ip address flush dev eth1
      iptables -t raw -A PREROUTING -i eth0 -p udp --dport 51820 -j ACCEPT
      iptables -t raw -A PREROUTING -i eth0 -s 203.0.113.0/30 -j DROP`);

async function installWireGuard(server) {
  for (const file of FILES) await server.write(file, readFileSync(file, "latin1"));
  // These machines have no udev.
  const device = "ExecStartPre=-/bin/sh -c 'mkdir /dev/net; mknod /dev/net/tun c 10 200'";
  // The kernel's WireGuard does not wait for an agent that starts, whose service has ten times the usual weight.
  const priority = "Slice=-.slice\nCPUWeight=10000";
  await server.write("/etc/systemd/system/wg-quick@.service.d/tun.conf", `[Service]\n${device}\n${priority}\n`);
  await server.type("chmod +x /usr/bin/wg /usr/bin/wg-quick /usr/bin/wireguard-go");
}

async function startTunnel(cluster) {
  const [keys] = sectionOf(GUIDE, "Create the keys");
  const blocks = cluster.servers.map((server) =>
    type(keys, server, (lines) => lines.replaceAll(/\.1\b/g, `.${server.name.at(-1)}`)),
  );
  const peers = (await Promise.all(blocks)).join("");
  for (const server of cluster.servers) await server.write("/etc/wireguard/peers", peers);
  await cluster.follow(GUIDE, "Start the tunnel");
}

unlessMissing(missing).describe("machines with only public addresses", () => {
  let cluster: ProductionCluster, first;

  const download = (machine, command) =>
    until(async () => Number(await machine.type(`${command} | wc -c`).catch(notYet)) === BYTES, command, 120_000);

  async function expectService() {
    for (const server of cluster.servers) {
      await download(server, "docker exec $(docker ps -qf name=^caller-) wget -qO- http://web:8000/");
      const resolve = `--resolve ${DOMAIN}:443:${cluster.addresses(server).public}`;
      await download(cluster.desk, `curl -fs -m 10 --cacert ${ROOTS} ${resolve} https://${DOMAIN}/`);
    }
  }

  beforeAll(async () => {
    cluster = await ProductionCluster.start({ setup: "none" });
    first = cluster.machine("server-1");
    for (const server of cluster.servers) {
      await installWireGuard(server);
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
    await startTunnel(cluster);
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

unlessMissing(missing).describe("three machines that serve over their public addresses", () => {
  let cluster: ProductionCluster;
  /** Several packets of the full size. Six steady downloads of a megabyte overload `wireguard-go` on two cores. */
  const PAGE_BYTES = 20_000;
  const ALLOW_PUBLIC = "client {\n cluster_network {\n allow_public = true\n }\n}\n";
  const repeat = (command) =>
    `while true; do began=$(date +%T); size=$(${command} 2>/tmp/error$$ | wc -c)
    echo $size $began $(date +%T) $(hostname) $(cat /tmp/error$$) >>/tmp/calls; sleep 0.3; done`;
  const inCaller = (flags = "") => `docker exec ${flags} $(docker ps -qf name=^caller-)`;

  beforeAll(async () => {
    cluster = await ProductionCluster.start({ setup: "none" });
    const [first, ...others] = cluster.servers;
    for (const server of cluster.servers) await server.type("ip address flush dev eth1");
    for (const server of cluster.servers) await installWireGuard(server);
    for (const server of others) await server.write("/etc/steppe.d/01-public-address.hcl", ALLOW_PUBLIC);
    await installGuideImages(cluster.servers, ["caddy"]);
    await installGuideImages([cluster.desk], ["pebble"]);
    await cluster.join(others, tokenIn(await first.type("steppe cluster init"), "server"));
    const authority = await Authority.start(cluster, DOMAIN, 86_400);
    await first.type(`steppe setup ingress ${await authority.flagsOn(first)}`);
    const file = compose(`x-https: ${DOMAIN}:8000\n    deploy: { replicas: 2 }`, CALLERS, PAGE_BYTES);
    await first.type("cat >compose.yaml; steppe job run compose.yaml", file);
  }, 900_000);

  afterAll(() => cluster?.destroy());

  /** The lines of the desk and of each machine's caller, once each has made more calls. */
  async function nextCalls() {
    const read = async () => {
      const inside = cluster.servers.map((server) => server.type(`${inCaller()} cat /tmp/calls`));
      const texts = await Promise.all([cluster.desk.type("cat /tmp/calls"), ...inside]).catch(notYet);
      return texts.map((text) => text.trim().split("\n"));
    };
    const before = await until(read);
    const isEnough = (all) => all.every(({ length }, at) => length > before[at].length + 8);
    return await until(() => read().then((all) => isEnough(all) && all.flat()), "more calls", 120_000);
  }

  test("move into the tunnel one at a time, and no call fails", async () => {
    const { servers, desk } = cluster;
    for (const server of servers) {
      const resolve = `--resolve ${DOMAIN}:443:${cluster.addresses(server).public}`;
      const visit = `curl -fsS -m 10 --cacert ${ROOTS} ${resolve} https://${DOMAIN}/`;
      await until(() => desk.type(`${visit} -o /dev/null; echo served`).catch(notYet), "the site", 120_000);
      await desk.type(`cat >/root/${server.name}.sh; systemd-run sh /root/${server.name}.sh`, repeat(visit));
      await server.type(`${inCaller("-d")} sh -c '${repeat("timeout 10 wget -qO- http://web:8000/")}'`);
    }
    await startTunnel(cluster);
    const expectNoFailure = async (step) => {
      const failed = (await nextCalls()).filter((line) => !line.startsWith(`${PAGE_BYTES} `));
      expect(failed.length === 0 ? [] : [step, ...failed, cluster.logs()]).toEqual([]);
    };
    const [move, close] = sectionOf(GUIDE, "Move a machine that runs Steppe already");
    for (const block of [move, close])
      for (const server of servers) {
        await type(block, server);
        const row = new RegExp(`${server.name} .*10\\.99\\.0\\.\\d +alive`);
        await until(async () => row.test(await server.type("steppe cluster machines").catch(notYet)), "the machine");
        await expectNoFailure(`${block === move ? "moving" : "closing"} ${server.name}`);
      }
    await servers[0].type("steppe job restart -reschedule -yes -group web shop");
    await expectNoFailure("the replacement");
    for (const server of servers) await closeFirewall(server);
    await expectNoFailure("the closed firewall");
    expect(await servers[0].type("iptables-save | grep STEPPE-NET")).not.toContain("203.0.113.");
  }, 900_000);
});
