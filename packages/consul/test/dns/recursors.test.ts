// The recursor is a second DNS server of Steppe, for the domain `example`.
import { createSocket } from "node:dgram";
import { Resolver } from "node:dns/promises";
import { once } from "node:events";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { seededRandom, systemClock } from "@steppe/shared";

import { DnsServer } from "../../src/dns/dns-server.js";
import { type DnsOptions, dnsSettings } from "../../src/dns/settings.js";

const quiet = () => undefined;
const warnings: string[] = [];
const servers: DnsServer[] = [];
const silent = createSocket("udp4");
/** So many addresses do not fit into a datagram. */
const MANY = Array.from({ length: 300 }, (_, n) => `10.1.${n >> 8}.${n & 255}`);
let upstream: string;

/** Starts a server whose services have these addresses. */
async function start(options: DnsOptions, services: Record<string, string[]>) {
  const getJson = (url: string) => {
    const addresses = services[/service\/(\w+)/.exec(url)?.[1]] ?? [];
    const Service = { Port: 80, Weights: { Passing: 1 } };
    const data = addresses.map((Address) => ({ Node: { Node: "n" }, Service: { ...Service, Address }, Checks: [] }));
    return Promise.resolve({ status: 200, data });
  };
  const logger = { debug: quiet, info: quiet, warn: (text: string) => warnings.push(text), error: quiet };
  const parts = { region: "global", clock: systemClock, random: seededRandom(1), logger, getJson };
  const server = new DnsServer({ host: "127.0.0.1", port: 0, settings: dnsSettings(options), ...parts });
  servers.push(server);
  const address = `127.0.0.1:${await server.start()}`;
  const resolver = new Resolver({ timeout: 20_000, tries: 1 });
  resolver.setServers([address]);
  return { address, resolver };
}

beforeAll(async () => {
  await once(silent.bind(0, "127.0.0.1"), "listening");
  upstream = (await start({ domain: "example" }, { db: ["10.0.0.7"], many: MANY })).address;
});
afterAll(() => Promise.all([silent.close(), ...servers.map((server) => server.stop())]));

test("other domains are forwarded past a recursor that refuses, also over TCP, and aliases are followed", async () => {
  const refusing = (await start({ domain: "other" }, {})).address;
  const options = { recursors: [refusing, upstream], recursorTimeoutMs: 20_000 };
  const { resolver } = await start(options, { db: ["db.service.example"] });
  expect(await resolver.resolve4("db.service.example")).toEqual(["10.0.0.7"]);
  expect((await resolver.resolve4("many.service.example")).sort()).toEqual(MANY.toSorted());
  expect(await resolver.resolve4("db.service.consul")).toEqual(["10.0.0.7"]);
  await expect(resolver.resolve4("none.service.example")).rejects.toMatchObject({ code: "ENOTFOUND" });
});

test("a recursor that is silent gives SERVFAIL, is logged once, and leaves the own domain alone", async () => {
  const recursor = `127.0.0.1:${silent.address().port}`;
  const { resolver } = await start({ recursors: [recursor], recursorTimeoutMs: 10 }, { web: ["10.0.0.1"] });
  for (const name of ["a.example", "b.example"])
    await expect(resolver.resolve4(name)).rejects.toMatchObject({ code: "ESERVFAIL" });
  expect(await resolver.resolve4("web.service.consul")).toEqual(["10.0.0.1"]);
  expect(warnings).toEqual([`dns: the recursor ${recursor} has failed: it has not answered in time`]);
});
