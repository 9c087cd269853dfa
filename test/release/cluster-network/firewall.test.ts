import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { unlessMissing } from "../../support/prerequisite.js";
import { notYet, until } from "../../support/until.js";
import type { Machine } from "../../support/machines/machine.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { IMAGE, ProductionCluster } from "../../support/machines/production-cluster.js";

/** An operator's network. It has two addresses in each family, so a third allocation gets one that was in use. */
const SMALL_NETWORK = {
  cniVersion: "0.4.0",
  name: "small",
  plugins: [
    {
      type: "bridge",
      bridge: "small",
      isGateway: true,
      ipMasq: true,
      ipam: {
        type: "host-local",
        ranges: [
          [{ subnet: "172.30.0.0/24", rangeStart: "172.30.0.2", rangeEnd: "172.30.0.3" }],
          [{ subnet: "fd00:30::/64", rangeStart: "fd00:30::2", rangeEnd: "fd00:30::3" }],
        ],
        routes: [{ dst: "0.0.0.0/0" }, { dst: "::/0" }],
      },
    },
    { type: "firewall" },
    { type: "portmap", capabilities: { portMappings: true } },
  ],
};

/** Serves the allocation's ID on port 8080, which is published, and on port 8081, which is not. */
const SERVE =
  "cd $NOMAD_ALLOC_DIR; echo -n $NOMAD_ALLOC_ID >index.html; busybox httpd -p 8081; exec busybox httpd -f -p 8080";

interface Allocation {
  readonly ID: string;
  readonly JobID: string;
  readonly ClientStatus: string;
  readonly NetworkStatus: { readonly Address: string; readonly AddressIPv6: string };
}

interface WebServer extends Allocation {
  readonly port: number;
}

