import { createSocket } from "node:dgram";
import { Resolver } from "node:dns/promises";
import net from "node:net";

import { afterEach, describe, expect, jest, test } from "@jest/globals";
import { seededRandom, systemClock } from "@steppe/shared";
import { decode, encode, type DecodedPacket, type Packet } from "dns-packet";

import { DnsServer } from "../../src/dns/dns-server.js";
import { readQuery } from "../../src/dns/messages.js";
import type { GetJson } from "../../src/dns/resolution.js";
import { type DnsOptions, dnsSettings } from "../../src/dns/settings.js";

const logger = { debug: () => undefined, info: () => undefined, warn: () => undefined, error: () => undefined };
const servers: DnsServer[] = [];

afterEach(async () => {
  for (const server of servers.splice(0)) await server.stop();
});

async function start(ask: GetJson, options: DnsOptions = {}): Promise<{ port: number; resolver: Resolver }> {
  const server = new DnsServer({
    ...{ host: "127.0.0.1", port: 0, settings: dnsSettings(options), region: "global", getJson: ask },
    ...{ clock: systemClock, random: seededRandom(1), logger },
  });
  servers.push(server);
  const port = await server.start();
  const resolver = new Resolver({ timeout: 20_000, tries: 3 });
  resolver.setServers([`127.0.0.1:${port}`]);
  return { port, resolver };
}

const instance = (number: number, statuses: readonly string[] = ["passing"], Address = "") => ({
  Node: { Node: `n${number}`, Address: `10.0.0.${number}`, Meta: {} },
  Service: { Service: "web", Address, Port: 8000 + number, Tags: [], Meta: {}, Weights: { Passing: 5, Warning: 2 } },
  Checks: statuses.map((Status, check) => ({ CheckID: `c${check}`, Status })),
});

const answering =
  (...instances: object[]): GetJson =>
  (url) =>
    Promise.resolve({ status: 200, data: url.startsWith("/v1/health/service/web?") ? instances : [] });

/** One question over UDP, with what the client says that it takes. */
function overUdp(port: number, message: Buffer): Promise<DecodedPacket> {
  return new Promise((resolve, reject) => {
    const socket = createSocket("udp4");
    socket.once("message", (answer) => {
      socket.close();
      resolve(decode(answer));
    });
    socket.once("error", reject);
    socket.send(message, port, "127.0.0.1");
  });
}

const question = (name: string, type: "A" | "SRV" | "SOA" | "TXT" | "NS" = "A", extra: object = {}): Buffer =>
  encode({ type: "query", id: 7, flags: 1 << 8, questions: [{ type, name }], ...extra });
const rcode = (packet: Packet): number => (packet.flags ?? 0) & 0xf;

describe("services", () => {
  test("do not count as missing if the catalog denies the lookup, and the log says once what to do", async () => {
    const warn = jest.spyOn(logger, "warn");
    const { port } = await start(() => Promise.resolve({ status: 403, data: undefined }));
    for (const name of ["web", "db"]) expect(rcode(await overUdp(port, question(`${name}.service.consul`)))).toBe(2);
    expect(warn.mock.calls).toEqual([[expect.stringContaining("consul_api.dns.acl_token")]]);
    warn.mockRestore();
  });

  test("are their healthy instances; who only warns is healthy unless told otherwise", async () => {
    const ask = answering(instance(1), instance(2, ["critical"]), instance(3, ["passing", "warning"]));
    const lax = await start(ask);
    expect((await lax.resolver.resolve4("web.service.consul")).sort()).toEqual(["10.0.0.1", "10.0.0.3"]);
    const strict = await start(ask, { onlyPassing: true });
    expect(await strict.resolver.resolve4("web.service.consul")).toEqual(["10.0.0.1"]);
  });

  test("as SRV have ports, weights and targets with their addresses", async () => {
    const { port } = await start(answering(instance(1), instance(2, ["warning"], "10.9.9.9")));
    const packet = await overUdp(port, question("_web._tcp.service.consul", "SRV"));
    const records = packet.answers?.map((answer) => (answer.type === "SRV" ? answer.data : undefined));
    expect(records).toHaveLength(2);
    expect(records).toEqual(
      expect.arrayContaining([
        { priority: 1, weight: 5, port: 8001, target: "n1.node.global.consul" },
        { priority: 1, weight: 2, port: 8002, target: "0a090909.addr.global.consul" },
      ]),
    );
    const additionals = packet.additionals?.map((answer) => [answer.name, "data" in answer && answer.data]);
    expect(additionals).toEqual(
      expect.arrayContaining([
        ["n1.node.global.consul", "10.0.0.1"],
        ["0a090909.addr.global.consul", "10.9.9.9"],
      ]),
    );
  });

  test("with an IPv6 address of their own have a target that resolves to it", async () => {
    const { resolver } = await start(answering(instance(1, ["passing"], "2001:db8::2")));
    const [record] = await resolver.resolveSrv("web.service.consul");
    expect(await resolver.resolve6(record?.name ?? "")).toEqual(["2001:db8::2"]);
  });

  test("have the time to live that is set for them", async () => {
    const serviceTtlMs = { "*": 30_000, web: 5000 };
    const { resolver } = await start(answering(instance(1)), { serviceTtlMs, domain: "Steppe." });
    expect(await resolver.resolve4("web.service.steppe", { ttl: true })).toEqual([{ address: "10.0.0.1", ttl: 5 }]);
  });

  test("that are not there are NXDOMAIN, with the start of authority; of another type they are nothing", async () => {
    const { port } = await start(answering(instance(1)));
    const absent = await overUdp(port, question("db.service.consul"));
    expect([rcode(absent), absent.authorities?.map(({ type }) => type)]).toEqual([3, ["SOA"]]);
    const text = await overUdp(port, question("web.service.consul", "TXT"));
    expect([rcode(text), text.answers, text.authorities?.length]).toEqual([0, [], 1]);
    expect((await overUdp(port, question("consul", "SOA"))).answers).toHaveLength(1);
  });

  test("are SERVFAIL where the servers cannot say", async () => {
    const { port } = await start(() => Promise.resolve({ status: 500, data: undefined }));
    expect(rcode(await overUdp(port, question("web.service.consul")))).toBe(2);
    const throwing = await start(() => Promise.reject(new Error("gone")));
    expect(rcode(await overUdp(throwing.port, question("web.service.consul")))).toBe(2);
  });
});

