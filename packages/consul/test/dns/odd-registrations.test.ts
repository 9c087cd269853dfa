import { Resolver } from "node:dns/promises";
import { once } from "node:events";
import net from "node:net";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { seededRandom, systemClock } from "@steppe/shared";
import { decode, streamEncode } from "dns-packet";
import * as fc from "fast-check";

import { DnsServer } from "../../src/dns/dns-server.js";
import { dnsSettings } from "../../src/dns/settings.js";

const quiet = () => undefined;
/** What the catalog answers to every question. */
let data: unknown;
const server = new DnsServer({
  host: "127.0.0.1",
  port: 0,
  settings: dnsSettings({}),
  region: "global",
  getJson: () => Promise.resolve({ status: 200, data }),
  clock: systemClock,
  random: seededRandom(1),
  logger: { debug: quiet, info: quiet, warn: quiet, error: quiet },
});
const resolver = new Resolver({ timeout: 20_000, tries: 3 });
let port: number;

beforeAll(async () => {
  port = await server.start();
  resolver.setServers([`127.0.0.1:${port}`]);
});
afterAll(() => server.stop());

const instance = ({ Node = "good", Address = "", Port = 80, Passing = 1 } = {}) => ({
  Node: { Node, Address: "10.0.0.1", Meta: {} },
  Service: { Service: "web", Address, Port, Tags: [], Meta: {}, Weights: { Passing, Warning: 1 } },
  Checks: [],
});
const GOOD = { name: "good.node.global.consul", port: 80, priority: 1, weight: 1 };

test("an instance with an impossible port is left out of SRV answers, and a large weight is capped", async () => {
  data = [instance(), instance({ Port: 80_800 }), instance({ Port: 81, Passing: 70_000 })];
  const records = await resolver.resolveSrv("web.service.consul");
  expect(records.sort((a, b) => a.port - b.port)).toMatchObject([GOOD, { port: 81, weight: 65_535 }]);
});

test("a node whose name is too long for DNS is named by its address", async () => {
  data = [instance({ Node: "x".repeat(70) })];
  expect(await resolver.resolveSrv("web.service.consul")).toMatchObject([{ name: "0a000001.addr.global.consul" }]);
});

test("what cannot be encoded at all is SERVFAIL", async () => {
  data = { Node: { Node: "n", Address: "10.0.0.1", Meta: { long: "x".repeat(70_000) } } };
  await expect(resolver.resolveTxt("n.node.consul")).rejects.toMatchObject({ code: "ESERVFAIL" });
});

/** Sends all questions at once over one connection, and returns the answers. */
async function overTcp(types: readonly ("A" | "SRV" | "ANY")[]) {
  const socket = net.connect(port, "127.0.0.1");
  const questions = types.map((type, id) =>
    streamEncode({ id, questions: [{ type: type as "A", name: "web.service.consul" }] }),
  );
  socket.write(Buffer.concat(questions));
  const answers = [];
  let bytes = Buffer.alloc(0);
  for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
    bytes = Buffer.concat([bytes, chunk as Buffer]);
    while (bytes.length >= 2 && bytes.length >= 2 + bytes.readUInt16BE(0)) {
      answers.push(decode(bytes.subarray(2, 2 + bytes.readUInt16BE(0))));
      bytes = bytes.subarray(2 + bytes.readUInt16BE(0));
    }
    if (answers.length === types.length) break;
  }
  await once(socket.destroy(), "close");
  return answers;
}

test("no registration hides the other instances of its service", async () => {
  const name = fc.oneof(
    fc.string({ unit: "binary", maxLength: 300, size: "max" }),
    fc.domain(),
    fc.ipV6(),
    fc.constant("fe80::1%eth0"),
  );
  const number = fc.oneof(fc.integer({ min: -2, max: 70_000 }), fc.double({ noNaN: true, noDefaultInfinity: true }));
  const odd = fc.record({ Node: name, Address: fc.oneof(name, fc.constant("")), Port: number, Passing: number });
  const property = fc.property(odd, async (fields) => {
    data = [instance(), instance(fields)];
    const [srv, a] = await overTcp(["SRV", "A"]);
    expect(srv?.answers).toContainEqual(
      expect.objectContaining({ data: expect.objectContaining({ target: GOOD.name }) }),
    );
    expect(a?.answers).toContainEqual(expect.objectContaining({ data: "10.0.0.1" }));
  });
  await fc.assert(property, { numRuns: 200 });
});

test("questions that are sent faster than they are answered are all answered, in order", async () => {
  data = [instance()];
  const answers = await overTcp(Array.from({ length: 3000 }, () => "A" as const));
  expect(answers.map(({ id }) => id)).toEqual([...answers.keys()]);
  expect(answers).toHaveLength(3000);
});