unlessMissing(missingForMachines).describe("groups with their own network, where the firewall drops packets", () => {
  let cluster: ProductionCluster;
  let node: Machine;
  /** A container on the bridge, and a task of `exec` in the operator's network. */
  let onBridge: WebServer;
  let onSmall: WebServer;

  beforeAll(async () => {
    cluster = await ProductionCluster.start();
    node = cluster.machine("server-2");
    await node.write("/opt/cni/config/small.conflist", JSON.stringify(SMALL_NETWORK));
    // Docker does the same for IPv6 since version 27.
    await node.type("ip6tables -P FORWARD DROP");
    // A file has only the tables that are in use, and a reload empties only those.
    await node.type("ip6tables -t nat -P OUTPUT ACCEPT; iptables-save >rules.v4; ip6tables-save >rules.v6");
    await cluster.restartAgent(node);
    await cluster.desk.type("mkdir www; echo -n desk >www/index.html; systemd-run busybox httpd -f -h /root/www");
    await cluster.leader();
    [onBridge, onSmall] = await Promise.all([run("bridge", 8001, "docker"), run("cni/small", 8002, "exec")]);
  });

  afterAll(() => cluster?.destroy());

  async function run(mode: string, port: number, driver: "docker" | "exec"): Promise<WebServer> {
    await cluster.runJob(`job "web-${port}" {
      constraint {
        attribute = "\${node.unique.name}"
        value     = "${node.name}"
      }
      group "web" {
        network {
          mode = "${mode}"
          port "http" {
            static = ${port}
            to     = 8080
          }
        }
        task "web" {
          driver      = "${driver}"
          kill_signal = "SIGKILL"
          config {
            ${driver === "docker" ? `image = "${IMAGE}"` : ""}
            command = "/bin/sh"
            args    = ["-c", "${SERVE}"]
          }
        }
      }
    }`);
    const { ID } = await until(async () => {
      const allocations = await cluster.request<Allocation[]>(`/v1/job/web-${port}/allocations`);
      return allocations.find(({ ClientStatus }) => ClientStatus === "running");
    }, `web-${port} to run`);
    return { ...(await cluster.request<Allocation>(`/v1/allocation/${ID}`)), port };
  }

  /** What the node has left of an allocation's network. */
  async function tracesOf({ ID, NetworkStatus: { Address, AddressIPv6 } }: WebServer): Promise<string[]> {
    const state = await node.type("iptables-save; ip6tables-save; ls /run/netns; cat /run/cni/nomad/172* || true");
    return state.split("\n").filter((line) => [ID, `${Address}/`, `${AddressIPv6}/`].some((id) => line.includes(id)));
  }

  async function stop(web: WebServer): Promise<void> {
    await cluster.request(`/v1/job/${web.JobID}`, { method: "DELETE" });
    await until(async () => {
      const traces = await tracesOf(web);
      return traces.length === 0 || notYet(traces.join("\n"));
    }, `the network of ${web.JobID} to be removed`);
  }

  const curl = (target: string): string => `curl -sS --max-time 1 'http://${target}/'`;
  const inside = ({ ID }: WebServer, command: string): string => `nsenter --net=/run/netns/${ID} ${command}`;

  async function expectResponse(from: Machine, command: string, expected: string): Promise<void> {
    expect(await until(() => from.type(command).catch(notYet), command)).toBe(expected);
  }

  async function expectReachable(web: WebServer): Promise<void> {
    const addresses = cluster.addresses(node);
    for (const host of [addresses.private, addresses.public, `[${addresses.publicIPv6}]`])
      await expectResponse(cluster.desk, curl(`${host}:${web.port}`), web.ID);
  }

  /** The desk has no route to the allocation, so it can only respond if the node masquerades. */
  async function expectToReachDesk(web: WebServer): Promise<void> {
    const addresses = cluster.addresses(cluster.desk);
    for (const host of [addresses.private, `[${addresses.publicIPv6}]`])
      await expectResponse(node, inside(web, curl(host)), "desk");
  }

  test("another machine reaches the published ports, with IPv4 and IPv6", async () => {
    expect(await node.type("iptables -S FORWARD")).toContain("-P FORWARD DROP");
    await expectReachable(onBridge);
    await expectReachable(onSmall);
  });

  test("a neighbor that adds a route to an allocation reaches nothing by it", async () => {
    const { Address, AddressIPv6 } = onBridge.NetworkStatus;
    const { public: gateway, publicIPv6: gatewayIPv6 } = cluster.addresses(node);
    const neighbor = cluster.machine("server-3");
    await neighbor.type(`ip route add ${Address} via ${gateway}; ip route add ${AddressIPv6} via ${gatewayIPv6}`);
    const targets = [`${Address}:8080`, `${Address}:8081`, `[${AddressIPv6}]:8081`];
    await Promise.all(targets.map((target) => expect(neighbor.type(curl(target))).rejects.toThrow("(28)")));

    // Only the firewall was in the way.
    const accept = (action: string): Promise<string> =>
      node.type(`for command in iptables ip6tables; do $command ${action} NOMAD-ADMIN -o nomad -j ACCEPT; done`);
    await accept("-A");
    for (const target of targets) await expectResponse(neighbor, curl(target), onBridge.ID);
    await accept("-D");
  });

  test("the operator's rules in NOMAD-ADMIN take precedence", async () => {
    const rule = "NOMAD-ADMIN -i eth0 -o nomad -m conntrack --ctstate NEW -j DROP";
    const addresses = cluster.addresses(node);
    await node.type(`iptables -A ${rule}`);
    await expect(cluster.desk.type(curl(`${addresses.public}:${onBridge.port}`))).rejects.toThrow("(28)");
    await expectResponse(cluster.desk, curl(`${addresses.private}:${onBridge.port}`), onBridge.ID);
    await node.type(`iptables -D ${rule}`);
  });

  test("an address that another allocation has had works without waiting for the neighbor caches", async () => {
    // With this, a stale entry would stay for hours instead of seconds.
    const keepEntries = (device: string): string =>
      `sysctl ${["ipv4", "ipv6"].map((family) => `net.${family}.neigh.${device}.base_reachable_time_ms=36000000`).join(" ")}`;
    await node.type(`${keepEntries("small")}; ${inside(onSmall, keepEntries("eth0"))}`);
    const addresses = [];
    for (const port of [8003, 8004]) {
      const web = await run("cni/small", port, "exec");
      const { Address, AddressIPv6 } = web.NetworkStatus;
      addresses.push([Address, AddressIPv6]);
      await expectReachable(web);
      for (const host of [Address, `[${AddressIPv6}]`])
        await expectResponse(node, inside(onSmall, curl(`${host}:8080`)), web.ID);
      await stop(web);
    }
    expect(addresses[1]).toEqual(addresses[0]);
  });

  test.each([
    ["is reloaded from a file", "iptables-restore <rules.v4; ip6tables-restore <rules.v6"],
    ["loses its chain FORWARD", "iptables -F FORWARD; ip6tables -F FORWARD"],
  ])("the rules return, once each, when the firewall %s", async (_event, command) => {
    const allRules = async (): Promise<string[]> =>
      [...(await tracesOf(onBridge)), ...(await tracesOf(onSmall))].sort();
    const before = await allRules();
    await node.type(command);
    for (const web of [onBridge, onSmall]) {
      await expectReachable(web);
      await expectToReachDesk(web);
    }
    expect(await allRules()).toEqual(before);
  });

  test("the ports stay open when Docker restarts, and rules that were restored end with their allocation", async () => {
    await stop(onBridge);
    await node.type("systemctl restart docker");
    await expectReachable(onSmall);
    await stop(onSmall);
  });

  test("a saved firewall does not give a port back to an allocation that has ended", async () => {
    const ended = await run("bridge", 8006, "exec");
    await node.type("iptables-save >saved.v4; ip6tables-save >saved.v6");
    await stop(ended);
    await until(
      async () => (await cluster.request<Allocation>(`/v1/allocation/${ended.ID}`)).ClientStatus !== "running",
    );
    const web = await run("bridge", 8006, "exec");
    await node.type("iptables-restore <saved.v4; ip6tables-restore <saved.v6");
    await expectReachable(web);
    await stop(web);
  });

  test("an allocation that stops right after a reload leaves nothing behind", async () => {
    const web = await run("bridge", 8005, "exec");
    await node.type("iptables-restore <rules.v4");
    await stop(web);
    expect(cluster.logs(1000)).not.toMatch(/failed \(DEL\)|cannot restore/);
  });
});
