import { describe, expect, test } from "@jest/globals";
import type { Allocation } from "@steppe/structs";

import { ManualClock } from "../../shared/test/manual-clock.js";
import { type Assignment, AssignmentBatcher } from "../src/servers/assignment-batcher.js";
import { allocation, mockTask } from "./fixtures.js";

const many = (count: number, AllocModifyIndex: number): Allocation[] =>
  Array.from({ length: count }, () => allocation([mockTask({})], { AllocModifyIndex }));
const heads = (rows: readonly Allocation[]): Assignment[] =>
  rows.map(({ ID, AllocModifyIndex, DesiredStatus }) => ({ ID, AllocModifyIndex, DesiredStatus }));

describe("assignments that come in many steps", () => {
  test("a few start at once", () => {
    const gathered = new AssignmentBatcher(new ManualClock());
    const rows = many(10, 5);
    expect(gathered.take(rows, true)).toEqual(rows);
    expect(gathered.waiting).toBe(false);
  });

  test("a big job's are kept back until an answer brings no more, then all of them are there in full", () => {
    const gathered = new AssignmentBatcher(new ManualClock());
    const [first, second, last] = [many(64, 5), many(64, 6), many(3, 7)];
    expect(gathered.take(first, true)).toBeUndefined();
    expect(gathered.waiting).toBe(true);
    expect(gathered.take([...heads(first), ...second], true)).toBeUndefined();
    expect(gathered.take([...heads([...first, ...second]), ...last], true)).toEqual([...first, ...second, ...last]);
    expect(gathered.waiting).toBe(false);
  });

  test("nothing new for a while ends it too", () => {
    const gathered = new AssignmentBatcher(new ManualClock());
    const rows = many(64, 5);
    gathered.take(rows, true);
    expect(gathered.take(heads(rows), false)).toEqual(rows);
  });

  test("for a second at most, however much more comes", () => {
    const clock = new ManualClock();
    const gathered = new AssignmentBatcher(clock);
    let all: Allocation[] = [];
    let taken: Assignment[] | undefined;
    let answers = 0;
    for (; taken === undefined; answers++) {
      const more = many(64, answers);
      taken = gathered.take([...heads(all), ...more], true);
      all = [...all, ...more];
      clock.advance(100);
    }
    expect(answers).toBe(11);
    expect(taken).toEqual(all);
  });

  test("what has changed or gone meanwhile is not taken from what was kept back", () => {
    const gathered = new AssignmentBatcher(new ManualClock());
    const rows = many(64, 5);
    gathered.take(rows, true);
    const [changed, gone] = rows as [Allocation, Allocation];
    const stopped = { ...changed, AllocModifyIndex: 6, DesiredStatus: "stop" };
    const others = rows.slice(2);
    const taken = gathered.take([stopped, ...heads(others)], true);
    expect(taken).toEqual([stopped, ...others]);
    expect(taken?.map((row) => row.ID)).not.toContain(gone.ID);
  });

  test("rows without a job share that of the row that they name", () => {
    const gathered = new AssignmentBatcher(new ManualClock());
    const [first, other] = many(2, 5) as [Allocation, Allocation];
    const { Job: _, ...rest } = other;
    const taken = gathered.take([first, { ...rest, JobOf: first.ID }], true);
    expect(taken).toEqual([first, { ...rest, Job: first.Job }]);
    expect((taken?.[1] as Allocation).Job).toBe(first.Job);
  });
});
