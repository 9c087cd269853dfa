// What happens to a cluster's machines over the years, with no setting changed.
import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { missingForMachines } from "../../support/machines/prerequisite.js";
import { IMAGE, ProductionCluster, tokenIn } from "../../support/machines/production-cluster.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { notYet, until } from "../../support/until.js";

const DROP_VXLAN = "INPUT -p udp --dport 4649 -j DROP";
const NAME = "steppe.example.com";
const WEB = `job "web" {
  group "g" {
    count = 3
    constraint { distinct_hosts = true }
    network {
      port "http" { to = 8000 }
    }
    service {
      name     = "web"
      provider = "nomad"
      port     = "http"
    }
    task "t" {
      driver      = "docker"
      kill_signal = "SIGKILL"
      config {
        image = "${IMAGE}"
        args  = ["sh", "-c", "echo -n task >/tmp/index.html; exec httpd -f -p 8000 -h /tmp"]
        ports = ["http"]
      }
    }
  }
}`;
/** Its service has the node's address without a port of the allocation. */
const PORTLESS = `job "portless" {
  type = "system"
  group "g" {
    service {
      name     = "portless"
      provider = "nomad"
    }
    task "t" {
      driver = "docker"
      config {
        image = "${IMAGE}"
        args  = ["sleep", "1d"]
      }
    }
  }
}`;
const COMPOSE = `name: shop\nservices: { idle: { image: "${IMAGE}", command: sleep 1d } }`;

