import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterEach, beforeEach, describe, expect, test } from "@jest/globals";
import { seededRandom, systemClock } from "@steppe/shared";

import { GossipKeys, type GossipOperation } from "../../src/membership/gossip-keys.js";
import { Membership, type MembershipOptions } from "../../src/membership/membership.js";
import { RememberedPeers } from "../../src/membership/remembered-peers.js";
import { MemberList } from "../../src/membership/member-list.js";
import { until } from "../../../../test/support/until.js";
import { freePorts } from "../../../../test/support/ports.js";

const random = seededRandom(104);

const started: Membership[] = [];
const stopAll = () => Promise.all(started.splice(0).map((membership) => membership.stop(false)));
afterEach(stopAll);

async function start(
  name: string,
  region: string,
  join: string[],
  options: Partial<MembershipOptions> = {},
): Promise<Membership> {
  const port = await freePorts();
  const membership = new Membership({
    self: {
      name: `${name}.${region}`,
      id: random.uuid(),
      region,
      datacenter: "dc1",
      serfAddress: `127.0.0.1:${port}`,
      rpcAddress: "127.0.0.1:1",
      httpAddress: "127.0.0.1:2",
      build: "test",
      expect: 3,
      bootstrapped: false,
    },
    bindHost: "127.0.0.1",
    bindPort: port,
    clock: systemClock,
    random,
    logger: { info: () => undefined, warn: () => undefined },
    retryJoin: join,
    retryIntervalMs: 200,
    probeIntervalMs: 50,
    failAfterMs: 500,
    ...options,
  });
  await membership.start();
  started.push(membership);
  return membership;
}

const names = (membership: Membership) => membership.members().map((member) => `${member.name}:${member.status}`);

describe("membership", () => {
  test("servers of two regions that join through one of them all know each other", async () => {
    const a = await start("a", "global", []);
    const b = await start("b", "global", [a.self().serfAddress]);
    const c = await start("c", "eu", [b.self().serfAddress]);
    for (const membership of [a, b, c]) {
      await until(() => names(membership).join() === "a.global:alive,b.global:alive,c.eu:alive");
    }
  });

  test("a silent server is failed, and alive again when it is back on the same address", async () => {
    const a = await start("a", "global", []);
    const b = await start("b", "global", [a.self().serfAddress]);
    await until(() => names(a).includes("b.global:alive"));
    await b.stop(false);
    await until(() => names(a).includes("b.global:failed"));
    const port = Number(b.self().serfAddress.split(":")[1]);
    const self = { ...b.self() };
    await start("b", "global", [a.self().serfAddress], { bindPort: port, self });
    await until(() => names(a).includes("b.global:alive"));
  });

  test("a new cluster takes over a dead region, also with the same server name at another address", async () => {
    const a = await start("a", "global", []);
    const old = await start("b", "eu", [a.self().serfAddress], { cluster: () => "old" });
    await until(() => a.members()[1]?.cluster === "old");
    await old.stop(false);
    await until(() => names(a).includes("b.eu:failed"));
    const next = await start("b", "eu", [], { cluster: () => "new" });
    await until(() => next.self().cluster === "new");
    expect(await next.join([a.self().serfAddress])).toEqual({ joined: 1, errors: [] });
    expect(a.members()[1]).toMatchObject({ id: next.self().id, status: "alive" });
  });

  test("a server that leaves is told apart from one that fails", async () => {
    const a = await start("a", "global", []);
    const b = await start("b", "global", [a.self().serfAddress]);
    await until(() => names(a).includes("b.global:alive"));
    await b.stop(true);
    await until(() => names(a).includes("b.global:left"));
  });

  test("force-leave turns a failed member into one that has left, and a living one not", async () => {
    const a = await start("a", "global", []);
    const b = await start("b", "global", [a.self().serfAddress]);
    await until(() => names(a).includes("b.global:alive"));
    expect(a.forceLeave("b.global", false)).toBe(false);
    await b.stop(false);
    await until(() => names(a).includes("b.global:failed"));
    expect(a.forceLeave("b.global", false)).toBe(true);
    expect(names(a)).toContain("b.global:left");
  });

  test("a pruned member leaves every server's list, until it runs again", async () => {
    const a = await start("a", "global", []);
    const [b, c] = [await start("b", "global", [a.self().serfAddress]), await start("c", "eu", [a.self().serfAddress])];
    await until(() => names(b).includes("c.eu:alive"));
    await c.stop(false);
    await until(() => a.forceLeave("c.eu", true));
    await until(() => names(b).length === 2 && names(a).length === 2);
    await start("c", "eu", [a.self().serfAddress]);
    await until(() => names(b).includes("c.eu:alive"));
  });

  test("retry_join goes on with an address that has never responded, after another has", async () => {
    const [a, port, lines] = [await start("a", "eu", []), await freePorts(), []];
    const serfAddress = `127.0.0.1:${port}`;
    let pauses = 0;
    const counting = { ...random, next: () => ++pauses * 0 };
    const logger = { info: (line) => lines.push(line), warn: () => undefined };
    await start("b", "eu", [a.self().serfAddress, serfAddress], { logger, random: counting, retryIntervalMs: 10 });
    await until(() => pauses > 25, "the quick attempts to be over");
    expect(lines).toContain(`Not joined yet, and still retried: ${serfAddress}`);
    const self = { ...a.self(), name: "c.us", id: random.uuid(), region: "us", serfAddress };
    await start("c", "us", [], { bindPort: port, self });
    await until(() => names(a).includes("c.us:alive"));
  });

  test("a stranger's bytes close that connection and nothing else", async () => {
    const a = await start("a", "global", []);
    const port = Number(a.self().serfAddress.split(":")[1]);
    for (const bytes of [
      "GET / HTTP/1.1\r\n\r\n",
      '{"type":"ping"',
      "\u0000\u0001\n",
      '{"type":"push-pull","members":[{"name":1}]}\n',
    ]) {
      await new Promise<void>((resolve) => {
        const socket = connect(port, "127.0.0.1", () => socket.end(bytes));
        socket.on("close", () => resolve());
        socket.resume();
      });
    }
    expect(names(a)).toEqual(["a.global:alive"]);
    const b = await start("b", "global", [a.self().serfAddress]);
    await until(() => names(b).includes("a.global:alive"));
  });
});

