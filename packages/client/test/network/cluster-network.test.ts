import { appendFile, readFile, stat } from "node:fs/promises";
import * as path from "node:path";

import { afterEach, describe, expect, test } from "@jest/globals";
import { seededRandom, systemClock, yieldToEventLoop } from "@steppe/shared";
import { addressText, isClusterRange, type NetworkEntry, parseRange } from "@steppe/structs";
import * as fc from "fast-check";

import { editClusterNames, writeHostLines } from "../../../drivers/src/contract/hosts-file.js";
import { until } from "../../../../test/support/until.js";
import { ClusterNetwork, type ClusterNetworkState } from "../../src/cluster-network/cluster-network.js";
import { layoutOf } from "../../src/cluster-network/layout.js";
import { namesFor } from "../../src/cluster-network/names.js";
import { peersOf } from "../../src/cluster-network/peers.js";
import { chooseUnderlay } from "../../src/cluster-network/underlay.js";
import { chainByAddress } from "../../src/network/owned-chains.js";
import { quietLogger, removeTemporaryDirectories, temporaryDirectory } from "../fixtures.js";

const RANGE: NetworkEntry = { Kind: "range", Range: "10.232.0.0/14" };
const UNDERLAY = { device: "eth1", address: "10.0.0.1", allowsPublic: false };
const node = (Assigned: string): NetworkEntry => ({ Kind: "node", NodeID: "n", HostIP: "10.0.0.1", Assigned });
const namespace = (Namespace: string, AllowedFrom: string[] = []): NetworkEntry => {
  return { Kind: "namespace", Namespace, AllowedFrom, Assigned: "300" };
};
const group = (name: string, last: number, more = {}): NetworkEntry => {
  const [TaskGroup, JobID, Namespace = "a"] = name.split(":");
  const rest = { JobIndex: 5, Aliases: [], Targets: [], Assigned: `10.232.15.${last}`, ...more };
  return { Kind: "group", Namespace, JobID, TaskGroup, ...rest };
};

afterEach(removeTemporaryDirectories);

test("ranges are read as they are written, and only private ones of at least /20 can be the cluster's", async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 0, max: 2 ** 32 - 1 }), fc.integer({ min: 0, max: 32 }), (first, bits) => {
      const size = 2 ** (32 - bits);
      expect(parseRange(`${addressText(first)}/${bits}`)).toEqual(first % size === 0 ? { first, size } : undefined);
    }),
  );
  const refused = [
    "10.0.0.0/21",
    "8.0.0.0/8",
    "10.0.0.1/16",
    "10.256.0.0/16",
    "010.0.0.0/8",
    "10.0.0.0/8\n",
    "fd00::/8",
  ];
  expect(["172.20.0.0/20", ...refused].filter(isClusterRange)).toEqual(["172.20.0.0/20"]);
});

test.each([
  [{}, ["10.0.0.1", "203.0.113.1"], "10.0.0.1"],
  [{}, ["node.example.com", "10.0.0.1"], "10.0.0.1"],
  [{}, ["127.0.0.1", "203.0.113.1"], "127.0.0.1"],
  [{}, ["203.0.113.1", "203.0.113.1"], "the address of eth0 is public"],
  [{}, ["172.17.0.1", "203.0.113.1"], "the address of eth0 is public"],
  [{ allow_public: true }, ["203.0.113.1"], "203.0.113.1"],
  [{ interface: "wg0" }, ["10.0.0.1"], "100.64.0.1"],
  [{ interface: "wg1" }, ["10.0.0.1"], "wg1, which has no IPv4 address"],
  [{ enabled: false }, ["10.0.0.1"], "enabled is false"],
])("with %j and the addresses %j, the underlay is: %s", (settings, known, expected) => {
  const addresses = {
    lo: "127.0.0.1",
    eth0: "203.0.113.1",
    eth1: "10.0.0.1",
    wg0: "100.64.0.1",
    docker0: "172.17.0.1",
  };
  const interfaces = Object.entries(addresses).map(([name, address]) => [name, [{ address, family: "IPv4" }]]);
  const all = { enabled: true, interface: "", allow_public: false, ...settings };
  const chosen = chooseUnderlay(all, known, Object.fromEntries(interfaces));
  expect(typeof chosen === "string" ? chosen : chosen.address).toContain(expected);
});

