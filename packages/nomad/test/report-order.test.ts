import { expect, test } from "@jest/globals";
import { StateStore } from "@steppe/state";

import { refusalOfReport } from "../src/handlers/report-order.js";

function leaderOfTerm(term: number) {
  const state = Object.assign(new StateStore(), { count: () => 1 });
  return (
    order: { Term: number; Number: number } | undefined,
    kind: "allocations" | "services" = "allocations",
    agent = "a",
  ) =>
    refusalOfReport(
      { state, raft: { term: () => term } } as never,
      { params: { id: "n" }, header: () => agent } as never,
      kind,
      order,
    );
}

test("a report that a newer one of its kind and agent has overtaken is refused", () => {
  const send = leaderOfTerm(3);
  expect([send({ Term: 3, Number: 5 }), send({ Term: 3, Number: 5 })]).toEqual([undefined, undefined]);
  expect(send({ Term: 3, Number: 4 })).toEqual({ RepeatInTerm: 3 });
  expect(send({ Term: 3, Number: 1 }, "services")).toBeUndefined();
  expect(send({ Term: 3, Number: 1 }, "allocations", "the next agent")).toBeUndefined();
});

test("a new leader takes no report that was written for an earlier one, but those of older agents", () => {
  const send = leaderOfTerm(4);
  expect([send({ Term: 3, Number: 9 }), send(undefined)]).toEqual([{ RepeatInTerm: 4 }, undefined]);
});
