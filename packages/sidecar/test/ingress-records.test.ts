import { SocketAddress } from "node:net";

import { expect, test } from "@jest/globals";
import dns from "dns-packet";
import * as fc from "fast-check";

import { answerIngressQuery } from "../src/ingress-records.js";

const queryFor = (type: string, name: string) => dns.encode({ type: "query", id: 7, questions: [{ type, name }] });
const resolve = (type: string, name: string, instances = "", rotation = 0) =>
  dns.decode(answerIngressQuery(queryFor(type, name), () => instances, rotation)).answers.map(({ data }) => data);
const canonical = (address: string) =>
  new SocketAddress({ address, family: address.includes(":") ? "ipv6" : "ipv4" }).address;

test("a route's record leads to its instance's address and port", async () => {
  const addresses = fc.oneof(fc.ipV4(), fc.ipV6().map(canonical));
  await fc.assert(
    fc.property(addresses, fc.integer({ min: 1, max: 65535 }), (address, port) => {
      const [record] = resolve("SRV", "Shop.example", `${address.includes(":") ? `[${address}]` : address}:${port}`);
      const found = ["A", "AAAA"].flatMap((type) => resolve(type, record.target)).map(canonical);
      expect([found, record.port]).toEqual([[address], port]);
    }),
  );
});

test("of more instances than fit into a response, each is in equally many", () => {
  const instances = Array.from({ length: 100 }, (_, at) => `10.232.100.100:${at + 1}`);
  const counts = new Map<number, number>();
  for (const rotation of instances.keys())
    for (const { port } of resolve("SRV", "shop.example", instances.join(" "), rotation))
      counts.set(port, (counts.get(port) ?? 0) + 1);
  expect([...counts.values()]).toEqual(Array(100).fill(33));
});

test("a query names no other file", () => {
  for (const name of ["a/b.example", "/etc/shadow", "."])
    expect(answerIngressQuery(queryFor("SRV", name), () => "10.0.0.1:1", 0)).toBeUndefined();
});
