import { afterAll, beforeAll, beforeEach, expect, test } from "@jest/globals";
import * as x509 from "@steppe/peers/x509";

import { ACME } from "../../src/https/acme-client.js";
import type { AcmeAccount } from "../../src/https/acme.js";
import { startMockAuthority } from "./mock-authority.js";

// test/system/https has whole orders with the real pebble. These are the responses that pebble never gives.
let authority: Awaited<ReturnType<typeof startMockAuthority>>;
let account: AcmeAccount;

const problem = (type: string, detail = "") => ({ type: `urn:ietf:params:acme:error:${type}`, detail });

beforeAll(async () => void (authority = await startMockAuthority()));
afterAll(() => authority.stop());
beforeEach(() => {
  authority.requests.length = authority.next.length = 0;
  account = ACME.account(authority.settings, authority.keys.AccountKey);
});

test("changes the address of an existing account", async () => {
  await ACME.account({ ...authority.settings, Email: "new@example.com" }, authority.keys.AccountKey).register();
  expect(authority.requests.at(-1)).toMatchObject({
    path: "/account/1",
    payload: { contact: ["mailto:new@example.com"] },
  });
});

test("repeats a request with the nonce of its refusal", async () => {
  const Location = `${authority.base}/order/1`;
  authority.next.push([400, problem("badNonce"), { "Replay-Nonce": "fresh" }], [201, {}, { Location }]);
  expect(await account.createOrder("shop.example.com")).toBe(Location);
  expect(authority.requests.at(-1)?.nonce).toBe("fresh");
});

test.each([
  [{ "Retry-After": "120" }, 120_000],
  [{ "Retry-After": "Tue, 01 Jan 2030 01:00:00 GMT", Date: "Tue, 01 Jan 2030 00:00:00 GMT" }, 3_600_000],
  [{ "Retry-After": "9".repeat(400) }, 7 * 86_400_000],
  [{ "Retry-After": "soon" }, 0],
])("reads a rate limit, case %#", async (headers, retryAfterMs) => {
  authority.next.push([429, problem("rateLimited", "too\u001B[2J\nmany"), headers]);
  const expected = { type: "rateLimited", message: "too [2J many", isTransient: false, retryAfterMs };
  await expect(account.createOrder("shop.example.com")).rejects.toMatchObject(expected);
});

test("takes a proxy's error page for no verdict, and follows no URL without TLS", async () => {
  authority.next.push([503, "<html>"], [201, null, { Location: "http://127.0.0.1/order" }]);
  await expect(account.createOrder("shop.example.com")).rejects.toMatchObject({ isTransient: true });
  await expect(account.createOrder("shop.example.com")).rejects.toThrow("lacks an https URL");
});

test("refuses a certificate that the proxies could not serve", async () => {
  const { LoopbackCertificate, LoopbackKey } = authority.keys;
  authority.next.push([200, "nonsense"], [200, LoopbackCertificate]);
  const download = () => account.download(`${authority.base}/certificate`, "shop.example.com", LoopbackKey);
  await expect(download()).rejects.toThrow("cannot be parsed");
  await expect(download()).rejects.toThrow("is not for shop.example.com");
});

test("registers without an address", async () => {
  await ACME.account({ ...authority.settings, Email: "" }, authority.keys.AccountKey).register();
  expect(authority.requests[0]?.payload).toEqual({ termsOfServiceAgreed: true, contact: [] });
});

test("takes a validation that has begun already for a success", async () => {
  authority.next.push([409, problem("conflict")], [403, problem("unauthorized")]);
  await account.requestValidation(`${authority.base}/challenge`);
  await expect(account.requestValidation(`${authority.base}/challenge`)).rejects.toMatchObject({
    type: "unauthorized",
  });
});

/** The example of RFC 9773, section 4.1. */
const CERTIFICATE_ID = "aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE";

async function exampleCertificate(): Promise<string> {
  const { publicKey, privateKey: signingKey } = await x509.makeKeys();
  const extensions = [new x509.AuthorityKeyIdentifierExtension("69885b6b87464041e1b37b847ba0ae2cde01c8d4")];
  return x509.pemOf(
    await x509.signCertificate({
      serialNumber: "0087654321",
      subject: "CN=a",
      issuer: "CN=b",
      extensions,
      publicKey,
      signingKey,
    }),
  );
}

test("reads a certificate's renewal window, and refuses one that is empty", async () => {
  const [chain, start, end] = [await exampleCertificate(), "2030-01-02T04:00:00Z", "2030-01-03T04:00:00Z"];
  authority.next.push(
    [200, { suggestedWindow: { start, end } }, { "Retry-After": "60" }],
    [200, { suggestedWindow: { start, end: start } }],
  );
  expect(await account.readRenewalWindow(chain)).toEqual({
    startMs: Date.parse(start),
    endMs: Date.parse(end),
    retryAfterMs: 60_000,
  });
  expect(authority.requests.at(-1)?.path).toBe(`/renewal/${CERTIFICATE_ID}`);
  await expect(account.readRenewalWindow(chain)).rejects.toThrow("no valid window");
});

test.each([
  [409, "alreadyReplaced"],
  [403, "unauthorized"],
  [404, "malformed"],
])("names the certificate that an order replaces, and orders without that after %i %s", async (status, type) => {
  const Location = `${authority.base}/order/1`;
  authority.next.push([status, problem(type)], [201, {}, { Location }]);
  expect(await account.createOrder("shop.example.com", await exampleCertificate())).toBe(Location);
  const orders = authority.requests.filter(({ path }) => path === "/order");
  expect(orders.map(({ payload }) => payload.replaces)).toEqual([CERTIFICATE_ID, undefined]);
});
