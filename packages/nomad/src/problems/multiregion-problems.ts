import type { Finding } from "@steppe/leader";
import { namespaceFlag, NS_PER_MS } from "@steppe/shared";
import { deploymentOf, type ReadView } from "@steppe/state";
import { isHeldUpByRegion, isStopChange } from "@steppe/structs";

import { finding, shellWord } from "../finding.js";

/** A request and an election together take less. */
const STUCK_MS = 30_000;

/** The changes of multiregion jobs that wait for a region. A job gets the first of its findings. */
export function multiregionProblems(view: ReadView, nowMs: number): Finding[] {
  const found: Finding[] = [];
  const add = (Namespace: string, jobID: string, sinceNs: number, what: string, verb = "status"): void => {
    const SinceMs = Math.round(sinceNs / NS_PER_MS);
    if (nowMs - SinceMs < STUCK_MS) return;
    const Command = `steppe job ${verb}${namespaceFlag(Namespace)} ${shellWord(jobID)}`;
    const Summary = `Job ${jobID} ${what}`;
    found.push(finding("multiregion", jobID, { Namespace, Severity: "warning", Summary, Command, SinceMs }));
  };
  for (const change of view.scan("multiregionChanges")) {
    const { Namespace, JobID, CreateTime, Regions, Status } = change;
    const regions = `region ${Regions.join(", ")}`;
    const stop = `stop${Status === "purging" ? " -purge" : ""} -region ${shellWord(Regions[0] ?? "")}`;
    if (isStopChange(change)) add(Namespace, JobID, CreateTime, `was stopped, but may still run in ${regions}`, stop);
    else add(Namespace, JobID, CreateTime, `has a new version that is not confirmed in ${regions}`);
  }
  for (const { Job: job, Coordinator } of view.scan("preparedJobs"))
    add(job.Namespace, job.ID, job.SubmitTime, `has a version from region ${Coordinator} that is not registered yet`);
  for (const job of view.scanIndex("jobs", "multiregion")) {
    const deployment = deploymentOf(view, job);
    if (deployment && isHeldUpByRegion(deployment))
      add(job.Namespace, job.ID, deployment.ModifyTime, "has a deployment that another region holds up");
  }
  return found;
}
