import { type Command, OUTPUT_FLAGS } from "../../command.js";

const runs = () => import("../../handlers/jobs/job-runs.js");
const timeline = () => import("../../handlers/jobs/job-timeline.js");

export const jobHistoryCommands: readonly Command[] = [
  {
    name: "job runs",
    arguments: "JOB [RUN]",
    summary: "lists a batch job's waiting and past runs, or shows one with its output",
    flags: OUTPUT_FLAGS,
    run: async (invocation) => (await runs()).showRuns(invocation),
  },
  {
    name: "job timeline",
    arguments: "JOB",
    summary: "lists a job's versions, deployments, restarts and lost nodes by time",
    flags: OUTPUT_FLAGS,
    run: async (invocation) => (await timeline()).showTimeline(invocation),
  },
];
