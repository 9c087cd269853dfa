import { Readable } from "node:stream";
import { gunzipSync } from "node:zlib";

import { expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { bodyText, bufferResponse, makeRequest } from "../../src/messages/api-message.js";
import { bodyResponse, JSON_TYPE } from "../../src/messages/response.js";
import { inRequestedFormat } from "../../src/server/requested-format.js";

const json = (text: string) => bodyResponse(200, Buffer.from(text), JSON_TYPE);
const pretty = async (text: string) =>
  bodyText(await inRequestedFormat(makeRequest({ url: "/?pretty" }), json(text)), 1e6);

test("any JSON is indented once, and keeps its 64-bit numbers", async () => {
  await fc.assert(
    fc.property(fc.jsonValue(), async (value) => {
      expect(await pretty(await pretty(JSON.stringify(value)))).toBe(JSON.stringify(value, null, 4));
    }),
  );
  const long = Array.from({ length: 5000 }, (_, id) => ({ id }));
  expect(await pretty(JSON.stringify(long))).toBe(JSON.stringify(long, null, 4));
  expect(await pretty("[18446744073709551615]")).toBe("[\n    18446744073709551615\n]");
});

test("a stream is compressed only if its length is known", async () => {
  const text = JSON.stringify("x".repeat(2000));
  const request = makeRequest({ url: "/", headers: { "accept-encoding": "gzip" } });
  const known = await inRequestedFormat(request, { ...json(text), body: Readable.from([text]) });
  expect(gunzipSync((await bufferResponse(known)).body as Buffer).toString()).toBe(text);
  const endless = { status: 200, headers: { "Content-Type": JSON_TYPE }, body: Readable.from([text]) };
  expect(inRequestedFormat(request, endless)).toBe(endless);
});
