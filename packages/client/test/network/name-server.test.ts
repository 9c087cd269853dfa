import { createSocket } from "node:dgram";
import { Resolver } from "node:dns/promises";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { buffer } from "node:stream/consumers";

import { afterEach, expect, test } from "@jest/globals";
import dns from "dns-packet";

import { freePorts } from "../../../../test/support/ports.js";
import { type NameSources, serveNames } from "../../src/name-server/queries.js";

const host = "127.0.0.1";
const closers: (() => void)[] = [];
afterEach(() => closers.splice(0).forEach((close) => close()));

async function start(names: Record<string, string>, forwarders: NameSources["forwarders"] = []) {
  const port = await freePorts(1);
  const [udp, tcp] = [createSocket("udp4").bind(port, host), createServer().listen(port, host)];
  await Promise.all([once(udp, "listening"), once(tcp, "listening")]);
  closers.push(serveNames({ udp, tcp }, { names: new Map(Object.entries(names)), forwarders }));
  const resolver = new Resolver({ tries: 1, timeout: 30_000 });
  resolver.setServers([`${host}:${port}`]);
  return { resolver, address: { host, port: (tcp.address() as AddressInfo).port } };
}

test("answers the names of the cluster network in any case, and forwards the others", async () => {
  const outside = await start({ "example.test": "192.0.2.1" });
  const { resolver, address } = await start({ peer: "10.232.15.1" }, [outside.address]);
  expect(await resolver.resolve4("Peer")).toEqual(["10.232.15.1"]);
  await expect(resolver.resolve6("peer")).rejects.toMatchObject({ code: "ENODATA" });
  expect(await resolver.resolve4("example.test")).toEqual(["192.0.2.1"]);
  for (const [name, data] of Object.entries({ peer: "10.232.15.1", "example.test": "192.0.2.1" })) {
    const socket = connect(address);
    socket.write(dns.streamEncode({ type: "query", id: 7, questions: [{ name, type: "A" }] }));
    expect(dns.streamDecode(await buffer(socket))).toMatchObject({ id: 7, answers: [{ name, data }] });
  }
});

test("sends a resolver on to its next server if it cannot forward, also after a malformed query", async () => {
  const port = await freePorts(1);
  const { resolver, address } = await start({}, [{ host, port }]);
  const socket = createSocket("udp4");
  await new Promise((resolve) => socket.send("x", address.port, host, resolve));
  socket.close();
  await expect(resolver.resolve4("example.test")).rejects.toMatchObject({ code: "ESERVFAIL" });
  await expect((await start({})).resolver.resolve4("example.test")).rejects.toMatchObject({ code: "EREFUSED" });
});
