import { execFile, execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { existsSync, readdirSync, readlinkSync } from "node:fs";
import { chmod, open, readFile, rm, writeFile } from "node:fs/promises";
import * as path from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { afterEach, describe, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";
import type { Task } from "@steppe/structs";

import type { Driver, ExecProcess } from "../../../drivers/src/contract/driver.js";
import { createDrivers } from "../../../drivers/src/create-drivers.js";
import {
  AllocationNetwork,
  networkArguments,
  networkStatus,
  ownNetwork,
  portMappings,
  reviewNetworks,
} from "../../src/hooks/network/allocation-network.js";
import { NetworkPlugins } from "../../src/network/cni.js";
import { bridgeList, findNodeNetworks, type NodeNetworks } from "../../src/network/node-networks.js";
import { resolverText } from "../../src/hooks/network/resolver.js";
import { BridgeAddresses } from "../../src/network/bridge-addresses.js";
import { TaskEnvironment } from "../../src/tasks/task-environment.js";
import { until } from "../../../../test/support/until.js";
import {
  allocation,
  mockTask,
  preparedTask,
  openStore,
  quietLogger,
  removeTemporaryDirectories,
  temporaryDirectory,
} from "../fixtures.js";
import { unlessMissing } from "../../../../test/support/prerequisite.js";

afterEach(removeTemporaryDirectories);

describe("what plugins and tasks are told", () => {
  const row = allocation([mockTask({})], { ID: "a1" });
  row.AllocatedResources.Shared.Ports = [
    { Label: "http", Value: 20001, To: 8080, HostIP: "10.0.0.5" },
    { Label: "admin", Value: 20002, HostIP: "192.0.2.1", HostNetwork: "private" },
  ];

  test("ports are mapped for both protocols; for one address where a host network is named, or all are", () => {
    const tcp = (binds: boolean) =>
      portMappings(row, { bindsAddresses: binds }).filter(({ protocol }) => protocol === "tcp");
    expect(portMappings(row, {})).toHaveLength(4);
    expect(tcp(false)).toEqual([
      { hostPort: 20001, containerPort: 8080, protocol: "tcp" },
      { hostPort: 20002, containerPort: 20002, protocol: "tcp", hostIP: "192.0.2.1" },
    ]);
    expect(tcp(true)[0]).toMatchObject({ hostIP: "10.0.0.5" });
  });

  test("`bind_dynamic_ports` leaves static ports, and those of a Compose project, on all addresses", () => {
    const [{ Label }] = row.AllocatedResources.Shared.Ports;
    const address = (kind: string, Meta = {}) => {
      const Job = { Meta, TaskGroups: [{ Name: "g", Networks: [{ [kind]: [{ Label }] }] }] };
      return portMappings({ ...row, Job }, { bindsDynamicPorts: true })[0].hostIP;
    };
    expect(address("DynamicPorts")).toBe("10.0.0.5");
    expect(address("ReservedPorts")).toBeUndefined();
    expect(address("DynamicPorts", { compose_project: "shop" })).toBeUndefined();
  });

  test("arguments name the allocation; one that plugins would not take is refused", () => {
    const withArguments = (Args: Record<string, string>) =>
      networkArguments({ ...row, JobID: "a;b" }, "global", { CNI: { Args } });
    for (const value of ["x;NOMAD_REGION", "YQ=="])
      expect(() => withArguments({ token: value })).toThrow("cni.args.token cannot have");
    expect(withArguments({ zone: "a" })).toBe(
      "IgnoreUnknown=true;NOMAD_REGION=global;NOMAD_NAMESPACE=default;NOMAD_GROUP_NAME=g;NOMAD_ALLOC_ID=a1;zone=a",
    );
  });

  test("the status has the addresses, and the names' servers that the job or else a plugin gives", () => {
    const result = { ips: [{ address: "fd00::2/64" }, { address: "10.1.0.2/16" }], dns: { nameservers: ["10.1.0.1"] } };
    const Servers = ["192.0.2.53"];
    expect(networkStatus(result, { Servers })).toEqual({
      ...{ InterfaceName: "eth0", Address: "10.1.0.2", AddressIPv6: "fd00::2", DNS: { Servers } },
    });
    expect(networkStatus(result, null).DNS).toMatchObject({ Servers: ["10.1.0.1"] });
    // As results before version 0.3.0 have them (containernetworking/cni, pkg/types/020).
    const old = { ip4: { ip: "10.1.0.3/16" }, ip6: { ip: "fd00::3/64" } };
    expect(networkStatus(old, null)).toMatchObject({ Address: "10.1.0.3", AddressIPv6: "fd00::3" });
    expect(networkStatus(null, null)).toEqual({ InterfaceName: "", Address: "", AddressIPv6: "", DNS: null });
  });

  test("resolv.conf is the machine's but for what the job says, and for servers that only the machine reaches", () => {
    const machines = "# a comment\nnameserver 10.0.0.1\nsearch example.org\n";
    expect(resolverText(null, machines, "")).toBe("nameserver 10.0.0.1\nsearch example.org\n");
    expect(resolverText({ Servers: ["192.0.2.53"], Options: ["ndots:2"] }, machines, "")).toBe(
      "nameserver 192.0.2.53\nsearch example.org\noptions ndots:2\n",
    );
    expect(resolverText(null, "nameserver 127.0.0.53\n", machines)).toBe("nameserver 10.0.0.1\nsearch example.org\n");
  });

  test("only other modes than the machine's make a network", () => {
    const group = (Mode: string) => allocation([], { group: { Networks: [{ Mode }] } }).Job.TaskGroups[0];
    const modes = ["", "host", "none", "bridge", "cni/a"];
    expect(modes.filter((mode) => ownNetwork(group(mode) as never))).toEqual(["none", "bridge", "cni/a"]);
  });
});

const found = await findNodeNetworks({}, quietLogger);
const missing =
  typeof found.programs === "string"
    ? found.programs
    : found.attributes["plugins.cni.version.loopback"] === undefined
      ? "the CNI plugin loopback is not installed"
      : "";
const withNamespaces = unlessMissing(missing).describe;

withNamespaces("a group with no network but its own", () => {
  const config = { options: { "driver.raw_exec.enable": "true" } };
  const drivers = createDrivers({ config, devMode: false, owner: "n", clock: systemClock, logger: quietLogger });
  const environment = new TaskEnvironment(() => ({}), new Map());

  async function newNetwork(tasks: Task[], more: { Mode?: string; networks?: NodeNetworks } = {}) {
    const { Mode = "none", networks = found } = more;
    const network = { Mode, DNS: { Servers: ["192.0.2.53"] } };
    const row = allocation(tasks, { ID: randomUUID(), group: { Networks: [network] } });
    const directory = await temporaryDirectory();
    const store = await openStore(directory);
    const bridgeAddresses = new BridgeAddresses({ save: async () => {}, networks: () => store.networks() });
    const context = { bridgeAddresses, networks, drivers, store, region: "global", logger: quietLogger };
    const group = row.Job.TaskGroups[0] as NonNullable<(typeof row.Job.TaskGroups)[0]>;
    const resolverFile = path.join(directory, "resolv.conf");
    const made = new AllocationNetwork({ ...context, allocation: row, group, network, resolverFile });
    return { made, row, context, directory };
  }

  async function textOf(process: ExecProcess | undefined): Promise<string> {
    let text = "";
    for await (const chunk of process?.stdout ?? []) text += String(chunk);
    return text;
  }

  test.each([
    ["raw_exec", ""],
    ["raw_exec", "nobody"],
    ["exec", ""],
  ])("runs tasks of %s as user '%s' in it, and commands beside them", async (name, user) => {
    const driver = drivers.get(name) as Driver;
    const { healthy, description } = await driver.fingerprint();
    expect({ healthy, description }).toMatchObject({ healthy: true });
    const { made, row } = await newNetwork([mockTask({}, { Driver: name })]);
    await made.setUp(environment, () => undefined);
    const interfaceNames = "tail -n +3 /proc/net/dev | cut -d: -f1 | tr -d ' '";
    const look = `grep -c 192.0.2.53 /etc/resolv.conf; readlink /proc/self/ns/net; id -u; ${interfaceNames}`;
    const task = await preparedTask({
      ...{ allocationId: row.ID, network: made.namespace, user },
      config: { command: "/bin/sh", args: ["-c", `${look}; exec sleep 60`] },
    });
    // The user has to get through to what is its own.
    await chmod(path.dirname(task.taskDirectory), 0o755);
    const handle = await driver.start(task);
    const outer = readlinkSync("/proc/self/ns/net");
    const output = path.join(path.dirname(task.taskDirectory), "out");
    const own = await until(async () => {
      const text = await readFile(output, "utf8");
      return text.endsWith("lo\n") && text;
    }, "the task's output");
    const beside = await textOf(await handle.exec?.({ command: ["/bin/sh", "-c", look], tty: false }));
    const [resolvers, namespace, uid, ...interfaces] = beside.trimEnd().split("\n");
    expect(namespace).toMatch(/^net:/);
    expect(namespace).not.toBe(outer);
    expect(uid).toBe(user === "" && name === "raw_exec" ? "0" : "65534");
    expect(interfaces).toEqual(["lo"]);
    // Without a file system of its own a task reads the machine's.
    expect(resolvers).toBe(name === "exec" ? "1" : "0");
    expect(beside).toBe(own);
    await handle.kill("SIGKILL", 1_000);
    await handle.dispose?.();
    await made.tearDown();
  });

  test("is taken down while another program has its namespace open", async () => {
    const { made, row, context } = await newNetwork([mockTask({})]);
    await made.setUp(environment, () => undefined);
    const file = await open(`/run/netns/${row.ID}`);
    await made.tearDown();
    await file.close();
    expect(existsSync(`/run/netns/${row.ID}`)).toBe(false);
    expect([...context.store.networks()]).toEqual([]);
  });

  test("is found again by the next agent, and taken down where nobody knows its allocation", async () => {
    const { made, row, context, directory } = await newNetwork([mockTask({})]);
    await made.setUp(environment, () => undefined);
    const file = `/run/netns/${row.ID}`;
    expect(execFileSync("nsenter", [`--net=${file}`, "cat", "/sys/class/net/lo/operstate"], { encoding: "utf8" })).toBe(
      "unknown\n",
    );
    await context.store.close();
    const store = await openStore(directory);
    expect([...store.networks()]).toEqual([[row.ID, expect.objectContaining({ namespace: file })]]);
    await reviewNetworks({ ...context, store }, () => true);
    expect(existsSync(file)).toBe(true);
    await reviewNetworks({ ...context, store }, () => false);
    expect(existsSync(file)).toBe(false);
    expect([...store.networks()]).toEqual([]);
    await store.close();
  });

  const withBridge = unlessMissing(found.attributes["steppe.bridge.missing"]);
  withBridge.test("leaves no rules, addresses and namespace where a plugin fails", async () => {
    const [name, subnet] = ["steppe-f", "10.212.1"];
    const list = bridgeList({ bridge_network_name: name, bridge_network_subnet: `${subnet}.0/24` });
    const directory = await temporaryDirectory();
    await writeFile(path.join(directory, "broken"), '#!/bin/sh\ncat >/dev/null; test "$CNI_COMMAND" = DEL');
    await chmod(path.join(directory, "broken"), 0o755);
    const lists = new Map([["bridge", { ...list, plugins: [...list.plugins, { type: "broken" }] }]]);
    const plugins = new NetworkPlugins(["/opt/cni/bin", "/usr/lib/cni", directory]);
    const networks = { ...found, lists, plugins };
    const { made, row, context } = await newNetwork([mockTask({})], { Mode: "bridge", networks });
    await expect(made.setUp(environment, () => undefined)).rejects.toMatchObject({
      ...{ code: "networkPlugin", recoverable: true },
    });
    expect(made.namespace).toBeUndefined();
    expect([...context.store.networks()]).toEqual([]);
    expect(existsSync(`/run/netns/${row.ID}`)).toBe(false);
    expect(execFileSync("iptables-save", { encoding: "utf8" })).not.toContain(`${subnet}.`);
    expect(readdirSync(`/var/run/cni/${name}`).filter((file) => file.startsWith(subnet))).toEqual([]);
    execFileSync("ip", ["link", "delete", name]);
    await rm(`/var/run/cni/${name}`, { recursive: true });
  });
});

unlessMissing(found.attributes["steppe.bridge.missing"] ?? "").describe("ranges of ports on the bridge", () => {
  test("need few rules, reach every caller, return after a reload, and are removed", async () => {
    const script = fileURLToPath(new URL("port-ranges.mjs", import.meta.url));
    const { stdout } = await promisify(execFile)("unshare", ["--net", "--mount", process.execPath, script]);
    const { rules, ...outcome } = JSON.parse(stdout);
    expect(rules.ofMany).toBe(rules.ofFew);
    expect(outcome).toEqual({ unreached: [], earlierFlow: "30500", unreachedAfterReload: [], restores: 1, left: [] });
  }, 120_000);
});
