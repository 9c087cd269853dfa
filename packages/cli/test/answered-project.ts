// Calls of `steppe compose` against an agent that answers with the rows of one released project.
import type { RequestListener } from "node:http";

import { answeredCall } from "./answered-call.js";
import { type Shown, wordsOf } from "./transcript.js";

const groupOf = (Name: string, Count = 1) => ({ Name, Count, Tasks: [{ Name, Config: { image: "app:1" } }] });
const OF_PROJECT = { Namespace: "default", Meta: { compose_project: "shop" }, Status: "running" };
const TaskGroups = [groupOf("web"), groupOf("worker"), groupOf("idle", 0)];
const MAIN = { ...OF_PROJECT, ID: "shop", Type: "service", TaskGroups };
const SCHEDULE = {
  ...OF_PROJECT,
  ID: "shop-report-schedule",
  Type: "batch",
  Periodic: { Specs: ["0 3 * * *"] },
  TaskGroups: [groupOf("report")],
};

export const STARTED_AT = "2026-01-01T00:00:00Z";

/** An allocation of the service. A number among `events` is an exit with that code. */
export function copyOf(service: string, ClientStatus: string, state: object, ...events: (string | number)[]) {
  const Events = events.map((each) =>
    typeof each === "number" ? { Type: "Terminated", ExitCode: each } : { Type: each },
  );
  return {
    ID: `${service}-id`,
    Name: `shop.${service}[0]`,
    JobID: "shop",
    TaskGroup: service,
    NodeName: "node-1",
    DesiredStatus: "run",
    ClientStatus,
    TaskStates: { [service]: { ...state, Events } },
  };
}

export const RUNNING_WEB = copyOf("web", "running", { State: "running", StartedAt: STARTED_AT, Health: "healthy" });
export const CRASHING_WORKER = copyOf(
  "worker",
  "pending",
  { State: "pending", StartedAt: STARTED_AT },
  3,
  "Restarting",
);

/** `line` is what follows `steppe compose`. Only the main job has logs. */
export function composeCall(line: string, allocations: readonly object[], others = {}): Promise<Shown> {
  const responses: Record<string, unknown> = {
    "/v1/jobs": [MAIN, SCHEDULE],
    "/v1/job/shop": MAIN,
    "/v1/job/shop/allocations": allocations,
    "/v1/job/shop/logs": { Through: STARTED_AT },
    [`/v1/job/${SCHEDULE.ID}`]: SCHEDULE,
    [`/v1/job/${SCHEDULE.ID}/logs`]: { Kind: "none", Notice: "The job has no logs: it has not run yet" },
    ...others,
  };
  const allocation = { Job: MAIN, AllocatedResources: { Shared: {} } };
  const agent: RequestListener = ({ url = "" }, response) => {
    const path = url.replace(/\?.*/, "");
    response.setHeader("Content-Type", "application/json");
    response.end(`${JSON.stringify(responses[path] ?? (path.startsWith("/v1/allocation/") ? allocation : []))}\n`);
  };
  return answeredCall(agent, ["compose", ...wordsOf(line), "-p", "shop"], 160);
}
