import { expect, test } from "@jest/globals";

import { type Finding, ProblemTimeline } from "../../src/problems/problem-timeline.js";

const SILENT: Finding = {
  ID: "server/s3",
  Kind: "server",
  Subject: "s3",
  Namespace: "",
  Severity: "critical",
  Summary: "Server s3 does not respond",
  Detail: "",
  Command: "steppe server members",
};

const lookAt = (nowMs: number, isUnknown = false) => ({ nowMs, monotonicMs: nowMs, isUnknown: () => isUnknown });

test("a problem keeps its start from look to look, but not that of an outage long ago", () => {
  const timeline = new ProblemTimeline(0);
  const startAt = (nowMs: number) =>
    timeline.note([{ ...SILENT, SinceMs: nowMs - 1000 }], lookAt(nowMs), () => undefined)[0].SinceMs;
  expect([startAt(5000), startAt(10_000), startAt(86_400_000)]).toEqual([4000, 4000, 86_399_000]);
});

test("a problem that returns has a new start, unless nothing was known of it in between", () => {
  const startAfterAbsence = (isUnknown: boolean) => {
    const timeline = new ProblemTimeline(0);
    const look = (nowMs: number, findings: Finding[]) =>
      timeline.note(findings, lookAt(nowMs, isUnknown), () => undefined);
    look(5000, [SILENT]);
    look(10_000, []);
    return look(15_000, [SILENT])[0].SinceMs;
  };
  expect([startAfterAbsence(false), startAfterAbsence(true)]).toEqual([15_000, 5000]);
});
