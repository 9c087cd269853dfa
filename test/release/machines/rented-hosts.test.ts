// Machines as providers and earlier operators leave them, with no setting changed.
import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { missingForMachines } from "../../support/machines/prerequisite.js";
import { IMAGE, ProductionCluster } from "../../support/machines/production-cluster.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const SERVE = JSON.stringify(["sh", "-c", "echo -n task >/tmp/index.html; exec httpd -f -p 8000 -h /tmp"]);
const COMPOSE = `name: shop
services:
  web:
    image: ${IMAGE}
    command: ${SERVE}
    ports: ["8081:8000"]`;
const job = (mode) => `job "${mode}" {
  group "g" {
    network {
      mode = "${mode}"
      port "p" {
        static = 8082
        to     = 8000
      }
    }
    task "t" {
      driver = "docker"
      config {
        image = "${IMAGE}"
        args  = ${SERVE}
        ports = ${mode === "host" ? '["p"]' : "[]"}
      }
    }
  }
}`;
/** As on Ubuntu 24.04 with Linux 6.14. */
const CRASHING_IP = '#!/bin/sh\ncase "$*" in *-details*) kill -SEGV $$ ;; esac\nexec /usr/bin/ip "$@"\n';

unlessMissing(missingForMachines).describe("a rented machine", () => {
  let cluster: ProductionCluster, first;

  const call = (address) => cluster.desk.type(`curl -s -m 3 ${address} || echo -n closed`);
  const serves = (address) => until(async () => (await call(address)) === "task", address, 120_000);

  beforeAll(async () => {
    cluster = await ProductionCluster.start({ setup: "none" });
    first = cluster.machine("server-1");
  }, 900_000);

  afterAll(() => cluster?.destroy());

  test("with only a public address, and an `ip` that crashes, runs a Compose file and repairs its network", async () => {
    await first.type("cat >/usr/local/sbin/ip; chmod +x /usr/local/sbin/ip; ip address flush dev eth1", CRASHING_IP);
    expect(await first.type("steppe cluster init 2>&1")).not.toContain("Warning");
    await first.type("cat >compose.yaml; steppe job run compose.yaml", COMPOSE);
    await serves("203.0.113.1:8081");
    const index = await first.type("cat /sys/class/net/steppe-vxlan/ifindex; ip route flush dev steppe-vxlan");
    await until(() => first.type("ip route show dev steppe-vxlan"), "the repair");
    expect(await first.type("cat /sys/class/net/steppe-vxlan/ifindex")).toBe(index);
  });

  test("keeps the ports closed that DOCKER-USER closes", async () => {
    const addresses = ["203.0.113.1:8081", "203.0.113.1:8082"];
    await first.type("steppe job run -detach -", job("bridge"));
    await serves(addresses[1]);
    await first.type("iptables -I DOCKER-USER -i eth0 -p tcp -m conntrack --ctstate NEW -j DROP");
    expect(await Promise.all(addresses.map(call))).toEqual(["closed", "closed"]);
    await first.type("iptables -D DOCKER-USER 1");
    for (const address of addresses) await serves(address);
  });

  test("sends no packets of tasks to a second such machine, whose operator is told", async () => {
    const join = await first.type("steppe cluster token create node");
    expect(await cluster.machine("server-3").type(`${join.trim()} 2>&1`)).toMatch(
      /takes no Compose services.*docs\/guides\/wireguard.md/,
    );
    await until(async () => /server-3.*public/s.test(await first.type("steppe cluster health || true")), "the problem");
    expect(await first.type("bridge fdb show dev steppe-vxlan")).not.toContain("203.0.113.3");
  });

  test("with a public and a private address on one card gives ports the private one", async () => {
    const machine = cluster.machine("server-2");
    await machine.type("ip address flush dev eth1; ip address add 192.168.7.2/24 dev eth0; steppe cluster init");
    await cluster.desk.type("ip route add 192.168.7.0/24 dev eth0");
    await machine.type("steppe job run -detach -", job("host"));
    await serves("192.168.7.2:8082");
    expect(await call("203.0.113.2:8082")).toBe("closed");
  });

  test("whose certificate is not accepted is passed over by a context", async () => {
    await cluster.desk.type(await first.type("steppe cluster invite -management ada"));
    const file = "~/.config/steppe/contexts/default.json";
    await cluster.desk.type(`sed -i 's|"https://203|"https://203.0.113.2:4646", &|' ${file}; grep 113.2: ${file}`);
    expect(await cluster.desk.type("steppe job status")).toContain("shop");
  });

  test("that joins as a server says that stored invitations lack it", async () => {
    const join = await first.type("steppe cluster token create server");
    expect(await cluster.machine("node-1").type(`${join.trim()} 2>&1`)).toContain("stored invitations");
  });
});