describe("two nodes that move into a tunnel", () => {
  const STAGES = ["public", "restarted", "registered", "closed"];
  const stateOf = (number, stage) => {
    const all = [`203.0.113.${number}`, `10.99.0.${number}`];
    const at = STAGES.indexOf(stage);
    const addresses = at < 2 ? { HostIP: all[0] } : { HostIP: all[1], FormerIP: all[0] };
    return {
      entry: { ...node(`10.232.${number}.0`), NodeID: String(number), ...addresses },
      underlay: { device: "", address: all[Math.min(at, 1)], allowsPublic: at < 3, all },
    };
  };
  const pathOf = (from, to) => peersOf(layoutOf([RANGE, from.entry, to.entry], from.entry.NodeID)!, from.underlay)[0];

  test.each([
    ["public", "restarted", "203.0.113"],
    ["public", "registered", "203.0.113"],
    ["restarted", "restarted", "203.0.113"],
    ["restarted", "registered", "203.0.113"],
    ["registered", "registered", "10.99.0"],
    ["registered", "closed", "10.99.0"],
  ])("reach each other while one is %s and one %s, in %s.0", (first, second, network) => {
    const both = [stateOf(1, first), stateOf(2, second)];
    for (const [from, to] of [both, both.toReversed()]) {
      const { destination, source = from.underlay.address } = pathOf(from, to);
      expect([source, destination]).toEqual([from, to].map(({ entry }) => `${network}.${entry.NodeID}`));
      expect(pathOf(to, from).senders).toContain(source);
    }
  });

  test("accept nothing from a public address without allow_public", () => {
    expect(pathOf(stateOf(1, "closed"), stateOf(2, "registered")).senders).toEqual(["10.99.0.2"]);
    expect(pathOf(stateOf(1, "closed"), stateOf(2, "public"))).toBeUndefined();
  });
});

test("the nearest meaning of a name wins, and other namespaces' names need their permission", () => {
  const namespaces = [namespace("a"), namespace("open", ["a"]), namespace("closed")];
  const own = [group("db:base", 1), group("Web_1:base", 2), group("db:shop", 3), group("g:x/dispatch-1", 4)];
  const others = [group("db:shop:open", 5), group("db:shop:closed", 6)];
  const layout = layoutOf([RANGE, node("10.232.1.0"), ...namespaces, ...own, ...others], "n")!;
  const names = namesFor(layout, { namespace: "a", jobId: "shop", searchJob: "base" });
  expect([...names].map(([name, address]) => `${name}=${address.split(".")[3]}`).join(" ")).toBe(
    "db=3 web_1=2 db.base=1 web_1.base=2 db.shop=3 db.base.a=1 web_1.base.a=2 db.shop.a=3 db.shop.open=5",
  );
});

test("a hosts file changes in place, and keeps the lines of the driver and of the task", async () => {
  const file = path.join(await temporaryDirectory(), "task.hosts");
  const names = (...all: string[]) => new Map(all.map((name) => [name, "10.232.15.1"]));
  const lines = async () => (await readFile(file, "utf8")).split("\n").filter((line) => line.startsWith("10."));
  await editClusterNames(file, names("db"), { creates: false });
  await expect(stat(file)).rejects.toThrow("ENOENT");
  await editClusterNames(file, names("db", "pinned", "localhost", "a-long-name"), { creates: true });
  await writeHostLines(file, ["10.9.9.9 pinned"]);
  expect(await lines()).toEqual(["10.9.9.9 pinned", "10.232.15.1 db a-long-name"]);
  const { ino } = await stat(file);
  await appendFile(file, "10.8.8.8 appended\n");
  await editClusterNames(file, names("db"), { creates: false });
  expect(await lines()).toEqual(["10.9.9.9 pinned", "10.232.15.1 db", "10.8.8.8 appended"]);
  expect((await stat(file)).ino).toBe(ino);
});