describe("remembered peers", () => {
  let directory: string;
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), "steppe-members-"));
  });
  afterEach(async () => {
    await stopAll();
    await rm(directory, { recursive: true, force: true });
  });

  const open = (warn: (text: string) => void = () => undefined) =>
    RememberedPeers.open(join(directory, "servers.json"), warn);

  test("a server that the others have removed finds them again though it was told of nobody", async () => {
    const a = await start("a", "global", [], { remembered: await open() });
    const b = await start("b", "global", [a.self().serfAddress]);
    await until(() => names(a).includes("b.global:alive"));
    await a.stop(false);
    await until(() => names(b).includes("a.global:failed"));
    expect(b.forceLeave("a.global", false)).toBe(true);
    const bindPort = Number(a.self().serfAddress.split(":")[1]);
    const again = await start("a", "global", [], { bindPort, self: { ...a.self() }, remembered: await open() });
    for (const membership of [again, b])
      await until(() => names(membership).join() === "a.global:alive,b.global:alive");
  });

  test("who has left, or was left by the others, remembers nobody", async () => {
    const a = await start("a", "global", [], { remembered: await open() });
    const b = await start("b", "global", [a.self().serfAddress]);
    await until(() => names(a).includes("b.global:alive"));
    await b.stop(true);
    await until(async () => (await open()).addresses.length === 0);
    const c = await start("c", "global", [a.self().serfAddress]);
    await until(async () => (await open()).addresses.join() === c.self().serfAddress);
    await a.stop(true);
    expect((await open()).addresses).toEqual([]);
  });

  test("a damaged file is told of, and written anew", async () => {
    const file = join(directory, "servers.json");
    await writeFile(file, "[");
    const warnings: string[] = [];
    const peers = await open((text) => warnings.push(text));
    expect([peers.addresses, warnings]).toEqual([[], [expect.stringContaining(file)]]);
    peers.save(["b:1", "a:1"]);
    await peers.written();
    expect(await readFile(file, "utf8")).toBe('["a:1","b:1"]\n');
  });
});

