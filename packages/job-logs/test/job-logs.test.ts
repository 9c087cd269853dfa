import { expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";
import * as fc from "fast-check";

import { ManualClock } from "../../shared/test/manual-clock.js";
import { LogResume, parseLogQuery, readFrames, readNodeLogs, writeFrames } from "../src/index.js";
import { LineMatcher } from "../src/line-matcher.js";

const START_MS = 1_700_000_000_000;
const never = new AbortController().signal;

/** An output in memory. Each file is a list of writes, and each write has its own mark. */
function sourceOf(task: string, files: { text: string; atMs: number }[][], counts = { bytes: 0 }) {
  const contents = files.map((writes) => Buffer.from(writes.map(({ text }) => text).join("")));
  const marksOf = (index: number) => {
    let offset = 0;
    return files[index].map(({ text, atMs }) => {
      offset += Buffer.byteLength(text);
      return { offset, timeMs: START_MS + atMs, isEstimated: false };
    });
  };
  return {
    origin: { JobID: "j", AllocID: "a", AllocName: "j.g[0]", Task: task, Type: "stdout" },
    files: (from = 0) =>
      Promise.resolve(
        contents.map(({ length }, index) => ({ index, size: length, modifiedMs: 0, createdMs: 0 })).slice(from),
      ),
    read: (index: number, start: number, length: number) => {
      counts.bytes += length;
      return Promise.resolve(contents[index].subarray(start, start + length));
    },
    marks: (index: number) => Promise.resolve(marksOf(index)),
    isRunning: () => false,
    hasEnded: () => true,
  };
}

function batchesOf(sources, parameters: Record<string, string>, signal = never) {
  const query = parseLogQuery(new Map(Object.entries(parameters)), START_MS);
  return readNodeLogs({ sources: () => sources, query, clock: systemClock, signal });
}

async function linesOf(sources, parameters: Record<string, string>) {
  const lines = [];
  for await (const frames of batchesOf(sources, parameters)) lines.push(...frames.filter((frame) => "Data" in frame));
  return lines;
}

test("`since` and `lines` select the same as sorting and cutting all lines", async () => {
  const write = fc.record({
    task: fc.nat(2),
    rotates: fc.integer({ min: 0, max: 5 }).map((draw) => draw === 0),
    length: fc.constantFrom(0, 1, 40, 4095, 9000),
  });
  const property = fc.property(
    fc.array(write, { maxLength: 30, size: "max" }),
    fc.nat(30),
    fc.option(fc.nat(20)),
    async (writes, sinceMs, count) => {
      const tasks = [[[]], [[]], [[]]];
      const all = writes.map(({ task, rotates, length }, atMs) => {
        if (rotates) tasks[task].push([]);
        const text = `${"é".repeat(length)}\n`;
        tasks[task].at(-1).push({ text, atMs });
        return [new Date(START_MS + atMs).toISOString(), String(task), text];
      });
      const sources = tasks.map((files, task) => sourceOf(String(task), files));
      const since = new Date(START_MS + sinceMs).toISOString();
      const lines = await linesOf(sources, { since, lines: String(count ?? "all") });
      const recent = all.slice(sinceMs);
      expect(lines.map(({ Time, Task, Data }) => [Time, Task, Data])).toEqual(
        recent.slice(Math.max(0, recent.length - (count ?? Infinity))),
      );
    },
  );
  await fc.assert(property, { numRuns: 60 });
});

test("the last lines cost the same whatever comes before them", async () => {
  const bytesRead = async (lineCount: number): Promise<number> => {
    const counts = { bytes: 0 };
    const file = [{ text: "a line of a log\n".repeat(lineCount), atMs: 0 }];
    expect(await linesOf([sourceOf("t", [file, file], counts)], { lines: "100" })).toHaveLength(100);
    return counts.bytes;
  };
  expect(await bytesRead(100_000)).toBe(await bytesRead(1000));
});

test("a very long line is divided between characters, and an unfinished last line is kept", async () => {
  const text = `a${"€".repeat(100_000)}\nlast words`;
  const lines = await linesOf([sourceOf("t", [[{ text, atMs: 0 }]])], { lines: "all" });
  expect(lines.map(({ Data }) => Data).join("") === text).toBe(true);
  expect(lines).toHaveLength(4);
});

test("a client that does not read stops the reading of the files", async () => {
  const counts = { bytes: 0 };
  const source = sourceOf("t", [[{ text: `${"x".repeat(999)}\n`.repeat(4000), atMs: 0 }]], counts);
  const produce = (signal: AbortSignal) => batchesOf([source], { lines: "all" }, signal);
  const stream = writeFrames(produce, systemClock, undefined, () => undefined);
  for (let iteration = 0; iteration < 200; iteration++) await new Promise(setImmediate);
  expect(counts.bytes).toBeLessThan(500_000);
  let lines = 0;
  for await (const frames of readFrames(stream)) lines += frames.filter((frame) => "Data" in frame).length;
  expect(lines).toBe(4000);
});

test("a pattern that backtracks is stopped, and the next search works", async () => {
  const clock = new ManualClock();
  const matcher = new LineMatcher(clock);
  const data = Buffer.from(`é one\r\n${"a".repeat(60)}!\n\ntwo`);
  expect([...(await matcher.match(/.*(e|o)$/, data, never))]).toEqual([0, 71]);
  const slow = matcher.match(/^(a+)+$/, data, never);
  await new Promise(setImmediate);
  clock.advance(2000);
  await expect(slow).rejects.toThrow("the pattern takes too long");
  expect([...(await matcher.match(/^$/, data, never))]).toEqual([70]);
  await clock.pass(5000);
});

test("`until`, context and `lines` select the same as going through all lines", async () => {
  const write = fc.record({
    isMatch: fc.integer({ min: 0, max: 5 }).map((draw) => draw === 0),
    length: fc.constantFrom(0, 40, 5000),
  });
  const counts = fc.record({ before: fc.nat(3), after: fc.nat(3), untilMs: fc.nat(40), count: fc.option(fc.nat(10)) });
  const property = fc.property(fc.array(write, { maxLength: 40, size: "max" }), counts, async (writes, asked) => {
    const { before, after, untilMs, count } = asked;
    const all = writes.map(({ isMatch, length }, atMs) => ({
      atMs,
      text: `${isMatch ? "!" : ""}${atMs}${"x".repeat(length)}\n`,
    }));
    const early = all.slice(0, untilMs + 1);
    const wanted = early.filter((_, at) =>
      early.slice(Math.max(0, at - after), at + before + 1).some(({ text }) => text.startsWith("!")),
    );
    const until = new Date(START_MS + untilMs).toISOString();
    const parameters = {
      until,
      pattern: "^!",
      before: String(before),
      after: String(after),
      lines: String(count ?? "all"),
    };
    const lines = await linesOf([sourceOf("t", [all])], parameters);
    expect(lines.map(({ Data }) => Data)).toEqual(
      wanted.slice(Math.max(0, wanted.length - (count ?? Infinity))).map(({ text }) => text),
    );
  });
  await fc.assert(property, { seed: 74, numRuns: 60 });
});

test.each(["2026-12-30 11:29", "2026-12-30T11:29:00Z", "2026-12-30T12:29+0100", "2026-12-30 12:29:00 +01:00"])(
  "%s is a time",
  (since) => expect(parseLogQuery(new Map([["since", since]]), 0).sinceMs).toBe(Date.UTC(2026, 11, 30, 11, 29)),
);

test("a node says from when its lines are complete, if rotation has removed wanted ones", async () => {
  const whole = sourceOf("t", [
    [{ text: "a\n", atMs: 1 }],
    [
      { text: "b\n", atMs: 5 },
      { text: "c\n", atMs: 9 },
    ],
  ]);
  const source = { ...whole, files: () => whole.files(1) };
  const through = async (parameters) => (await batchesOf([source], parameters).next()).value[0].RotatedThrough;
  const at = (ms: number) => new Date(START_MS + ms).toISOString();
  expect([await through({ lines: "all" }), await through({ lines: "3" }), await through({ since: at(2) })]).toEqual([
    at(5),
    at(5),
    at(5),
  ]);
  expect([await through({ lines: "2" }), await through({ since: at(5) })]).toEqual([undefined, undefined]);
});

test("a followed line without a newline is sent after a short silence", async () => {
  const source = {
    ...sourceOf("t", [[{ text: "Waiting...", atMs: 0 }]]),
    isRunning: () => true,
    hasEnded: () => false,
  };
  const query = parseLogQuery(
    new Map([
      ["lines", "5"],
      ["follow", "true"],
    ]),
    START_MS,
  );
  const seen = [];
  for await (const frames of readNodeLogs({
    sources: () => [source],
    query,
    clock: systemClock,
    signal: never,
    pollMs: 1,
  })) {
    seen.push(...frames.flatMap((frame) => frame.Data ?? ("Through" in frame ? "look" : [])));
    if (seen.length > 20) break;
  }
  expect([seen[0], seen.filter((one) => one !== "look")]).toEqual(["look", ["Waiting..."]]);
});

test("the searches of namespaces take turns", async () => {
  const clock = new ManualClock();
  const matcher = new LineMatcher(clock);
  const order: string[] = [];
  const search = (namespace: string) =>
    matcher.match(/x/, Buffer.from("x"), never, namespace).then(() => order.push(namespace));
  await Promise.all(["a", "a", "a", "b"].map(search));
  expect(order).toEqual(["a", "b", "a", "a"]);
  await clock.pass(5000);
});

test("after a new connection, lines are dropped by their position, unless their file was truncated", () => {
  const resume = new LogResume();
  const accept = (Task: string, File: number, Offset: number, timeMs: number): boolean =>
    resume.accept({ AllocID: "a", Type: "stdout", Task, File, Offset }, timeMs);
  expect(resume.reconnect()).toBeUndefined();
  expect([accept("t", 0, 90, 5000), accept("t", 1, 10, 5000), accept("u", 0, 50, 6000)]).toEqual([true, true, true]);
  resume.reach(7000);
  expect(resume.reconnect()).toBe(5000);
  expect([accept("t", 0, 90, 5000), accept("t", 1, 10, 5000), accept("t", 1, 20, 5000)]).toEqual([false, false, true]);
  expect(accept("u", 0, 5, 9000)).toBe(true);
  resume.reach(100_000);
  expect(resume.reconnect()).toBe(70_000);
});