test("a packet meets few rules in a chain for 5,000 addresses, and finds its own", () => {
  const addresses = Array.from({ length: 5000 }, (_, at) => addressText(0x0a000000 + at));
  const chains = chainByAddress(
    "C",
    "-s",
    addresses.map((address) => [address, ["-j RETURN"]]),
    ["-j DROP"],
  );
  expect(Math.max(...Object.values(chains).map(({ length }) => length))).toBeLessThan(100);
  expect(chains["C"]).toContain("-s 0.0.0.2/0.0.0.63 -g C-2");
  expect(chains["C-2"]).toEqual(expect.arrayContaining(["-s 10.0.3.130 -j RETURN", "-j DROP"]));
});

describe("a node's part", () => {
  const member = { namespace: "a", jobId: "shop", group: "db", searchJob: "", declaredPorts: [], hostsFiles: [] };
  const entriesWith = (subnet: string, more = {}) => [RANGE, node(subnet), namespace("a"), group("db:shop", 1, more)];
  let network: ClusterNetwork;

  /** Starts an agent's part, with servers that respond when the test tells them to. */
  function start(
    stored?: ClusterNetworkState,
    findUnderlay = (): object | string => UNDERLAY,
    isFirewallReloading = () => false,
  ) {
    const waiting: ((response: object) => void)[] = [];
    const request = ({ signal }: { signal: AbortSignal }) =>
      new Promise((resolve, reject) => {
        waiting[0] = resolve;
        signal.addEventListener("abort", () => reject(new Error("aborted")));
      });
    const seen = { subnet: "", moved: 0, attributes: {}, saved: stored, applied: Promise.resolve() };
    const setup = {
      mtu: 1450,
      distrust() {},
      writeNames: () => Promise.resolve(),
      apply: ({ layout }: { layout: { subnet: string } }) => seen.applied.then(() => (seen.subnet = layout.subnet)),
      remove: () => Promise.resolve(void (seen.subnet = "")),
    };
    network = new ClusterNetwork({
      nodeId: "n",
      pool: { request },
      clock: systemClock,
      random: seededRandom(1),
      logger: quietLogger,
      findUnderlay,
      prepareFirewall: (isExempt) => until(() => !isFirewallReloading() || isExempt()),
      setup,
      stored,
      save: (state: ClusterNetworkState) => Promise.resolve(void (seen.saved = state)),
    } as never);
    network.start((attributes) => Object.assign(seen.attributes, attributes));
    const { signal } = new AbortController();
    return {
      seen,
      setup,
      join: (id: string) =>
        network.join(id, { member, jobIndex: 5, heldAddress: "", signal, onMoved: () => seen.moved++ }),
      async send(Entries: NetworkEntry[]) {
        (await until(() => waiting.pop()))({ data: { Index: 1, IsComplete: true, Entries, DeletedKeys: [] } });
        await until(() => waiting.length > 0);
      },
    };
  }

  afterEach(() => network.close());

  test("a first start waits for the names of its job's version, and a later one for no server", async () => {
    const { join, send, seen } = start();
    let lease: unknown;
    const joining = join("first").then((result) => (lease = result));
    await send(entriesWith("10.232.1.0", { JobIndex: 4 }));
    expect(lease).toBeUndefined();
    await send(entriesWith("10.232.1.0"));
    expect(await joining).toEqual({ address: "10.232.1.2", gateway: "10.232.1.1", mtu: 1450 });
    await network.close();
    expect(await start(seen.saved).join("first")).toEqual(lease);
  });

  test("a freed address returns last, and a full subnet is refused", async () => {
    const { join } = start({ entries: entriesWith("10.232.1.0"), members: {}, lastAddress: "" });
    await join("gone");
    await network.leave((id) => id === "gone");
    const leases = [];
    for (let count = 0; count < 253; count++) leases.push(await join(String(count)));
    expect([leases[0], ...leases.slice(-2)]).toMatchObject(
      [3, 254, 2].map((last) => ({ address: `10.232.1.${last}` })),
    );
    await expect(join("more")).rejects.toThrow("253 allocations");
  });

  test("a node that a reload of its firewall would open keeps its allocations, and takes no new ones", async () => {
    const { join, setup, seen } = start({ entries: entriesWith("10.232.1.0"), members: {}, lastAddress: "" });
    const lease = await join("first");
    Object.assign(setup, { filterFailure: "it needs tc or policy routing: unsupported" });
    expect(await join("first")).toEqual(lease);
    await expect(join("second")).rejects.toThrow("or policy routing: unsupported");
    expect(Object.values(seen.attributes).join()).toContain("it needs tc");
  });

  test("tasks keep their network while the servers lack the node, and move if it gets another subnet", async () => {
    const { join, send, seen } = start({ entries: entriesWith("10.232.1.0"), members: {}, lastAddress: "" });
    await join("first");
    await send([]);
    expect(seen).toMatchObject({ subnet: "10.232.1.0/24", moved: 0 });
    await send(entriesWith("10.232.7.0"));
    expect(seen).toMatchObject({ subnet: "10.232.7.0/24", moved: 1 });
    expect(await join("first")).toMatchObject({ address: "10.232.7.2" });
  });

  test("a first task gets no address if the servers drop the node while its rules are being written", async () => {
    const { join, send, seen } = start({ entries: entriesWith("10.232.1.0"), members: {}, lastAddress: "" });
    seen.applied = until(() => !Object.values(network.attributes).includes("10.232.1.0/24")).then(() => undefined);
    // The join replaces the open query with one for its namespace.
    const [lease] = await Promise.all([join("first"), yieldToEventLoop().then(() => send([]))]);
    expect(lease).toBe("the servers have not yet given this node a subnet");
  });

  test("after a reboot a task waits for an interface that gets its address late", async () => {
    let underlay: object | string = "eth1 has no IPv4 address";
    const members = { first: { ...member, address: "10.232.1.9" } };
    const { join, seen } = start({ entries: entriesWith("10.232.1.0"), members, lastAddress: "" }, () => underlay);
    expect(await join("first")).toBe(underlay);
    underlay = UNDERLAY;
    expect(await join("first")).toMatchObject({ address: "10.232.1.9" });
    expect(Object.values(seen.attributes).sort()).toEqual(["", "10.0.0.1", "10.232.1.0/24"]);
  });

  test("a reload of the firewall delays changes only while the rules are missing", async () => {
    const { send, seen, setup } = start(undefined, undefined, () => true);
    const subnets: string[] = [];
    Object.assign(setup, { hasRules: () => Promise.resolve(subnets.push(seen.subnet) >= 3) });
    network.follow();
    await send(entriesWith("10.232.1.0"));
    expect([...subnets, seen.subnet]).toEqual(["", "", "", "10.232.1.0/24"]);
  });

  test("a node for which no subnet is free says so, until it has one", async () => {
    const { send, seen } = start();
    network.follow();
    await send(entriesWith(""));
    expect(Object.values(seen.attributes).sort()).toEqual([
      "",
      "10.0.0.1",
      expect.stringContaining("no subnet is free"),
    ]);
    await send(entriesWith("10.232.1.0"));
    expect(Object.values(seen.attributes).sort()).toEqual(["", "10.0.0.1", "10.232.1.0/24"]);
  });
});
