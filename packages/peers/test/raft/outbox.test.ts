import { describe, expect, test } from "@jest/globals";
import { type Entry, EntryType, type Message, MessageType, newMessage } from "raft-ts";

import { Outbox } from "../../src/raft/outbox.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";

const entry = (index: number): Entry => ({ index, term: 2, type: EntryType.normal, data: Buffer.alloc(1) });

/** An append to server 2 behind `index`, with `count` entries. */
const append = (index: number, count: number, commit: number, fields: Partial<Message> = {}): Message =>
  newMessage(MessageType.msgApp, 2, {
    ...{ term: 2, index, commit, entries: Array.from({ length: count }, (_, i) => entry(index + 1 + i)) },
    ...fields,
  });

function setUp() {
  const clock = new ManualClock();
  const sent: [to: number, type: MessageType, entries: number, commit: number][] = [];
  const snapshots: Message[] = [];
  const outbox = new Outbox({
    transport: { send: ({ to, type, entries, commit }) => void sent.push([to, type, entries.length, commit]) },
    snapshots: { send: (message) => void snapshots.push(message) },
    clock,
  });
  return { clock, sent, snapshots, outbox };
}

const { msgApp, msgHeartbeat, msgReadIndexResp, msgSnap } = MessageType;

describe("Outbox", () => {
  test("what only tells a commit index goes with the next entries", () => {
    const { clock, sent, outbox } = setUp();
    outbox.send(append(4, 1, 4));
    outbox.send(append(5, 0, 5));
    expect(sent).toEqual([[2, msgApp, 1, 4]]);
    outbox.send(append(5, 1, 5));
    clock.advance(1000);
    expect(sent).toEqual([
      [2, msgApp, 1, 4],
      [2, msgApp, 1, 5],
    ]);
  });

  test("a steady writer causes no commit notices", () => {
    const { clock, sent, outbox } = setUp();
    for (let index = 4; index < 10; index++) {
      outbox.send(append(index, 1, index));
      outbox.send(append(index + 1, 0, index + 1));
      clock.advance(6);
    }
    expect(sent.map(([, , entries]) => entries)).toEqual([1, 1, 1, 1, 1, 1]);
  });

  test("or alone, the newest one, when none come", () => {
    const { clock, sent, outbox } = setUp();
    outbox.send(append(4, 2, 4));
    outbox.send(append(6, 0, 5));
    outbox.send(append(6, 0, 6));
    clock.advance(1000);
    expect(sent).toEqual([
      [2, msgApp, 2, 4],
      [2, msgApp, 0, 6],
    ]);
  });

  test("an answer to a read goes behind the commit index that it means", () => {
    const { sent, outbox } = setUp();
    outbox.send(append(4, 1, 4));
    outbox.send(append(5, 0, 5));
    outbox.send(newMessage(msgHeartbeat, 3, { commit: 5 }));
    outbox.send(newMessage(msgReadIndexResp, 2, { index: 5 }));
    expect(sent.slice(1)).toEqual([
      [3, msgHeartbeat, 0, 5],
      [2, msgApp, 0, 5],
      [2, msgReadIndexResp, 0, 0],
    ]);
  });

  test("answers to a follower's requests go behind the commit index that they come from", async () => {
    const { sent, outbox } = setUp();
    const response = { status: 200, headers: {}, body: "" };
    const serve = outbox.flushBeforeResponses(({ method }) =>
      method === "GET" ? response : Promise.resolve(response),
    );
    const wire = { url: "/", headers: {}, body: undefined, remoteAddress: "" };
    const call = { signal: new AbortController().signal };
    for (const [round, method] of ["GET", "PUT"].entries()) {
      outbox.send(append(4 + round, 1, 4 + round));
      outbox.send(append(5 + round, 0, 5 + round));
      expect(await serve({ ...wire, method }, call)).toBe(response);
      expect(sent.at(-1)).toEqual([2, msgApp, 0, 5 + round]);
    }
  });

  test("an empty append that probes is not held: at first, elsewhere, in another term", () => {
    const { sent, outbox } = setUp();
    outbox.send(append(4, 0, 4));
    outbox.send(append(4, 1, 4));
    outbox.send(append(3, 0, 3));
    outbox.send(append(5, 0, 5, { term: 3 }));
    expect(sent).toHaveLength(4);
  });

  test("snapshots go their own way; once stopped nothing is sent", () => {
    const { clock, sent, snapshots, outbox } = setUp();
    outbox.send(newMessage(msgSnap, 2));
    expect(snapshots).toHaveLength(1);
    outbox.send(append(4, 1, 4));
    outbox.send(append(5, 0, 5));
    outbox.stop();
    clock.advance(1000);
    expect(sent).toHaveLength(1);
  });
});
