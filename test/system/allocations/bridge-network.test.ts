import { execFileSync } from "node:child_process";
import { existsSync, readdirSync, readlinkSync, rmSync } from "node:fs";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { missingForIPv6 } from "../../../packages/client/src/network/bridge-ipv6.js";
import { findNodeNetworks } from "../../../packages/client/src/network/node-networks.js";
import { quietLogger } from "../../../packages/client/test/fixtures.js";
import { until } from "../../support/until.js";
import { type AgentPlan, Processes } from "../../support/processes/processes.js";
import { unlessMissing } from "../../support/prerequisite.js";

const { attributes } = await findNodeNetworks({}, quietLogger);
const missing = attributes["steppe.bridge.missing"] ?? (existsSync("/usr/sbin/ip") ? "" : "iproute2 is not installed");
const withBridge = unlessMissing(missing).describe;

/** Runs of this test on one machine share its interfaces: each has names and addresses of its own. */
const BRIDGE = "steppe-b";
const SUBNET = "10.213.1";
const SUBNET_IPV6 = "fd6e:6f6d:1:";
const missingIPv6 = missing || (await missingForIPv6(`${SUBNET_IPV6}:/64`));
/** Another machine, as far as the allocations can tell. It knows no way to their subnet. */
const WORLD = { name: "steppe-world", gateway: "198.18.1.1", address: "198.18.1.2" };

const PLAN: AgentPlan[] = [
  { name: "s", region: "global", role: "server" },
  { name: "a", region: "global", role: "client" },
];
const NETWORK = {
  bridge_network_name: BRIDGE,
  bridge_network_subnet: `${SUBNET}.0/24`,
  bridge_network_subnet_ipv6: `${SUBNET_IPV6}:/64`,
};
/** Tells of itself, and fetches what it is asked for. */
const SERVER = `require("http").createServer(async (request, response) => {
  const url = new URL(request.url, "http://x").searchParams.get("fetch");
  const self = { pid: process.pid, namespace: require("fs").readlinkSync("/proc/self/ns/net"), env: process.env };
  response.end(url ? await (await fetch(url)).text() : JSON.stringify(self));
}).listen(process.env.NOMAD_PORT_http)`;
const ECHO = `require("http").createServer((request, response) => response.end(request.socket.remoteAddress)).listen(80, "0.0.0.0")`;

interface Row {
  readonly ID: string;
  readonly ClientStatus: string;
  readonly DeploymentStatus: { Healthy: boolean | null } | null;
}
interface Full extends Row {
  readonly AllocatedResources: { Shared: { Ports: { Label: string; Value: number; To: number; HostIP: string }[] } };
  readonly NetworkStatus: { InterfaceName: string; Address: string; AddressIPv6: string };
}
interface Self {
  readonly pid: number;
  readonly namespace: string;
  readonly env: Record<string, string>;
}

const run = (program: string, ...args: string[]): string => execFileSync(program, args, { encoding: "utf8" });

