import { once } from "node:events";
import { PassThrough } from "node:stream";

import { expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { readMessages, sendMessage } from "../src/messages.js";
import { serviceOf } from "../src/peer-identity.js";

test("messages arrive as they were sent, however their bytes are split", async () => {
  const messages = fc.array(fc.record({ watch: fc.array(fc.string({ unit: "binary" })) }, { noNullPrototype: true }));
  await fc.assert(
    fc.property(messages, fc.integer({ min: 1, max: 50 }), async (sent, size) => {
      const [wire, stream, received] = [new PassThrough(), new PassThrough(), [] as object[]];
      for (const message of sent) sendMessage(wire, message);
      const bytes = Buffer.concat(await wire.end().toArray());
      readMessages(stream, 10_000, (message) => received.push(message));
      for (let at = 0; at < bytes.length; at += size) stream.write(bytes.subarray(at, at + size));
      await once(stream.end(), "end");
      expect(received).toEqual(sent);
    }),
  );
});

test.each([
  ["x".repeat(101), "a message is too long"],
  ['{"key": "secret\n', "a message is not a JSON object"],
  ["null\n", "a message is not a JSON object"],
])("a bad line ends the connection without being quoted: %#", async (line, message) => {
  const stream = new PassThrough();
  readMessages(stream, 100, () => undefined);
  stream.write(line);
  expect((await once(stream, "error"))[0].message).toBe(message);
});

test("a certificate names a service only by one URI of the own trust domain", async () => {
  const uri = (service: string, domain = "a.consul") => `URI:spiffe://${domain}/ns/default/dc/dc1/svc/${service}`;
  await fc.assert(
    fc.property(fc.string({ unit: "grapheme", minLength: 1 }), (name) => {
      expect(serviceOf(`DNS:x, ${uri(encodeURIComponent(name))}`, "a.consul")).toBe(name);
    }),
  );
  const others = [
    undefined,
    uri("web", "b.consul"),
    uri("web", "a.consul.evil"),
    uri("web/more"),
    uri("%"),
    `${uri("web")}, ${uri("db")}`,
    "URI:spiffe://a.consul",
    uri("web").replace("ns/default", "ns/other"),
  ];
  expect(others.map((names) => serviceOf(names, "a.consul"))).toEqual(others.map(() => undefined));
});