unlessMissing(missingForMachines).describe("machines that change", () => {
  let cluster: ProductionCluster, first, second, third, node, printed, invitation;

  const join = (machine, role) => machine.type(`steppe cluster join ${tokenIn(printed, role)} 2>&1`);
  const read = async (path) => JSON.parse(await second.type(`steppe operator api /v1/${path}`).catch(notYet));

  const registeredAt = (service, addresses) =>
    until(
      async () => {
        const rows = await read(`service/${service}`);
        const found = rows
          .map(({ Address }) => Address)
          .sort()
          .join();
        return found === addresses.join() ? rows : notYet(`${service} is at ${found}`);
      },
      `${service} at ${addresses}`,
      150_000,
    );

  async function expectServicesAt(...addresses) {
    await registeredAt("portless", addresses);
    const rows = await registeredAt("web", addresses);
    for (const { Address, Port } of rows)
      expect(await until(() => second.type(`curl -sS -m 3 ${Address}:${Port}`).catch(notYet))).toBe("task");
    return rows;
  }

  beforeAll(async () => {
    cluster = await ProductionCluster.start({ setup: "none" });
    [[first, second, third], node] = [cluster.servers, cluster.machine("node-1")];
    printed = await first.type(`steppe cluster init -dns-name ${NAME}`);
    invitation = tokenIn(await first.type("steppe cluster invite -management pipeline"), "user");
    await cluster.desk.type(`steppe context add unused ${invitation}`);
  }, 900_000);

  afterAll(() => cluster?.destroy());

  test("join names each direction in which UDP port 4649 is closed, before any job uses it", async () => {
    expect(await join(second, "server")).not.toMatch(/Warning|invitations/);
    const rules = [
      [second, DROP_VXLAN],
      [third, `${DROP_VXLAN} -s 10.0.0.1`],
    ];
    for (const [machine, rule] of rules) await machine.type(`iptables -I ${rule}`);
    const [, paths] = /UDP port 4649 carries no packets (.*)\. Compose/.exec(await join(third, "server"));
    expect(paths.split(", ").sort()).toEqual(["from 10.0.0.1 to this machine", "from this machine to 10.0.0.2"]);
    for (const [machine, rule] of rules) await machine.type(`iptables -D ${rule}`);
  });

  test("join names the node that it does not reach in a network that is in use, as does the list of problems", async () => {
    await first.type("cat >compose.yaml; steppe job run compose.yaml", COMPOSE);
    await node.type(`iptables -I ${DROP_VXLAN} -s 10.0.0.2`);
    expect(await join(node, "node")).toContain("carries no packets between this machine and server-2. ");
    await until(async () => (await first.type("steppe cluster health || true")).includes("node-1 and server-2: UDP"));
    for (const verb of ["why", "domains"])
      expect(await first.type(`steppe job ${verb} shop 2>&1`)).toContain("node-1 and server-2: UDP");
    await first.type("steppe cluster remove -yes -force node-1");
  });

  test("a purge empties a data directory that is a disk of its own, unless a task has a mount in it", async () => {
    await node.type("systemctl stop steppe; mount -t tmpfs tmpfs /var/lib/steppe; mkdir /var/lib/steppe/tls");
    await node.type(
      "cd /var/lib/steppe; mkdir secrets csi; mount -t tmpfs steppe-secrets secrets; mount -t tmpfs x csi",
    );
    await expect(node.type("dpkg --purge steppe 2>&1")).rejects.toThrow(
      /Nothing was deleted.*\n\/var\/lib\/steppe\/csi\n/,
    );
    await node.type("ls /var/lib/steppe/tls; umount /var/lib/steppe/csi");
    expect(await node.type("dpkg --purge steppe >&2; ls -A /var/lib/steppe; [ ! -e /etc/steppe.d ]")).toBe("");
    await node.powerOff();
  });

  test("a server writes its deleted token again", async () => {
    await second.type("rm /var/lib/steppe/tls/token");
    const invite = () => second.type("steppe cluster invite -management ada").catch(notYet);
    const [, , servers] = tokenIn(await until(invite), "user").split(".");
    expect(Buffer.from(servers, "base64url").toString()).toContain(`${NAME}:4646`);
  });

  test("a package that is removed and installed again runs again, with the same tasks, also under a new name", async () => {
    for (const job of [WEB, PORTLESS]) await first.type("steppe job run -", job);
    await expectServicesAt("10.0.0.1", "10.0.0.2", "10.0.0.3");
    const containers = await third.type("docker ps -q");
    expect(await third.type("dpkg -r steppe")).toContain("keep running");
    await third.type("sed -i s/server-3/renamed/ /etc/steppe.d/00-cluster.hcl; dpkg -i steppe_*.deb");
    await until(async () =>
      /renamed +server +10.0.0.3 +alive/.test(await third.type("steppe cluster machines || true")),
    );
    expect(await third.type("systemctl is-enabled steppe; docker ps -q")).toBe(`enabled\n${containers}`);
  });

  test("services follow all machines into another subnet", async () => {
    await until(async () => (await read("nodes")).every(({ Status }) => Status === "ready"));
    const move = (server) =>
      server.type(`ip address flush dev eth1; ip address add 10.1.0.${server.name.at(-1)}/24 dev eth1
        sed -i 's/10\\.0\\.0\\./10.1.0./g' /etc/steppe.d/00-cluster.hcl; systemctl restart --no-block steppe`);
    await Promise.all(cluster.servers.map(move));
    await expectServicesAt("10.1.0.1", "10.1.0.2", "10.1.0.3");
  });

  test("and follow one machine whose agent keeps running, while the others' stay", async () => {
    const others = (rows) =>
      rows
        .filter(({ Address }) => /\.[23]$/.test(Address))
        .map(({ AllocID }) => AllocID)
        .sort();
    const before = others(await read("service/web"));
    await first.type("ip address flush dev eth1; ip address add 10.1.0.11/24 dev eth1");
    expect(others(await expectServicesAt("10.1.0.11", "10.1.0.2", "10.1.0.3"))).toEqual(before);
  });

  test("an invitation and a context from the first day find the cluster by its DNS name", async () => {
    await first.powerOff();
    await cluster.desk.type(`ip address add 10.1.0.5/24 dev eth1; echo multi on >/etc/host.conf
      for host in 1 2 3; do echo 10.1.0.$host ${NAME}; done >>/etc/hosts`);
    expect(await until(() => cluster.desk.type("steppe job status").catch(notYet))).toContain("web");
    expect(await cluster.desk.type(`steppe context add new ${invitation}; steppe job status`)).toContain("web");
    expect(await cluster.desk.type("steppe cluster remove -yes -force server-1 2>&1")).toContain("stored invitations");
  });
});
