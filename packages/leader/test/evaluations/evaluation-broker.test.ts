import { expect, test } from "@jest/globals";
import { seededRandom } from "@steppe/shared";
import type { Evaluation } from "@steppe/structs";
import { EvaluationBroker } from "../../src/evaluations/evaluation-broker.js";
import { makeEvaluation } from "../../../scheduler/test/fixtures.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";
import { makeJob } from "../fixtures.js";

const random = seededRandom(3);
let index = 0;

function evaluation(jobID: string, fields: Partial<Evaluation> = {}): Evaluation {
  return { ...makeEvaluation(random, makeJob({ id: jobID })), CreateIndex: ++index, ...fields };
}

function broker(clock = new ManualClock()): EvaluationBroker {
  return new EvaluationBroker(clock, () => undefined);
}

test("hands out by priority, then by age", () => {
  const queue = broker();
  const [low, high, older] = [
    evaluation("a", { Priority: 10 }),
    evaluation("b", { Priority: 90 }),
    evaluation("c", { Priority: 90 }),
  ];
  for (const each of [low, high, older]) queue.enqueue(each);
  expect(queue.take(2)).toEqual([high, older]);
  expect(queue.take(2)).toEqual([low]);
  expect(queue.readyCount).toBe(0);
});

test("one evaluation of a job at a time; then the newest runs and the others are superseded", () => {
  const queue = broker();
  const [first, second, third] = [evaluation("a"), evaluation("a"), evaluation("a")];
  for (const each of [first, third, second]) queue.enqueue(each);
  expect(queue.take(10)).toEqual([first]);
  expect(queue.ack(first)).toEqual([second]);
  expect(queue.take(10)).toEqual([third]);
  expect(queue.ack(third)).toEqual([]);
  expect(queue.size).toBe(0);
});

test("takes no evaluation twice", () => {
  const queue = broker();
  const one = evaluation("a");
  queue.enqueue(one);
  queue.enqueue(one);
  expect(queue.take(10)).toEqual([one]);
  queue.enqueue(one);
  expect(queue.ack(one)).toEqual([]);
  expect(queue.readyCount).toBe(0);
});

test("one that fails comes again after a pause, three times at most", () => {
  const clock = new ManualClock();
  const queue = broker(clock);
  const one = evaluation("a");
  queue.enqueue(one);
  queue.take(1);
  expect(queue.nack(one)).toBe("retried");
  expect(queue.take(1)).toEqual([]);
  clock.advance(1000);
  expect(queue.take(1)).toEqual([one]);
  expect(queue.nack(one)).toBe("retried");
  clock.advance(20_000);
  expect(queue.take(1)).toEqual([one]);
  expect(queue.nack(one)).toBe("exhausted");
});

test("keeps back what is to wait, and others of its job meanwhile run", () => {
  const clock = new ManualClock();
  const queue = broker(clock);
  const later = evaluation("a", { WaitUntil: new Date(clock.nowMs() + 30_000).toISOString() });
  const now = evaluation("a");
  queue.enqueue(later);
  queue.enqueue(now);
  expect(queue.take(10)).toEqual([now]);
  queue.ack(now);
  clock.advance(29_000);
  expect(queue.take(10)).toEqual([]);
  clock.advance(1000);
  expect(queue.take(10)).toEqual([later]);
});

test("evaluations of a kind that is switched off wait until it is on again, and are no less important then", () => {
  let told = 0;
  const queue = new EvaluationBroker(new ManualClock(), () => told++);
  const [ready, late] = [evaluation("a", { Type: "batch" }), evaluation("b", { Type: "batch", Priority: 90 })];
  const service = evaluation("c", { Type: "service" });
  queue.enqueue(ready);
  queue.setKinds(["service", "system"]);
  expect(queue.kinds).toEqual(["service", "system"]);
  queue.enqueue(late);
  expect(queue.readyCount).toBe(0);
  expect(queue.counts()).toEqual({ ready: 0, unacked: 0, pending: 2, waiting: 0 });
  queue.enqueue(service);
  expect(queue.take(10)).toEqual([service]);
  const before = told;
  queue.setKinds(["batch", "service", "sysbatch", "system"]);
  expect(told).toBeGreaterThan(before);
  expect(queue.take(10)).toEqual([late, ready]);
  expect(queue.counts()).toEqual({ ready: 0, unacked: 3, pending: 0, waiting: 0 });
});

test("a new evaluation waits for one evaluation of each other queue, not for all", () => {
  const queue = broker();
  for (const id of ["a1", "a2", "a3"]) queue.enqueue(evaluation(id, { Status: "blocked" }));
  for (const id of ["b1", "b2", "b3"]) queue.enqueue(evaluation(id, { Namespace: "other" }));
  queue.enqueue(evaluation("new"));
  expect(queue.take(7).map(({ JobID }) => JobID)).toEqual(["a1", "b1", "new", "a2", "b2", "a3", "b3"]);
});

const forNode = (jobID: string): Evaluation => evaluation(jobID, { Type: "system", TriggeredBy: "node-update" });

test("other jobs wait until the system jobs are evaluated for a changed node, unless their priority is higher", () => {
  const queue = broker();
  const [waiting, system, urgent] = [evaluation("a"), forNode("s"), evaluation("b", { Priority: 90 })];
  for (const each of [waiting, system, urgent]) queue.enqueue(each);
  expect(queue.take(10)).toEqual([urgent, system]);
  expect(queue.counts()).toMatchObject({ ready: 0, pending: 1, unacked: 2 });
  // A further change of a node does not prolong the wait.
  const next = forNode("s");
  queue.enqueue(next);
  queue.ack(system);
  expect(queue.take(10)).toEqual([waiting, next]);
});

test("a system job whose evaluation fails, or whose scheduler is disabled, holds up no other job", () => {
  const queue = broker();
  const [first, second, third, system] = [evaluation("a"), evaluation("b"), evaluation("c"), forNode("s")];
  for (const each of [system, first]) queue.enqueue(each);
  expect(queue.take(10)).toEqual([system]);
  queue.nack(system);
  for (const each of [forNode("s"), second]) queue.enqueue(each);
  expect(queue.take(10)).toEqual([first, second]);
  queue.setKinds(["service"]);
  for (const each of [forNode("t"), third]) queue.enqueue(each);
  expect(queue.take(10)).toEqual([third]);
});
