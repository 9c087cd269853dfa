import { readFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import type { Allocation, GroupNames, Node } from "@steppe/structs";

import { steppe } from "../../support/processes/processes.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import { FLUSH, type MachineName, missingForTwoNodes, TwoNodes } from "../../support/cluster-network/two-nodes.js";

/** For connections that must not succeed. Each such test also makes one that does, on the same path. */
const BRIEFLY = { timeoutMs: 400 };
const TIMEOUT = { error: "timeout" };
const CHECKED = `count = 2
  shutdown_delay = "1h"
  service {
    name         = "api"
    provider     = "nomad"
    port         = "8080"
    address_mode = "alloc"
    check {
      type         = "http"
      path         = "/"
      address_mode = "alloc"
      interval     = "1s"
      timeout      = "5s"
    }
  }`;
const LOOPBACK_PORT = (number: number) => `port "local" {
  static       = ${number}
  to           = 5432
  host_network = "loopback"
}`;
const DB_PORTS = `${LOOPBACK_PORT(15432)}\nport "open" {\nstatic = 17000\nto = 7000\n}`;

unlessMissing(missingForTwoNodes).describe("two nodes in the cluster network", () => {
  let cluster: TwoNodes;
  let apis: Allocation[], db: Allocation, web: Allocation, otherDb: Allocation, bridged: Allocation;

  const addressOf = (alloc: Allocation) => alloc.NetworkStatus!.Address;
  const who = (from: Allocation | MachineName, host: string, more = {}) =>
    cluster.probe(from, "who", { host, ...more });
  const reaches = (from: Allocation | MachineName, host: string, to: Allocation, more = {}) =>
    until(async () => (await who(from, host, { ...BRIEFLY, ...more })).id === to.ID, `${host} to be ${to.Name}`);
  const command = (words: string) => cluster.shell("s", `${process.execPath} ${steppe} ${words}`);
  const names = () => cluster.api<GroupNames[]>("/v1/job/shop/names");
  const shop = (aliases: string) => `job "shop" {
    ${cluster.group("api", "a|b", { more: `${CHECKED}\nconstraint { distinct_hosts = true }` })}
    ${cluster.group("db", "b", { network: `mode = "cluster"\naliases = ${aliases}\n${DB_PORTS}` })}
    ${cluster.group("idle", "a", { more: "count = 0" })}
    ${cluster.group("web", "a")}
  }`;
  /** The instances that thirty connections reach. One of two is missed once in 500 million runs. */
  async function reached(host: string): Promise<string> {
    const ids = new Set();
    for (let count = 0; count < 30; count++) ids.add((await who(web, host)).id);
    return [...ids].sort().join();
  }
  const idsOf = (...all: Allocation[]) =>
    all
      .map(({ ID }) => ID)
      .sort()
      .join();

  beforeAll(async () => {
    cluster = await TwoNodes.start();
    expect(cluster.shell("a", "ip link; iptables-save")).not.toMatch(/steppe/i);
    await cluster.api("/v1/namespace/other", "PUT", { Name: "other" });
    const ofShop = await cluster.run(shop('["postgres"]'));
    [apis, db, web] = [ofShop.slice(0, 2), ofShop[2], ofShop[3]];
    [bridged, otherDb] = await cluster.run(`job "shop" {
      namespace = "other"
      ${cluster.group("bridged", "b", { network: `mode = "bridge"\n${LOOPBACK_PORT(25432)}` })}
      ${cluster.group("db", "b")}
    }`);
    await reaches(web, "db", db);
  });

  afterAll(() => cluster?.dispose());

  test("a name reaches an undeclared port on another node, which sees the caller's address", async () => {
    for (const name of ["db", "postgres", "db.shop", "postgres.shop", "db.shop.default"])
      expect(await who(web, name)).toEqual({ id: db.ID, caller: addressOf(web) });
    expect((await who(db, "web")).id).toBe(web.ID);
    expect((await who(otherDb, "db")).id).toBe(otherDb.ID);
  });

  test("UDP, a datagram above the MTU, and a large response pass", async () => {
    for (const bytes of [1, 5000])
      expect(await cluster.probe(web, "udp", { host: "db", bytes })).toEqual({ id: db.ID });
    expect((await cluster.probe(web, "download", { host: "db", bytes: 20e6 })).received).toBe(20e6);
  });

  test("a group reaches itself and machines outside, and a name without instances is refused", async () => {
    expect((await who(web, "web")).id).toBe(web.ID);
    expect(await who(web, "203.0.113.1")).toEqual({ id: "s", caller: "203.0.113.2" });
    for (let count = 0; count < 20; count++) expect(await who(web, "idle")).toEqual({ error: "ECONNREFUSED" });
  });

  test("a task of exec has the names of its search job at its first instruction", async () => {
    await cluster.submit(`job "migrate" {
      type = "batch"
      group "run" {
        constraint {
          attribute = "\${node.unique.name}"
          value     = "a"
        }
        network {
          mode       = "cluster"
          search_job = "shop"
        }
        task "first" {
          driver = "exec"
          config {
            command = "/bin/bash"
            args    = ["-c", "exec 3<>/dev/tcp/postgres/9000 && echo who >&3 && cat <&3; echo"]
          }
        }
      }
    }`);
    const output = await until(async () => {
      const [{ ID } = { ID: "none" }] = await cluster.api<Allocation[]>("/v1/job/migrate/allocations");
      const text = readFileSync(
        join(cluster.agents.agent("a").dataDir, "alloc", ID, "alloc/logs/first.stdout.0"),
        "utf8",
      );
      return text.endsWith("\n") && text;
    });
    expect(output).toContain(db.ID);
  });

  test("the command line shows names and subnets", async () => {
    const { Address } = (await names()).find(({ TaskGroup }) => TaskGroup === "db")!;
    expect(command("job status shop")).toMatch(
      new RegExp(`^db +${Address} +1 +db, postgres, db.shop, postgres.shop$`, "m"),
    );
    expect(command(`node status ${db.NodeID}`)).toMatch(/^Cluster Network *= 10\.23\d\.\d+\.0\/24 over 10\.0\.0\.3$/m);
  });

  test("a node's own processes reach only declared ports, and bridge groups none", async () => {
    for (const node of ["a", "b"] as const) {
      expect((await who(node, addressOf(db), { port: 7000 })).id).toBe(db.ID);
      for (const port of [9000, 5432]) expect(await who(node, addressOf(db), { port, ...BRIEFLY })).toEqual(TIMEOUT);
    }
    for (const to of [db, otherDb, web])
      expect(await who(bridged, addressOf(to), { port: 7000, ...BRIEFLY })).toEqual(TIMEOUT);
    for (const from of ["s", bridged, otherDb, web, db] as const)
      expect((await who(from, cluster.address("b"), { port: 17000 })).id).toBe(db.ID);
  });

  test("a port on the loopback network is open only to its own node", async () => {
    expect((await who("b", "127.0.0.1", { port: 15432 })).id).toBe(db.ID);
    expect((await who("b", "127.0.0.1", { port: 25432 })).id).toBe(bridged.ID);
    // The server's machine sends its packets for 127.0.0.1 and these ports to the node.
    const routed = "ipproto tcp dport 15432-25432";
    cluster.shell("b", "echo 1 >/proc/sys/net/ipv4/conf/all/route_localnet");
    cluster.shell(
      "s",
      `echo 1 >/proc/sys/net/ipv4/conf/all/route_localnet
      ip route add 127.0.0.1 via 10.0.0.3 src 10.0.0.1 table 7
      ip rule add pref 2 table local; ip rule del pref 0; ip rule add pref 1 ${routed} table 7`,
    );
    for (const port of [15432, 25432]) {
      expect(await who("s", "10.0.0.3", { port })).toEqual({ error: "ECONNREFUSED" });
      expect(await who("s", "127.0.0.1", { port, ...BRIEFLY })).toEqual(TIMEOUT);
    }
    expect(cluster.shell("b", "iptables-save -c -t raw")).toMatch(/^\[[1-9]\d*:\d+\] .*steppe-loopback/m);
    cluster.shell("s", "ip rule del pref 1");
  });

  test("the VXLAN port takes packets only from the kernels of nodes", async () => {
    const count = "iptables-save -c -t filter | grep 'udp --dport 4649' | cut -d: -f1";
    cluster.shell("b", "iptables -A INPUT -p udp --dport 4649 -m length --length 1028");
    const senders = ["s", "a", "b", web, db, bridged] as const;
    for (const from of senders)
      await cluster.probe(from, "udp", { host: "10.0.0.3", port: 4649, bytes: 1000, ...BRIEFLY });
    expect(cluster.shell("b", count).trim()).toBe("[0");
    // With VXLAN's 50 bytes and its own headers, this datagram has the length that the rule counts.
    await cluster.probe(web, "udp", { host: "db", bytes: 950 });
    expect(cluster.shell("b", count).trim()).toBe("[1");
  });

  test("namespaces are apart, on one node too, until the operator allows one direction", async () => {
    const allow = (AllowNetworkFrom: string[]) =>
      cluster.api("/v1/namespace/other", "PUT", { Name: "other", Capabilities: { AllowNetworkFrom } });
    for (const from of [web, db]) expect(await who(from, addressOf(otherDb), BRIEFLY)).toEqual(TIMEOUT);
    await allow(["default"]);
    for (const from of [web, db]) await reaches(from, "db.shop.other", otherDb);
    for (const to of [web, db]) expect(await who(otherDb, addressOf(to), BRIEFLY)).toEqual(TIMEOUT);
    await allow([]);
    await until(async () => (await who(web, addressOf(otherDb), BRIEFLY)).error === "timeout");
  });

  test("a datagram from another namespace is no reply to one that was dropped", async () => {
    const send = (from: Allocation, to: Allocation) =>
      cluster.probe(from, "udp", { host: addressOf(to), port: 9001, ...BRIEFLY });
    const exchange = (other: Allocation) => Promise.all([send(web, other), send(other, web)]);
    await until(async () => (await exchange(db)).some(({ id }) => id !== undefined), "a datagram within the namespace");
    for (let round = 0; round < 3; round++) expect(await exchange(otherDb)).toEqual([TIMEOUT, TIMEOUT]);
  });

  test("a namespace without the node's network reaches no other group through a check or an artifact", async () => {
    const Capabilities = { EnabledNetworkModes: ["cluster"] };
    await cluster.api("/v1/namespace/limited", "PUT", { Name: "limited", Capabilities });
    const foreign = addressOf(apis[0]);
    const service = (name: string, address: string) => `service {
      name     = "${name}"
      provider = "nomad"
      port     = "8080"
      ${address}
      check {
        type         = "http"
        path         = "/"
        address_mode = "alloc"
        interval     = "1s"
        timeout      = "5s"
      }
    }`;
    const more = `${service("own", 'address_mode = "alloc"')}\n${service("foreign", `address = "${foreign}"`)}`;
    const [checked] = await cluster.run(
      `job "checks" {\nnamespace = "limited"\n${cluster.group("g", "a", { more })}\n}`,
    );
    const results = await until(async () => {
      const path = `/v1/client/allocation/${checked.ID}/checks?namespace=limited`;
      const all = Object.values(await cluster.api<object>(path)).filter(({ Status }) => Status !== "pending");
      return all.length === 2 && all.some(({ Status }) => Status === "success") && all;
    });
    const refusal = `${foreign} is not this allocation's address`;
    expect(results.find(({ Service }) => Service === "foreign").Output).toContain(refusal);

    const artifact = `artifact { source = "http://${foreign}:8080/" }\ndriver =`;
    await cluster.submit(
      `job "get" {\nnamespace = "limited"\n${cluster.group("g", "a").replace("driver =", artifact)}\n}`,
    );
    const read = () => cluster.api<object[]>("/v1/job/get/allocations?namespace=limited");
    await until(async () => JSON.stringify(await read()).includes(refusal), "the artifact to be refused");
    for (const id of ["checks", "get"]) await cluster.api(`/v1/job/${id}?namespace=limited`, "DELETE");
  });

  test("a new alias reaches running tasks, and replaces nothing", async () => {
    expect(idsOf(...(await cluster.run(shop('["postgres", "primary"]'))))).toBe(idsOf(...apis, db, web));
    await reaches(web, "primary", db);
  });

  test("connections and a UDP flow follow the healthy instances, also after the deployment", async () => {
    await until(async () => (await cluster.api<{ Status: string }>("/v1/job/shop/deployment")).Status === "successful");
    await until(async () => (await reached("api")) === idsOf(...apis), "both instances");
    const { id } = await cluster.probe(web, "udp", { host: "api" });
    const [first, second] = apis[0].ID === id ? apis : apis.toReversed();
    await cluster.probe(first, "health", { isHealthy: false });
    await until(
      async () => (await cluster.probe(web, "udp", { host: "api", ...BRIEFLY })).id === second.ID,
      "the flow to move",
    );
    expect(await reached("api")).toBe(second.ID);
    await cluster.probe(first, "health", { isHealthy: true });
    await until(async () => (await reached("api")) === idsOf(...apis), "both instances again");
  });

  test("an instance leaves the name while it waits for its shutdown_delay", async () => {
    await cluster.api("/v1/job/shop/scale", "PUT", { Count: 1, Target: { Group: "api" } });
    await until(async () => (await reached("api")) === apis[0].ID, "only the first instance");
    expect((await who(web, addressOf(apis[1]))).id).toBe(apis[1].ID);
  });

  test("names work without any agent, and a node restores them by itself after a reboot", async () => {
    for (const name of ["s", "a", "b"] as const) await cluster.agents.kill(name, "SIGKILL");
    expect((await who(web, "db")).id).toBe(db.ID);
    await cluster.reboot("a", [web, ...apis.filter(({ NodeID }) => NodeID === web.NodeID)]);
    cluster.configure("a", { start_without_servers_after: "1s" });
    cluster.startAgent("a");
    await reaches(web, "db", db);
    expect(await who(db, "web")).toEqual({ id: web.ID, caller: addressOf(db) });
    for (const name of ["s", "b"] as const) cluster.startAgent(name);
  });

  test("a node without its firewall rules lets nothing reach an allocation, and sends no forged packet", async () => {
    await cluster.agents.kill("b", "SIGKILL");
    cluster.shell("b", `${FLUSH}; iptables -P FORWARD ACCEPT`);
    for (const from of [db, web, "b"] as const) expect(await who(from, addressOf(otherDb), BRIEFLY)).toEqual(TIMEOUT);
    const send = (port: number) =>
      cluster.shell("b", `setpriv --reuid 65534 bash --norc -c 'echo >/dev/udp/10.0.0.2/${port}' 2>&1 || echo refused`);
    expect([send(4650), send(4649)]).toEqual(["", expect.stringContaining("refused")]);
    cluster.shell("b", "iptables -P FORWARD DROP");
    cluster.startAgent("b");
    await reaches(web, "db", db);
    await reaches("b", "127.0.0.1", db, { port: 15432 });
    await reaches("b", "127.0.0.1", bridged, { port: 25432 });
  });

  test("the agent repairs the firewall and the device", async () => {
    for (const node of ["a", "b"] as const) cluster.shell(node, `ip link delete steppe-vxlan; ${FLUSH}`);
    await reaches(web, "db", db);
    await reaches("s", "10.0.0.3", db, { port: 17000 });
    await reaches("b", "127.0.0.1", db, { port: 15432 });
    expect(cluster.shell("b", "iptables-save -t raw")).toContain(`steppe-loopback-ports-of-${addressOf(db)}`);
    expect(await who(db, addressOf(otherDb), BRIEFLY)).toEqual(TIMEOUT);
  });

  test("a node follows another's new address", async () => {
    await cluster.agents.kill("a", "SIGTERM");
    cluster.shell("a", "ip address del 10.0.0.2/24 dev eth1; ip address add 10.0.0.22/24 dev eth1");
    cluster.configure("a", { cluster_network: { interface: "eth1" } });
    cluster.startAgent("a");
    await reaches(web, "db", db);
    expect(cluster.shell("b", "bridge fdb show dev steppe-vxlan")).toMatch(/^\S+ dst 10.0.0.22 self permanent\n$/);
  });

  test("a node with a public interface or an overlapping network takes no allocations, and says why", async () => {
    await cluster.agents.kill("a", "SIGTERM");
    cluster.configure("a", { cluster_network: { interface: "eth0" } });
    cluster.startAgent("a");
    cluster.shell("b", "ip route add 10.235.255.0/24 dev eth1");
    for (const { NodeID } of [web, db])
      await until(
        async () => (await cluster.api<Node>(`/v1/node/${NodeID}`)).Attributes["steppe.cluster_network.missing"],
      );
    await cluster.submit(`job "late" {\n${cluster.group("g", "a|b")}\n}`);
    const why = command("job why late || true").replace(/\s+/g, " ");
    expect(why).toContain("the address of eth0 is public, and the cluster network is not encrypted");
    expect(why).toContain("its range 10.232.0.0/14 overlaps 10.235.255.0/24 on eth1");
    expect(command(`node status ${web.NodeID}`)).toMatch(/^Cluster Network *= .*eth0 is public/m);
    cluster.shell("b", "ip route del 10.235.255.0/24 dev eth1");
    await until(async () => (await cluster.api<Allocation[]>("/v1/job/late/allocations")).length > 0, "a placement");
  });
});
