// The expected records are those of Consul 1.7.3, but for the names above existing ones, where it answers NXDOMAIN.
import { createSocket } from "node:dgram";
import { once } from "node:events";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { seededRandom, systemClock } from "@steppe/shared";
import { decode, encode } from "dns-packet";

import { getJsonFrom } from "../../src/agent-runtime.js";
import { DnsServer } from "../../src/dns/dns-server.js";
import { dnsSettings } from "../../src/dns/settings.js";
import { TestConsul } from "../fixture.js";

const quiet = () => undefined;
const consul = new TestConsul();
let lookups = 0;
const server = new DnsServer({
  host: "0.0.0.0",
  port: 0,
  settings: dnsSettings({}),
  region: "global",
  getJson: (url) => (lookups++, getJsonFrom(consul.api.middleware, url, "")),
  clock: systemClock,
  random: seededRandom(1),
  logger: { debug: quiet, info: quiet, warn: quiet, error: quiet },
});
let port: number;

const register = (Node: string, Address: string, Service: string, own = "") =>
  consul.json("PUT", "/v1/catalog/register", { Node, Address, Service: { Service, Port: 80, Address: own } });

beforeAll(async () => {
  port = await server.start();
  await register("n1", "10.1.0.1", "web");
  await register("n2", "10.1.0.2", "alias", "Web.service.consul.");
  await register("n3", "alias.service.consul", "chain");
  await register("n4", "10.1.0.4", "own", "own.service.consul");
  await register("n5", "10.1.0.5", "ping", "pong.service.consul");
  await register("n5", "10.1.0.5", "pong", "ping.service.consul");
  await register("n6", "10.1.0.6", "outside", "example.com");
  await register("n6", "10.1.0.6", "dangling", "none.service.consul");
  for (let step = 0; step < 40; step++) await register("n7", "10.1.0.7", `s${step}`, `s${step + 1}.service.consul`);
  await consul.server.ask("PUT", "/v1/operator/consul/datacenter", { Name: "dc1" });
});
afterAll(async () => {
  await server.stop();
  await consul.stop();
});

/** A connected socket receives only datagrams from the address that it has sent to. */
async function query(name: string, type = "A", address = "127.0.0.1") {
  const socket = createSocket("udp4");
  socket.connect(port, address);
  await once(socket, "connect");
  const edns = { type: "OPT", name: ".", udpPayloadSize: 4096 };
  socket.send(encode({ id: 1, questions: [{ type, name }], additionals: [edns] }));
  const [bytes] = await once(socket, "message");
  await once(socket.close(), "close");
  const { rcode, answers, additionals } = decode(bytes);
  const records = [...answers, ...additionals].filter((record) => record.type !== "OPT");
  return [rcode, ...records.map(({ type, data }) => `${type} ${data.target ?? data}`.toLowerCase())].join(", ");
}

test.each([
  ["alias.service.consul", "A", "cname web.service.consul, a 10.1.0.1"],
  ["alias.service.consul", "AAAA", "cname web.service.consul"],
  ["alias.service.consul", "SRV", "srv web.service.consul, a 10.1.0.1"],
  ["n3.node.consul", "A", "cname alias.service.consul, cname web.service.consul, a 10.1.0.1"],
  ["chain.service.consul", "SRV", "srv alias.service.consul, cname web.service.consul, a 10.1.0.1"],
  ["own.service.consul", "A", "a 10.1.0.4"],
  ["ping.service.consul", "A", "cname pong.service.consul, cname ping.service.consul"],
  ["outside.service.consul", "A", "cname example.com"],
  ["dangling.service.consul", "A", "cname none.service.consul"],
  ["web.service.dc1.consul", "SRV", "srv n1.node.dc1.consul, a 10.1.0.1"],
  ["n1.node.DC1.dc.consul", "A", "a 10.1.0.1"],
])("%s %s has %s", async (name, type, records) => {
  expect(await query(name, type)).toBe(`NOERROR, ${records}`);
});

test("a long chain of aliases costs a bounded number of lookups", async () => {
  lookups = 0;
  await query("s0.service.consul");
  expect(lookups).toBe(17);
});

test.each([
  ["service.consul", "NOERROR"],
  ["node.global.consul", "NOERROR"],
  ["dc1.consul", "NOERROR"],
  ["service.dc2.consul", "NXDOMAIN"],
  ["web.consul", "NXDOMAIN"],
  ["web.service.dc2.consul", "NXDOMAIN"],
])("%s has no records, and is %s", async (name, code) => {
  expect(await query(name)).toBe(code);
});

test.each(["127.0.0.1", "127.0.0.2", "127.0.1.1", "127.0.0.2"])("the response comes from %s", async (address) => {
  expect(await query("web.service.consul", "A", address)).toBe("NOERROR, a 10.1.0.1");
});
