// The list of jobs for a person at a terminal. Scripts get Nomad's table, in which `dead` is success and failure alike.
import type { RowOf } from "@steppe/api";

import { ageText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import type { NamespacedId } from "../../request.js";

type JobStub = RowOf<"listJobs">;

export const statusText = ({ Status, Stop }: Pick<JobStub, "Status" | "Stop">): string =>
  Stop ? `${Status} (stopped)` : Status;

const keyOf = (namespace: string, id: string): string => `${namespace}/${id}`;

/** Reads the health of all jobs, or of a parent's runs. A job whose health the token may not read keeps its status. */
export async function readStates({ api }: Invocation, parent?: NamespacedId): Promise<(job: JobStub) => string> {
  const scope = parent && { namespace: parent.Namespace, filter: `ParentID == ${JSON.stringify(parent.ID)}` };
  const query = { brief: true, include_children: true, ...scope };
  const statuses = await api.request("listJobStatuses", { query }).catch(() => []);
  const states = new Map(statuses.map(({ Namespace, ID, Health }) => [keyOf(Namespace, ID), Health?.State]));
  return (job) => states.get(keyOf(job.Namespace, job.ID)) ?? statusText(job);
}

/** Prints each job's health. The runs of a parent are counted in a row below it, or with -verbose listed there. */
export async function printOverview(invocation: Invocation, jobs: readonly JobStub[]): Promise<void> {
  const { api, out, verbose } = invocation;
  const stateOf = await readStates(invocation);
  const listed = new Set(jobs.map(({ Namespace, ID }) => keyOf(Namespace, ID)));
  const parentOf = ({ Namespace, ParentID }: JobStub): string =>
    listed.has(keyOf(Namespace, ParentID)) ? keyOf(Namespace, ParentID) : "";
  const byParent = Map.groupBy(jobs, parentOf);
  const runsOf = (job: JobStub): JobStub[] =>
    (byParent.get(keyOf(job.Namespace, job.ID)) ?? []).flatMap((run) => [run, ...runsOf(run)]);
  const inAll = api.namespace === "*";
  const row = (job: JobStub, id: string, type: string, state: string, age: string): string[] => [
    id,
    ...(inAll ? [job.Namespace] : []),
    type,
    state,
    age,
  ];
  const rowOf = (job: JobStub, indent = ""): string[] =>
    row(job, indent + job.ID, typeText(job), stateOf(job), ageText(job.SubmitTime));
  const rows = (byParent.get("") ?? []).flatMap((job) => {
    const runs = runsOf(job);
    if (verbose || runs.length === 0) return [rowOf(job), ...runs.map((run) => rowOf(run, "  "))];
    const counts = [...Map.groupBy(runs, stateOf)].map(([state, { length }]) => `${length} ${state}`).sort();
    const newest = runs.reduce((time, { SubmitTime }) => Math.max(time, SubmitTime), 0);
    return [rowOf(job), row(job, "  its runs", " ", counts.join(", "), ageText(newest))];
  });
  out.table(["ID", ...(inAll ? ["Namespace"] : []), "Type", "Health", "Submitted"], rows);
}

function typeText({ Type, Periodic, ParameterizedJob }: JobStub): string {
  return Periodic ? "periodic" : ParameterizedJob ? "parameterized" : Type;
}