describe("under gossip keys", () => {
  const [ONE, TWO] = [1, 2].map((byte) => Buffer.alloc(32, byte).toString("base64")) as [string, string];
  const keyring = (key: string): GossipKeys => new GossipKeys([key], () => Promise.resolve());

  test("servers with the key find each other; one with another key or none is never a member", async () => {
    const a = await start("a", "global", [], { keys: keyring(ONE) });
    const joined = [a.self().serfAddress];
    const plain = await start("plain", "global", joined);
    const other = await start("other", "global", joined, { keys: keyring(TWO) });
    const b = await start("b", "global", joined, { keys: keyring(ONE) });
    for (const membership of [a, b]) await until(() => names(membership).join() === "a.global:alive,b.global:alive");
    for (const stranger of [plain, other]) {
      expect(await stranger.join(joined)).toMatchObject({ joined: 0, errors: [expect.stringContaining("closed")] });
      expect(await a.join([stranger.self().serfAddress])).toMatchObject({ joined: 0 });
      expect(names(stranger)).toHaveLength(1);
    }
    expect(names(a)).toHaveLength(2);
  });

  test("all servers go over to another key without losing each other", async () => {
    const a = await start("a", "global", [], { keys: keyring(ONE) });
    const b = await start("b", "eu", [a.self().serfAddress], { keys: keyring(ONE) });
    await until(() => names(a).join() === "a.global:alive,b.eu:alive");
    // As often as it takes until all have done it: what has been done is done again without harm.
    const everywhere = async (by: Membership, operation: GossipOperation, key: string): Promise<unknown> => {
      let answer = await by.gossipKeys(operation, key);
      await until(async () => Object.keys((answer = await by.gossipKeys(operation, key)).messages).length === 0);
      return answer;
    };
    expect(await everywhere(a, "install", TWO)).toEqual({ messages: {}, keys: { [ONE]: 2, [TWO]: 2 }, count: 2 });
    await everywhere(b, "use", TWO);
    expect(await everywhere(a, "remove", ONE)).toEqual({ messages: {}, keys: { [TWO]: 2 }, count: 2 });
    const c = await start("c", "eu", [b.self().serfAddress], { keys: keyring(TWO) });
    for (const membership of [a, b, c])
      await until(() => names(membership).join() === "a.global:alive,b.eu:alive,c.eu:alive");
    await c.stop(false);
    await until(async () => Object.keys((await a.gossipKeys("list", "")).messages).join() === "c.eu");
  });

  test("what the servers refuse is told, and those without keys have none to change", async () => {
    const a = await start("a", "global", [], { keys: keyring(ONE) });
    await expect(a.gossipKeys("use", TWO)).rejects.toThrow("not installed");
    await expect(a.gossipKeys("install", "no key")).rejects.toThrow("16, 24 or 32 bytes");
    const plain = await start("b", "global", []);
    await expect(plain.gossipKeys("list", "")).rejects.toThrow("server.encrypt");
  });
});

describe("the member list", () => {
  const record = {
    id: "i",
    region: "r",
    datacenter: "d",
    serfAddress: "s",
    rpcAddress: "r",
    httpAddress: "h",
    build: "b",
    expect: 1,
    bootstrapped: false,
    left: false,
  };

  test("the higher incarnation is true, in whatever order records come", () => {
    const list = new MemberList({ ...record, id: "own", name: "self", incarnation: 5 }, 0);
    list.merge([{ ...record, name: "x", incarnation: 7, build: "new" }], 0);
    list.merge([{ ...record, name: "x", incarnation: 6, build: "old" }], 0);
    expect(list.get("x")?.build).toBe("new");
  });

  test("a server that comes back under another name has no other one", () => {
    const list = new MemberList({ ...record, id: "own", name: "self", incarnation: 5 }, 0);
    const [before, after] = [
      { ...record, name: "x.us", incarnation: 7 },
      { ...record, name: "x.west", region: "west", incarnation: 9 },
    ];
    for (const records of [[before], [after], [before]]) list.merge(records, 0);
    expect(list.all().map(({ name }) => name)).toEqual(["self", "x.west"]);
  });

  test("a forced leave of a server that lives is overruled by the server itself", () => {
    const list = new MemberList({ ...record, name: "self", incarnation: 5 }, 0);
    list.merge([{ ...record, name: "self", incarnation: 9, left: true }], 0);
    expect(list.self()).toMatchObject({ incarnation: 10, left: false });
  });

  test("a server that lost its data and began again at the same moment overrules who it was", () => {
    const before = { ...record, name: "x", incarnation: 5 };
    const peer = new MemberList({ ...record, id: "peer", name: "peer", incarnation: 1 }, 0);
    peer.merge([before], 0);
    const again = new MemberList({ ...before, id: "another" }, 0);
    again.merge([{ ...record, id: "peer", name: "peer", incarnation: 1 }], 0);
    // The probe has to see that they differ, or nothing is ever exchanged.
    expect(peer.digest()).not.toBe(again.digest());
    again.merge(peer.records(), 0);
    peer.merge(again.records(), 0);
    expect(peer.get("x")).toMatchObject({ id: "another", incarnation: 6 });
    expect(peer.digest()).toBe(again.digest());
    // One's own record, as it comes back from the others, is no rival.
    again.merge(peer.records(), 0);
    expect(again.self().incarnation).toBe(6);
  });
});

