// What the job commands do in the regions of a multiregion job.
import { errorMessage } from "@steppe/shared";
import type { Deployment, Job, RegionOutcome } from "@steppe/structs";
import { deploymentActive, regionsOf } from "@steppe/structs/status";

import { nowText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { byId, jobOf } from "../../request.js";
import { awaitCompletion, type Release } from "../../waiting/jobs.js";
import { DONE, EXIT, report, unfinished, type Verdict, worseCode } from "../../waiting/verdict.js";
import { followDeployment, monitorEvaluation, monitorRelease } from "../deployments/monitor.js";
import { statusText } from "./job-overview.js";
import type { ApiJob } from "./job-source.js";

const STATUS_TIMEOUT_MS = 5000;

/** Sends the requests of `work` to a region. No other request may be made meanwhile. */
export async function inRegion<T>({ api }: Invocation, region: string | undefined, work: () => Promise<T>): Promise<T> {
  const before = api.region;
  api.region = region ?? before;
  try {
    return await work();
  } finally {
    api.region = before;
  }
}

/** Servers of an older release do not say what a registration has done in the other regions. */
export function findOutcomes({ api }: Invocation, job: Pick<ApiJob, "ID" | "Multiregion">): Promise<RegionOutcome[]> {
  const find = async (Region: string): Promise<RegionOutcome> => {
    const all = await api.request("listJobEvaluations", { id: job.ID, query: { region: Region } });
    const own = all.filter(({ TriggeredBy }) => TriggeredBy === "job-register");
    const { ID = "", JobModifyIndex = 0 } = own.sort((a, b) => b.CreateIndex - a.CreateIndex)[0] ?? {};
    return { Region, EvalID: ID, JobModifyIndex, IsRemoved: false, Error: "" };
  };
  return Promise.all(regionsOf(job).map(find));
}

/** Reports the regions that a registration has not reached, and those that it has removed. */
export async function reportOutcomes(invocation: Invocation, outcomes: readonly RegionOutcome[]): Promise<number> {
  for (const { Region, IsRemoved, Error } of outcomes)
    if (IsRemoved && Error === "") invocation.note(`Region "${Region}" is removed from the job`);
  const late = outcomes.filter(({ Error }) => Error !== "").map(({ Region }) => `"${Region}"`);
  if (late.length === 0) return EXIT.done;
  const text = `The job is accepted, but region ${late.join(", ")} has not followed yet`;
  return await report(invocation, unfinished(text, "`steppe cluster health` lists the job if that lasts"));
}

/** Follows a registration through its regions in the order of the rollout, and returns the worst exit code. */
export async function monitorRegions(
  invocation: Invocation,
  outcomes: readonly RegionOutcome[],
  {
    checksPorts,
    asksForRetry = false,
    wantsNewestImages = false,
    awaitsCompletion,
  }: Pick<Release, "checksPorts" | "asksForRetry" | "wantsNewestImages"> & { awaitsCompletion?: boolean | undefined },
): Promise<number> {
  const { out } = invocation;
  const codes = new Map<string, number>();
  /** The last state that was seen of each region's deployment. */
  const seen = new Map<string, Pick<Deployment, "ID" | "Status">>();
  const follow = async (region: string, work: () => Promise<number>): Promise<void> => {
    out.line(`==> ${nowText()}: Region "${region}"`);
    codes.set(region, await inRegion(invocation, region, work));
  };
  // After canaries that need a promotion, for example, the next region would keep the command waiting for ever.
  const isStalled = (): boolean =>
    [...codes].some(([region, code]) => {
      const status = seen.get(region)?.Status;
      return status === undefined ? code !== EXIT.done : status === "running" || status === "pending";
    });
  for (const { Region, EvalID, JobModifyIndex } of outcomes) {
    const endsEarly = (deployment: Pick<Deployment, "ID" | "Status">): Verdict | undefined => {
      seen.set(Region, deployment);
      if (deployment.Status === "blocked") return DONE;
      if (deployment.Status !== "pending" || !isStalled()) return undefined;
      return { code: EXIT.done, text: `Region "${Region}" has not begun yet` };
    };
    await follow(Region, async () => {
      if (!awaitsCompletion)
        return monitorRelease(invocation, EvalID, { checksPorts, asksForRetry, wantsNewestImages }, endsEarly);
      const { evaluation } = await monitorEvaluation(invocation, EvalID);
      return report(invocation, await awaitCompletion(invocation, jobOf(evaluation), JobModifyIndex));
    });
  }
  const worst = (): number => [...codes.values()].reduce(worseCode, EXIT.done);
  for (const [region, deployment] of seen)
    if (worst() === EXIT.done && !isStalled() && deploymentActive(deployment))
      await follow(region, async () => report(invocation, await followDeployment(invocation, deployment.ID)));
  for (const [region, code] of codes)
    if (code !== EXIT.done)
      out.line(
        `==> ${nowText()}: The job ${code === EXIT.failed ? "has failed" : "is unfinished"} in region "${region}"`,
      );
  return worst();
}

/** Prints a row for each region of a multiregion job, also for one that does not respond. */
export async function printRegions({ api, out }: Invocation, job: Job): Promise<void> {
  const row = async (region: string): Promise<(string | number)[]> => {
    const request = { ...byId(job, { region }), timeoutMs: STATUS_TIMEOUT_MS };
    try {
      const [copy, summary, latest] = await Promise.all([
        api.request("getJob", request),
        api.request("getJobSummary", request),
        api.request("getJobDeployment", request),
      ]);
      const running = Object.values(summary.Summary ?? {}).reduce((sum, { Running }) => sum + Running, 0);
      const deployment = latest?.JobVersion === copy.Version ? latest : undefined;
      return [
        region,
        statusText(copy),
        copy.Version,
        running,
        deployment?.Status ?? "",
        deployment?.StatusDescription ?? "",
      ];
    } catch (error) {
      return [region, "unknown", "", "", "", errorMessage(error)];
    }
  };
  const rows = await Promise.all(regionsOf(job).map(row));
  if (rows.length === 0) return;
  out.line();
  out.heading("Regions");
  out.table(["Region", "Status", "Version", "Running", "Deployment", "Description"], rows);
}
