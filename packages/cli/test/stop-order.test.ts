// The order in which `job stop` stops several jobs.
import type { RequestListener } from "node:http";

import { afterEach, expect, jest, test } from "@jest/globals";

import { Wait } from "../src/waiting/wait.js";
import { answeredCall } from "./answered-call.js";

afterEach(() => jest.restoreAllMocks());

const job = (ID: string, needs: string[] = [], fields: object = {}) => ({
  ID,
  Namespace: "default",
  Type: "service",
  Status: "running",
  Stop: false,
  DependsOn: needs.map((Job) => ({ Namespace: "default", Job, Group: "", Condition: "healthy" })),
  TaskGroups: [{ Name: "g", Count: 1, Tasks: [] }],
  ...fields,
});
const Meta = { compose_project: "shop" };
const PROJECT = [
  job("shop", [], { Meta }),
  job("shop-nightly", ["shop"], { Meta, Type: "batch", Periodic: true }),
  job("shop-nightly/periodic-1", ["shop"], { Meta, Type: "batch", ParentID: "shop-nightly" }),
  job("shop-migrate", ["shop"], { Meta, Type: "batch", Status: "dead" }),
];

/** Returns the stops and the exits in their order. A stopped job's task exits at the command's third look at it. */
async function stop(words: string, given: ReturnType<typeof job>[], lastStatus = "complete"): Promise<string[]> {
  const [jobs, events, looks] = [structuredClone(given), [] as string[], new Map<string, number>()];
  const respond = (method: string, url: URL): unknown => {
    const path = decodeURIComponent(url.pathname);
    if (path === "/v1/jobs") return jobs.filter(({ ID }) => ID.startsWith(url.searchParams.get("prefix") ?? ""));
    if (path === "/v1/evaluation/e") return { ID: "e", Status: "complete" };
    const [, ID, suffix] = /^\/v1\/job\/(.+?)(\/allocations)?$/.exec(path) ?? [];
    const found = jobs.find((one) => one.ID === ID);
    if (!found) return [];
    if (method === "DELETE") {
      events.push(`stop ${ID}`);
      Object.assign(found, { Stop: true, Status: "dead" });
      return { EvalID: "e" };
    }
    if (!suffix) return found;
    if (!looks.has(ID) && ("Periodic" in found || ID === "shop-migrate")) return [];
    looks.set(ID, (looks.get(ID) ?? 0) + 1);
    if (looks.get(ID) === 3) events.push(`exit ${ID}`);
    const status = events.some((event) => event === "stop db") ? "complete" : lastStatus;
    return [{ ID, DesiredStatus: "stop", ClientStatus: looks.get(ID) < 3 ? "running" : status }];
  };
  const agent: RequestListener = ({ method, url }, response) => {
    response.setHeader("Content-Type", "application/json");
    response.end(JSON.stringify(respond(method, new URL(url, "http://agent"))));
  };
  const { code, err } = await answeredCall(agent, ["job", "stop"], 160, words.split(" "));
  expect({ code, err }).toMatchObject({ code: 0 });
  return events;
}

const CHAIN = [job("db"), job("api", ["db"]), job("worker", ["api"]), job("docs")];

test("a job stops when the named jobs that need it have exited", async () => {
  expect((await stop("db api docs worker", CHAIN)).slice(0, 6)).toEqual([
    "stop docs",
    "stop worker",
    "exit worker",
    "stop api",
    "exit api",
    "stop db",
  ]);
});

test("-detach waits only for a job that needs another of them", async () => {
  expect(await stop("-detach db api docs", CHAIN)).toEqual(["stop api", "stop docs", "exit api", "stop db"]);
  expect(await stop("-detach db docs", CHAIN)).toEqual(["stop db", "stop docs"]);
});

test("a task that outlasts its timeouts does not keep the other job running", async () => {
  jest.spyOn(Wait.prototype, "hasLasted").mockImplementation((ms) => ms === 15_000);
  expect((await stop("db api", CHAIN, "running")).slice(0, 2)).toEqual(["stop api", "stop db"]);
});

test.each(["shop", "-detach shop"])("`job stop %s` stops the runs first, and the schedules last", async (words) => {
  expect((await stop(words, PROJECT)).slice(0, 3)).toEqual([
    "stop shop-nightly/periodic-1",
    "stop shop",
    "stop shop-nightly",
  ]);
});
