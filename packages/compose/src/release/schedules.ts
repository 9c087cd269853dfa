// The periodic jobs. They get their new version last, so after a failed release they keep that of the services.
import { REVISION_META } from "@steppe/structs";

import type { ProjectJob } from "../translation/translate.js";
import type { Situation, Stage } from "./situation.js";

export const outdatedSchedules = (situation: Situation): ProjectJob[] =>
  situation.wanted.translation.schedules.filter(({ job }) => {
    const [current] = situation.job(job.ID).versions;
    return current?.Stop !== Boolean(job.Stop) || current.Meta?.[REVISION_META] !== job.Meta[REVISION_META];
  });

export const registerSchedule =
  (schedule: ProjectJob): Stage =>
  (situation) => {
    const { job, variables } = schedule;
    const service = job.TaskGroups[0]?.Name;
    const times = `"${job.Periodic?.Specs?.join()}" (${job.Periodic?.TimeZone}) as job "${job.ID}"`;
    if (!outdatedSchedules(situation).includes(schedule))
      return void situation.say("line", `${service} runs at ${times}`);
    const index = situation.job(job.ID).versions[0]?.JobModifyIndex ?? 0;
    return { kind: "register", job, variables, index, summary: `Schedule ${service} for ${times}` };
  };
