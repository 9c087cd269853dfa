import { stat } from "node:fs/promises";

import { expect, test } from "@jest/globals";

import { deflatePartAsync } from "../../src/lists/gzip-member.js";
import { limitCompression } from "../../src/messages/compression-limit.js";

test("disk work is not queued behind all segments of a long list", async () => {
  let finished = 0;
  const segment = Buffer.from("row,".repeat(10_000));
  const parts = Array.from({ length: 2000 }, () => deflatePartAsync(segment).then(() => finished++));
  await stat(".");
  const finishedFirst = finished;
  await Promise.all(parts);
  expect(finishedFirst).toBeLessThan(1000);
});

test("compressions start in order, and a failed one frees its slot", async () => {
  const started = [];
  const all = Array.from({ length: 20 }, (_, n) => limitCompression(() => Promise.reject(started.push(n))));
  expect(started).toHaveLength(6);
  await Promise.allSettled(all);
  expect(started).toEqual([...all.keys()]);
});
