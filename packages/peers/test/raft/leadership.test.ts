import { describe, expect, test } from "@jest/globals";
import { MessageType, newMessage, RaftState } from "raft-ts";

import type { Clock } from "@steppe/shared";
import { Leadership } from "../../src/raft/leadership.js";

function at(start: number): { clock: Clock; pass: (ms: number) => void } {
  let nowMs = start;
  const never = (): never => {
    throw new Error("no timers here");
  };
  const clock: Clock = { nowMs: () => nowMs, monotonicMs: () => nowMs, after: never, every: never, immediate: never };
  return { clock, pass: (ms) => (nowMs += ms) };
}

const alone = { appliedIndex: () => 0, readIndex: () => new Promise<void>(() => {}) };

describe("Leadership: how long the leader is silent", () => {
  test("is not known before a leader was heard, however short the time since the start", () => {
    const { clock, pass } = at(1000);
    const leadership = new Leadership({ clock, ...alone });
    expect(leadership.silentMs).toBeUndefined();
    leadership.recordMessage(newMessage(MessageType.msgPreVote, 1, { from: 2, term: 1 }));
    pass(50);
    expect(leadership.silentMs).toBeUndefined();
  });

  test("counts from the last word of a leader of this term, and is nothing on the leader", () => {
    const { clock, pass } = at(1000);
    const leadership = new Leadership({ clock, ...alone });
    leadership.term = 3;
    leadership.recordMessage(newMessage(MessageType.msgHeartbeat, 1, { from: 2, term: 2 }));
    expect(leadership.silentMs).toBeUndefined();
    leadership.recordMessage(newMessage(MessageType.msgHeartbeat, 1, { from: 2, term: 3 }));
    pass(70);
    expect(leadership.silentMs).toBe(70);
    leadership.update(1, RaftState.leader);
    expect(leadership.silentMs).toBe(0);
  });
});
