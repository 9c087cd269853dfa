import { expect, test } from "@jest/globals";

import { ProbeSchedule } from "../../src/membership/probe-schedule.js";

/** The servers `a` and `b`. Each round returns the names of those that have sent a probe. */
function pair() {
  const schedules = { a: new ProbeSchedule("a"), b: new ProbeSchedule("b") };
  const state = { digests: { a: "1", b: "1" }, reaches: { a: true, b: true } };
  const round = async (): Promise<string> => {
    let senders = "";
    for (const [from, to] of [["a", "b"] as const, ["b", "a"] as const]) {
      const digest = state.digests[from];
      schedules[from].startIfDue(to, digest, async () => {
        senders += from;
        if (!state.reaches[from]) return;
        schedules[to].recordProbeFrom(from, digest);
        if (state.digests[to] === digest) schedules[from].recordReply(to, digest);
      });
      await new Promise(setImmediate);
    }
    return senders;
  };
  const rounds = async (count: number): Promise<string[]> => {
    const all: string[] = [];
    while (all.length < count) all.push(await round());
    return all;
  };
  return { state, rounds };
}

test("two idle servers are in contact in every round, and the later one sends a tenth of its probes", async () => {
  const senders = await pair().rounds(120);
  expect(["a", "ab"].map((kind) => senders.filter((one) => one === kind).length)).toEqual([108, 12]);
});

test("a server probes in the first round without the other's probe", async () => {
  const { state, rounds } = pair();
  expect(await rounds(2)).toEqual(["ab", "a"]);
  state.reaches.a = false;
  expect(await rounds(2)).toEqual(["ab", "ab"]);
});

test.each(["a", "b"] as const)("both probe while the list of %s has a change", async (name) => {
  const { state, rounds } = pair();
  await rounds(2);
  state.digests[name] = "2";
  expect(await rounds(2)).toEqual(["ab", "ab"]);
});

test("a server whose probes do not reach the other keeps sending them", async () => {
  const { state, rounds } = pair();
  state.reaches.b = false;
  expect(await rounds(3)).toEqual(["ab", "ab", "ab"]);
});
