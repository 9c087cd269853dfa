import { generateKeyPairSync } from "node:crypto";

import { expect, test } from "@jest/globals";

import { readPem } from "../src/pem.js";

const { privateKey, publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
const KEY = privateKey.export({ type: "pkcs8", format: "pem" }).toString();
const LOCKED = privateKey.export({ type: "pkcs8", format: "pem", cipher: "aes-256-cbc", passphrase: "x" });

test.each([
  ["Windows' line ends", Buffer.from(KEY.replaceAll("\n", "\r\n"))],
  ["a byte-order mark", Buffer.from(`\uFEFF${KEY}`)],
  ["the indentation of YAML", Buffer.from(KEY.replace(/^(?=.)/gm, "    "))],
  ["UTF-16", Buffer.from(`\uFEFF${KEY}`, "utf16le")],
])("a key is read: %s", (_, bytes) => {
  expect(readPem(bytes, "key", "key.pem")).toBe(KEY);
});

test.each([
  ["DER", privateKey.export({ type: "pkcs8", format: "der" }), "key.pem is in DER: `openssl pkey -inform der"],
  ["a passphrase", Buffer.from(LOCKED), "key.pem is locked with a passphrase"],
  [
    "a public key",
    Buffer.from(publicKey.export({ type: "spki", format: "pem" })),
    "key.pem holds public key, and no key",
  ],
  ["nothing", Buffer.alloc(0), "key.pem holds no PEM block, and no key"],
])("what is no key says which file, and why: %s", (_, bytes, message) => {
  expect(() => readPem(bytes, "key", "key.pem")).toThrow(message);
});

test("a key in the place of a certificate", () => {
  expect(() => readPem(Buffer.from(KEY), "certificate", "ca.pem")).toThrow(
    "ca.pem holds private key, and no certificate",
  );
});