describe("records", () => {
  const records = (packet: Packet) => packet.answers?.map((one) => [one.type, "data" in one && one.data]);

  test("of a service are addresses alone, or one alias: never both, never two, never one twice", async () => {
    const [plain, db, db2] = ["", "db.example.com", "db2.example.com"].map((to, at) => instance(at, ["passing"], to));
    const mixed = await start(answering(plain as object, db as object, db2 as object));
    expect(records(await overUdp(mixed.port, question("web.service.consul")))).toEqual([["A", "10.0.0.0"]]);
    const aliases = await start(answering(db as object, db2 as object));
    const [alias, ...more] = records(await overUdp(aliases.port, question("web.service.consul"))) ?? [];
    expect([alias?.[0], more]).toEqual(["CNAME", []]);
    const twice = await start(answering(instance(1), instance(1)));
    expect((await overUdp(twice.port, question("web.service.consul", "SRV"))).answers).toHaveLength(1);
  });

  test("of the domain are its servers, which have addresses", async () => {
    const { port } = await start((url) =>
      Promise.resolve({ status: 200, data: url.startsWith("/v1/health/service/consul?") ? [instance(1)] : [] }),
    );
    const packet = await overUdp(port, question("consul", "NS"));
    expect(records(packet)).toEqual([["NS", "n1.node.global.consul"]]);
    expect(packet.additionals).toMatchObject([{ name: "n1.node.global.consul", type: "A", data: "10.0.0.1" }]);
    expect(records(await overUdp(port, question("ns.consul")))).toEqual([["A", "10.0.0.1"]]);
  });

  test("of a node tell what is said of it", async () => {
    const Meta = { rack: "r2", "a=b": "c", "rfc1035-x": "v=spf1 -all", long: "x".repeat(300) };
    const { resolver } = await start(() =>
      Promise.resolve({ status: 200, data: { Node: { Node: "n1", Address: "10.0.0.1", Meta } } }),
    );
    const texts = await resolver.resolveTxt("n1.node.consul");
    expect(texts.map((pieces) => pieces.join(""))).toEqual([
      ...["rack=r2", "a`=b=c", "v=spf1 -all", `long=${"x".repeat(300)}`],
    ]);
    expect(await resolver.resolve4("n1.node.consul")).toEqual(["10.0.0.1"]);
  });

  test("of a region that there is not are none; one that there is goes by its own spelling", async () => {
    const asked: string[] = [];
    const { port } = await start((url) => {
      asked.push(url);
      return Promise.resolve({ status: 200, data: url.startsWith("/v1/catalog/datacenters") ? ["global", "EU"] : [] });
    });
    expect(rcode(await overUdp(port, question("web.service.dc1.consul")))).toBe(3);
    await overUdp(port, question("web.service.eu.consul"));
    expect(asked.at(-1)).toContain("dc=EU");
  });
});