test("an address that leads to this server itself counts for nobody", async () => {
  const one = await start("one", "r", []);
  const own = one.self().serfAddress;
  expect(await one.join([own])).toEqual({ joined: 0, errors: [`${own} leads to this server itself`] });
  // Another one that says it is reached there, as where all advertise 127.0.0.1.
  const port = await freePorts();
  const self = { ...one.self(), name: "two.r", id: random.uuid() };
  const two = await start("two", "r", [], { self, bindPort: port });
  expect(await one.join([`127.0.0.1:${port}`])).toEqual({ joined: 1, errors: [] });
  expect(one.members()).toHaveLength(2);
  await two.stop(false);
  await until(() => one.members().some(({ status }) => status === "failed"), "silence to count");
});

test("each knows up to which version of the log all others can go", async () => {
  const one = await start("one", "r", [], { logVersion: 2 });
  const two = await start("two", "r", [one.self().serfAddress], { logVersion: 3 });
  const old = await start("old", "r", [one.self().serfAddress]);
  const ids = [one, two].map((server) => server.self().id);
  for (const server of [one, two]) await until(() => server.olderThan(2, ids) === undefined, "both to know version 2");
  expect(one.olderThan(3, ids)).toBe(one.self().id);
  expect(one.olderThan(2, [...ids, old.self().id])).toBe(old.self().id);
  expect(one.olderThan(1, [...ids, old.self().id])).toBeUndefined();
});

describe("two clusters that call their region the same", () => {
  /** A server that has data, of that cluster; "" for one that was upgraded and has not heard which it is. */
  const startOf = async (
    name: string,
    cluster: string,
    { join = [], region = "global", peers = [] }: { join?: string[]; region?: string; peers?: Membership[] } = {},
  ): Promise<Membership> => {
    const port = await freePorts();
    const self = {
      ...{ name: `${name}.${region}`, id: random.uuid(), region, datacenter: "dc1", build: "test", expect: 1 },
      ...{
        serfAddress: `127.0.0.1:${port}`,
        rpcAddress: "127.0.0.1:1",
        httpAddress: "127.0.0.1:2",
        bootstrapped: true,
      },
    };
    const raftPeers = () => peers.map((peer) => ({ id: peer.self().id, name: peer.self().name, address: "" }));
    return start(name, region, join, { self, bindPort: port, cluster: () => cluster, raftPeers });
  };

  test("are never members of each other, whoever asks, and also where servers have the same names", async () => {
    const [a, b] = [await startOf("s1", "one"), await startOf("s1", "two")];
    for (const [asks, asked] of [
      [a, b],
      [b, a],
    ] as const) {
      const { joined, errors } = await asks.join([asked.self().serfAddress]);
      expect([joined, errors]).toEqual([0, [expect.stringContaining("another cluster of region global")]]);
    }
    expect([names(a), names(b)]).toEqual([["s1.global:alive"], ["s1.global:alive"]]);
  });

  test("do not meet through a third region either", async () => {
    const a = await startOf("a", "one");
    const west = await startOf("w", "three", { region: "west", join: [a.self().serfAddress] });
    await until(() => names(west).includes("a.global:alive"));
    const b = await startOf("b", "two");
    const { joined, errors } = await b.join([west.self().serfAddress]);
    expect([joined, errors]).toEqual([0, [expect.stringContaining("knows another cluster of region global")]]);
    expect([names(a), names(west)]).toEqual([
      ["a.global:alive", "w.west:alive"],
      ["a.global:alive", "w.west:alive"],
    ]);
  });

  test("a server that was upgraded belongs to those whom its log names, and new ones to whom they join", async () => {
    const a = await startOf("a", "one");
    const upgraded = await startOf("b", "", { join: [a.self().serfAddress], peers: [a] });
    const fresh = await start("c", "global", [a.self().serfAddress]);
    for (const membership of [a, upgraded, fresh])
      await until(() => names(membership).join() === "a.global:alive,b.global:alive,c.global:alive");
    expect(upgraded.self().cluster).toBe("one");
  });
});

test("who is replaced at its address, or comes back under another name, has left", async () => {
  const a = await start("a", "global", []);
  const old = await start("old", "west", [a.self().serfAddress]);
  await until(() => names(a).includes("old.west:alive"));
  await old.stop(false);
  const { serfAddress } = old.self();
  const self = { ...old.self(), name: "new.north", region: "north", id: random.uuid() };
  await start("new", "north", [a.self().serfAddress], { self, bindPort: Number(serfAddress.split(":")[1]) });
  await until(() => names(a).join() === "a.global:alive,new.north:alive,old.west:left");
});