withBridge("a group with a bridge network", () => {
  let cluster: Processes;

  beforeAll(async () => {
    run("ip", "netns", "add", WORLD.name);
    run("ip", "link", "add", `${BRIDGE}w`, "type", "veth", "peer", "name", "eth0", "netns", WORLD.name);
    run("ip", "address", "add", `${WORLD.gateway}/30`, "dev", `${BRIDGE}w`);
    run("ip", "link", "set", `${BRIDGE}w`, "up");
    run("ip", "-n", WORLD.name, "address", "add", `${WORLD.address}/30`, "dev", "eth0");
    run("ip", "-n", WORLD.name, "link", "set", "eth0", "up");
    const echo = `setsid ${process.execPath} -e '${ECHO}' >/dev/null 2>&1 &`;
    run("ip", "netns", "exec", WORLD.name, "/bin/sh", "-c", echo);
    await until(() => fetch(`http://${WORLD.address}/`), "the other machine");
    cluster = await Processes.layOut(PLAN, { client: NETWORK });
    cluster.startAll();
    await cluster.waitForLeader("global");
    await cluster.waitForNodes("s", 1);
  });

  afterAll(async () => {
    await cluster.dispose();
    for (const pid of run("ip", "netns", "pids", WORLD.name).split("\n").filter(Boolean)) process.kill(Number(pid));
    run("ip", "netns", "delete", WORLD.name);
    if (existsSync(`/sys/class/net/${BRIDGE}`)) run("ip", "link", "delete", BRIDGE);
    rmSync(`/var/run/cni/${BRIDGE}`, { recursive: true, force: true });
  });

  const register = (id: string, count: number, services: object[] = []) =>
    until(
      () =>
        cluster.json("s", "/v1/jobs", {
          method: "PUT",
          body: {
            Job: {
              ...{ ID: id, Name: id, Datacenters: ["dc1"], Update: { MaxParallel: 2, MinHealthyTime: 1e8 } },
              TaskGroups: [
                {
                  ...{ Name: "g", Count: count, Services: services },
                  Networks: [{ Mode: "bridge", DynamicPorts: [{ Label: "http", To: 8080 }] }],
                  Tasks: [
                    {
                      ...{ Name: "t", Driver: "raw_exec", Resources: { CPU: 50, MemoryMB: 32 } },
                      Config: { command: process.execPath, args: ["-e", SERVER] },
                    },
                  ],
                },
              ],
            },
          },
        }),
      "an accepted job",
    );
  const healthy = async (id: string, count: number): Promise<Full[]> => {
    const rows = await until(async () => {
      const found = await cluster.json<Row[]>("s", `/v1/job/${id}/allocations`);
      return found.filter((row) => row.DeploymentStatus?.Healthy).length === count && found;
    }, `${count} healthy allocations of ${id}`);
    return await Promise.all(rows.map((row) => cluster.json<Full>("s", `/v1/allocation/${row.ID}`)));
  };
  const hostAddress = ({ AllocatedResources: { Shared } }: Full): string =>
    Shared.Ports.map(({ HostIP, Value }) => `${HostIP}:${Value}`).join();
  const ask = async (row: Full): Promise<Self> => (await (await fetch(`http://${hostAddress(row)}/`)).json()) as Self;
  /** What the machine has of an allocation's network. */
  const traces = ({ ID, NetworkStatus: { Address, AddressIPv6 } }: Full): string[] => [
    ...`${run("iptables-save")}${missingIPv6 === "" ? run("ip6tables-save") : ""}`
      .split("\n")
      .filter((line) => [ID, `${Address}/32`, `${AddressIPv6 || "-"}/128`].some((trace) => line.includes(trace))),
    ...readdirSync("/run/netns").filter((name) => name === ID),
    ...readdirSync(`/var/run/cni/${BRIDGE}`).filter((name) => [Address, AddressIPv6].includes(name)),
  ];

  let rows: Full[];

  test("has each allocation listen on the same port, reached by ports of the machine", async () => {
    const inside = `test "$(readlink /proc/self/ns/net)" != "${readlinkSync("/proc/self/ns/net")}"`;
    const check = { Interval: 1e9, Timeout: 5e9 };
    await register("web", 2, [
      { Name: "outside", Provider: "nomad", PortLabel: "http", Checks: [{ ...check, Type: "http", Path: "/" }] },
      {
        ...{ Name: "inside", Provider: "nomad", PortLabel: "http", AddressMode: "alloc" },
        Checks: [
          { ...check, Type: "tcp", AddressMode: "alloc" },
          { ...check, Type: "script", TaskName: "t", Command: "/bin/sh", Args: ["-c", inside] },
        ],
      },
    ]);
    rows = await healthy("web", 2);
    for (const row of rows) {
      const { Address: address } = row.NetworkStatus;
      expect(row.NetworkStatus).toMatchObject({ InterfaceName: "eth0", Address: expect.stringContaining(SUBNET) });
      const { namespace, env } = await ask(row);
      expect(namespace).not.toBe(readlinkSync("/proc/self/ns/net"));
      expect(env).toMatchObject({
        NOMAD_ALLOC_ID: row.ID,
        NOMAD_PORT_http: "8080",
        NOMAD_ADDR_http: hostAddress(row),
        NOMAD_HOST_ADDR_http: hostAddress(row),
        NOMAD_ALLOC_INTERFACE_http: "eth0",
        NOMAD_ALLOC_ADDR_http: `${address}:8080`,
      });
    }
    const addresses = async (name: string) => {
      const found = await cluster.json<{ Address: string; Port: number }[]>("s", `/v1/service/${name}`);
      return found.map(({ Address, Port }) => `${Address}:${Port}`).sort();
    };
    expect(await addresses("outside")).toEqual(rows.map(hostAddress).sort());
    expect(await addresses("inside")).toEqual(rows.map((row) => `${row.NetworkStatus.Address}:8080`).sort());
  });

  unlessMissing(missingIPv6).test("has IPv6 addresses where the machine has them", async () => {
    const answers = await Promise.all(
      rows.map(async ({ NetworkStatus: { AddressIPv6: address } }) => {
        expect(address).toContain(SUBNET_IPV6);
        return (await (await fetch(`http://[${address}]:8080/`)).json()) as Self;
      }),
    );
    expect(answers.map(({ env }) => env["NOMAD_ALLOC_ID"])).toEqual(rows.map(({ ID }) => ID));
  });

  test("lets its tasks reach other machines, which see this one's address", async () => {
    const [row] = rows;
    if (!row) throw new Error("no allocation");
    const answer = await fetch(`http://${hostAddress(row)}/?fetch=http://${WORLD.address}/`);
    expect(await answer.text()).toBe(WORLD.gateway);
  });

  test("keeps its network while its agent is killed and started again", async () => {
    const before = await Promise.all(rows.map(ask));
    await cluster.kill("a", "SIGKILL");
    expect((await Promise.all(rows.map(ask))).map(({ pid }) => pid)).toEqual(before.map(({ pid }) => pid));
    cluster.start("a");
    await until(async () => (await cluster.request("a", `/v1/client/allocation/${rows[0]?.ID}/stats`)).status === 200);
    expect(await Promise.all(rows.map(ask))).toEqual(before);
    expect((await healthy("web", 2)).map((row) => row.NetworkStatus)).toEqual(rows.map((row) => row.NetworkStatus));
  });

  test("leaves nothing behind when it is stopped", async () => {
    for (const row of rows) expect(traces(row).length).toBeGreaterThan(2);
    await cluster.request("s", "/v1/job/web", { method: "DELETE" });
    await until(() => rows.flatMap(traces).length === 0, "the end of the networks");
  });

  test("nor when it is stopped while its agent is away", async () => {
    await register("away", 1);
    const left = await healthy("away", 1);
    await cluster.kill("a", "SIGKILL");
    await cluster.request("s", "/v1/job/away", { method: "DELETE" });
    expect(left.flatMap(traces)).not.toEqual([]);
    cluster.start("a");
    await until(() => left.flatMap(traces).length === 0, "the end of the network");
  });

  test("gets its addresses again when it returns", async () => {
    await cluster.request("s", "/v1/job/web?purge=true", { method: "DELETE" });
    await register("web", 2);
    const addresses = (all: Full[]) => all.map(({ NetworkStatus: own }) => [own.Address, own.AddressIPv6]).sort();
    const again = await until(async () => {
      const found = await cluster.json<Row[]>("s", "/v1/job/web/allocations");
      return found.filter((row) => row.ClientStatus === "running").length === 2 && healthy("web", 2);
    }, "the new allocations");
    expect(addresses(again)).toEqual(addresses(rows));
    // A Nomad with the same leases still begins at the start of the subnet.
    expect(run("cat", `/var/run/cni/${BRIDGE}/last_reserved_ip.0`)).toBe("");
  });
});
