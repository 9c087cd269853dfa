import { beforeEach, describe, expect, test } from "@jest/globals";
import { MessageType, newMessage } from "raft-ts";

import type { Clock } from "@steppe/shared";
import { Freshness } from "../../src/raft/freshness.js";

const never = (): never => {
  throw new Error("no timers here");
};

let nowMs: number;
let appliedIndex: number;
/** Those who wait for what the leader had committed. */
let asked: { resolve: () => void; reject: (error: Error) => void }[];
let freshness: Freshness;

const heartbeat = (commit: number): void =>
  freshness.onLeaderMessage(newMessage(MessageType.msgHeartbeat, 1, { from: 2, term: 1, commit }));
const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** The leader's answer has come, and all up to it is applied. */
async function answer(): Promise<void> {
  asked.shift()!.resolve();
  await settled();
}

beforeEach(() => {
  nowMs = 1000;
  appliedIndex = 10;
  asked = [];
  const clock: Clock = { nowMs: () => nowMs, monotonicMs: () => nowMs, after: never, every: never, immediate: never };
  const readIndex = (): Promise<void> => new Promise((resolve, reject) => asked.push({ resolve, reject }));
  freshness = new Freshness({ clock, readIndex, appliedIndex: () => appliedIndex });
});

describe("Freshness", () => {
  test("after a start heartbeats alone do not make an old state a new one", async () => {
    heartbeat(10);
    nowMs += 50;
    heartbeat(10);
    expect(freshness.behindMs).toBeUndefined();
    expect(asked).toHaveLength(1);
    await answer();
    expect(freshness.behindMs).toBe(50);
  });

  test("a leader that does not answer is asked again at its next message", async () => {
    heartbeat(10);
    asked.shift()!.reject(new Error("no leader"));
    await settled();
    expect(freshness.behindMs).toBeUndefined();
    heartbeat(10);
    await answer();
    expect(freshness.behindMs).toBe(0);
  });

  test("counts from the last message whose entries are all applied", async () => {
    heartbeat(10);
    await answer();
    nowMs += 50;
    heartbeat(12);
    nowMs += 50;
    heartbeat(13);
    expect(freshness.behindMs).toBe(100);
    appliedIndex = 12;
    expect(freshness.behindMs).toBe(50);
  });

  test("after a pause the state is as old as the pause, until the leader has said what is missing", async () => {
    heartbeat(10);
    await answer();
    nowMs += 66_000;
    heartbeat(10);
    expect(freshness.behindMs).toBe(66_000);
    await answer();
    expect(freshness.behindMs).toBe(0);
  });
});
