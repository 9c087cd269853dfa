import type { Mutation } from "../mutations.js";

const LOOP = "packages/leader/src/problems/problem-loop.ts";
const TIMELINE = "packages/leader/src/problems/problem-timeline.ts";
const QUORUM = "packages/leader/src/problems/quorum-alert.ts";

/** Bugs of alerts. The search must find them from seeds alone. */
const bugs: readonly Omit<Mutation, "suite">[] = [
  {
    name: "an alert that the webhook refuses counts as sent",
    file: LOOP,
    before: "if (failure === undefined) await this.#write(",
    after: "await this.#write(",
  },
  {
    name: "a new leader waits for another two minutes",
    file: TIMELINE,
    before: "record && !wasAbsent ? inheritedMs : 0",
    after: "0",
  },
  {
    name: "a new leader ends no problem of an earlier one",
    file: TIMELINE,
    before: "monotonicMs - this.#startedMs < NEW_LEADER_MS",
    after: "true",
  },
  {
    name: "a problem ends when its machine goes off",
    file: TIMELINE,
    before: "if (facts.isUnknown(record)) {",
    after: "if (false) {",
  },
  {
    name: "a problem of a minute is sent",
    file: TIMELINE,
    before: "lastedMs >= ALERT_AFTER_MS",
    after: "lastedMs >= END_AFTER_MS",
  },
  {
    name: "a problem that returns keeps its start",
    file: TIMELINE,
    before: "if (sighting.wasAbsent) sighting.returnMs = startOf(finding, times);",
    after: "",
  },
  {
    name: "a warning that becomes critical is not sent again",
    file: TIMELINE,
    before: "severityMs >= worseAfterMs",
    after: "false",
  },
  {
    name: "an alert is repeated",
    file: TIMELINE,
    before: "SentMs: Math.round(nowMs)",
    after: "SentMs: 0",
  },
  {
    name: "an end that is due is sent although the problem has returned",
    file: TIMELINE,
    before: "AbsentMs: undefined, EndMs: 0 }",
    after: "AbsentMs: undefined }",
  },
  {
    name: "a problem that returns after a failed end counts as sent",
    file: TIMELINE,
    before: 'Sent === "" && SentMs > 0 ? "" : Due',
    after: "Due",
  },
  {
    name: "a new leader does not learn that a problem has been absent",
    file: TIMELINE,
    before: " || next.AbsentMs !== record.AbsentMs",
    after: "",
  },
  {
    name: "a server forgets at its restart that it has had no leader",
    file: QUORUM,
    before: "this.#entry = await this.#read()",
    after: "this.#entry = null",
  },
];

export const alertMutations: readonly Mutation[] = bugs.map((bug) => ({ ...bug, suite: "alerts" }));