describe("many instances", () => {
  const many = Array.from({ length: 100 }, (_, number) => instance(number));

  test("are cut to what the client takes over UDP, and whole over TCP", async () => {
    const { port, resolver } = await start(answering(...many));
    const message = question("web.service.consul");
    const short = await overUdp(port, message);
    expect(short.flag_tc).toBe(true);
    expect(short.answers?.length).toBeGreaterThan(5);
    const option = { type: "OPT", name: ".", udpPayloadSize: 4096, flags: 0 };
    const longer = await overUdp(port, question("web.service.consul", "A", { additionals: [option] }));
    expect([longer.flag_tc, longer.answers?.length]).toEqual([false, 100]);
    // The resolver sees that the answer is cut, and comes back over TCP.
    expect(await resolver.resolve4("web.service.consul")).toHaveLength(100);
    expect(await resolver.resolveSrv("web.service.consul")).toHaveLength(100);
  });

  test("come in another order each time", async () => {
    const { resolver } = await start(answering(...many));
    const looks = [await resolver.resolve4("web.service.consul"), await resolver.resolve4("web.service.consul")];
    expect(looks[0]).not.toEqual(looks[1]);
  });
});

describe("messages", () => {
  test("about other domains are refused, and nothing is looked up elsewhere", async () => {
    const { port } = await start(answering());
    const packet = await overUdp(port, question("example.com"));
    expect([rcode(packet), packet.flag_ra]).toEqual([5, false]);
  });

  test("in a later version of EDNS are told which one there is", async () => {
    const { port } = await start(answering(instance(1)));
    const option = { type: "OPT", name: ".", udpPayloadSize: 4096, ednsVersion: 1, flags: 0 };
    const packet = await overUdp(port, question("web.service.consul", "A", { additionals: [option] }));
    expect([rcode(packet), packet.answers]).toEqual([0, []]);
    expect(packet.additionals).toMatchObject([{ type: "OPT", extendedRcode: 1, ednsVersion: 0 }]);
  });

  test("that are none get no answer, or one that says so", async () => {
    const { port } = await start(answering());
    expect(readQuery(Buffer.from("x"))).toBeUndefined();
    expect(readQuery(encode({ type: "response", id: 1 }))).toBeUndefined();
    const broken = Buffer.concat([question("a.consul").subarray(0, 12), Buffer.from([63, 1, 2])]);
    expect(rcode(await overUdp(port, broken))).toBe(1);
    const update = question("a.consul");
    update.writeUInt16BE(5 << 11, 2);
    expect(rcode(await overUdp(port, update))).toBe(4);
  });

  test("over TCP may come in pieces, and several on one connection", async () => {
    const { port } = await start(answering(instance(1)));
    const message = question("web.service.consul");
    const framed = Buffer.concat([Buffer.from([0, message.length]), message]);
    const socket = net.connect(port, "127.0.0.1");
    socket.setNoDelay(true);
    const all: Buffer[] = [];
    const bytes = () => Buffer.concat(all);
    const done = new Promise<void>((resolve) => {
      socket.on("data", (chunk: Buffer) => {
        all.push(chunk);
        const length = bytes().length >= 2 ? bytes().readUInt16BE(0) + 2 : Infinity;
        if (bytes().length === 2 * length) resolve();
      });
    });
    for (const byte of framed.subarray(0, 20)) socket.write(Buffer.from([byte]));
    socket.write(Buffer.concat([framed.subarray(20), framed]));
    await done;
    socket.destroy();
    expect(decode(bytes().subarray(2, 2 + bytes().readUInt16BE(0))).answers).toHaveLength(1);
  });
});

test("an address leads to the nodes that have it", async () => {
  const asked: string[] = [];
  const { resolver } = await start((url) => {
    asked.push(decodeURIComponent(url));
    return Promise.resolve({ status: 200, data: url.includes("10.0.0.1%22") ? [{ Node: "n1" }] : [] });
  });
  expect(await resolver.reverse("10.0.0.1")).toEqual(["n1.node.global.consul"]);
  await expect(resolver.reverse("10.0.0.2")).rejects.toMatchObject({ code: "ENOTFOUND" });
  await expect(resolver.reverse("2001:db8::1")).rejects.toMatchObject({ code: "ENOTFOUND" });
  expect(asked.map((url) => url.slice(url.indexOf("filter=")))).toEqual([
    'filter=Address == "10.0.0.1"',
    'filter=Address == "10.0.0.2"',
    'filter=Address == "2001:db8::1"',
  ]);
});
