import { type Command, flag, OUTPUT_FLAGS, PAGE_FLAGS, VERBOSE } from "../command.js";

const evaluations = () => import("../handlers/evaluations.js");
export const evaluationCommands: readonly Command[] = [
  {
    name: "eval list",
    summary: "lists evaluations",
    flags: {
      ...OUTPUT_FLAGS,
      ...VERBOSE,
      ...PAGE_FLAGS,
      filter: flag.text("only rows that match this expression"),
      job: flag.text("only this job"),
      status: flag.text("only this status"),
    },
    run: async (invocation) => (await evaluations()).listEvaluations(invocation),
  },
  {
    name: "eval status",
    arguments: "[EVAL]",
    summary: "shows an evaluation, and why allocations could not be placed",
    flags: { ...OUTPUT_FLAGS, ...VERBOSE, monitor: flag.switch("follow it until it is complete") },
    waits: true,
    run: async (invocation) => (await evaluations()).showEvaluation(invocation),
  },
  {
    name: "eval delete",
    arguments: "[EVAL...]",
    summary: "deletes evaluations; the broker must be paused",
    flags: {
      filter: flag.text("only rows that match this expression"),
      yes: flag.switch("do not ask, and accept a prefix of an ID"),
    },
    run: async (invocation) => (await evaluations()).deleteEvaluations(invocation),
  },
];
