import { describe, expect, test } from "@jest/globals";
import { yieldToEventLoop } from "@steppe/shared";
import { NONE, RaftError, type RawNode } from "raft-ts";

import { raftErrors } from "../../src/raft/errors.js";
import { Proposals } from "../../src/raft/proposals.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";

function setUp() {
  const clock = new ManualClock();
  const batches: string[][] = [];
  let index = 0;
  const node = {
    proposeBatch: (data: readonly Uint8Array[]) => {
      batches.push(data.map((bytes) => Buffer.from(bytes).toString()));
      const first = index + 1;
      index += data.length;
      return { index: first, term: 1 };
    },
  } as unknown as RawNode;
  const proposals = new Proposals(clock, () => proposals.submit(node));
  const propose = (text: string, deferrable?: boolean) => proposals.enqueue(Buffer.from(text), deferrable);
  return { clock, batches, node, proposals, propose };
}

describe("Proposals", () => {
  test("a deferrable one waits for one that is not, and goes with it", async () => {
    const { batches, node, proposals, propose } = setUp();
    const plan = propose("plan", true);
    proposals.submit(node);
    expect(batches).toEqual([]);
    const job = propose("job");
    proposals.submit(node);
    expect(batches).toEqual([["plan", "job"]]);
    proposals.settle(1, 1, "placed");
    proposals.settle(2, 1, "registered");
    expect(await plan).toEqual({ index: 1, result: "placed" });
    expect(await job).toEqual({ index: 2, result: "registered" });
  });

  test("but not for long", () => {
    const { clock, batches, propose } = setUp();
    void propose("plan", true);
    void propose("another", true);
    clock.advance(1000);
    expect(batches).toEqual([["plan", "another"]]);
    void propose("later", true);
    expect(batches).toHaveLength(1);
    clock.advance(1000);
    expect(batches).toEqual([["plan", "another"], ["later"]]);
  });

  test("a single one is submitted in the next event-loop iteration", async () => {
    const { batches, propose } = setUp();
    void propose("job");
    await yieldToEventLoop();
    expect(batches).toEqual([["job"]]);
  });

  test.each([
    ["until an iteration adds none", 0, [12]],
    ["for at most 20 ms", 5, [8, 4]],
  ])("those of successive iterations share a batch %s", async (_, iterationMs, sizes) => {
    const { clock, batches, propose } = setUp();
    for (let iteration = 0; iteration < 6; iteration++) {
      for (const text of ["one", "another"]) void propose(text);
      clock.advance(iterationMs);
      await yieldToEventLoop();
    }
    await yieldToEventLoop();
    expect(batches.map(({ length }) => length)).toEqual(sizes);
  });

  test.each([
    ["leader", 2, "noLeader"],
    ["leader", NONE, "overloaded"],
    ["follower", NONE, "noLeader"],
  ])("what a %s that hands over to %d drops is rejected as %s", async (raftState, leadTransferee, code) => {
    const { proposals, propose } = setUp();
    const proposeBatch = (): never => {
      throw new RaftError("proposalDropped");
    };
    const job = propose("job");
    proposals.submit({ proposeBatch, status: () => ({ raftState, leadTransferee }) } as unknown as RawNode);
    await expect(job).rejects.toMatchObject({ code });
  });

  test("deferrable ones are rejected like all others when leadership is lost", async () => {
    const { clock, batches, proposals, propose } = setUp();
    const plan = propose("plan", true);
    proposals.rejectQueue(raftErrors.noLeader());
    await expect(plan).rejects.toMatchObject({ code: "noLeader" });
    clock.advance(1000);
    expect(batches).toEqual([]);
  });
});
