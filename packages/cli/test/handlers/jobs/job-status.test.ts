import { expect, test } from "@jest/globals";

import { answeredCall } from "../../answered-call.js";

const job = (ID: string, State: string) => ({
  ID,
  Type: "service",
  Priority: 50,
  Status: "running",
  SubmitTime: 1_800_000_000_500e6,
  Health: { State, Description: "why" },
});

test("`job status` requests only the jobs with problems, and selects them itself for an older server", async () => {
  const urls: string[] = [];
  const { out, err } = await answeredCall(
    ({ url = "" }, response) => {
      urls.push(url);
      response.setHeader("Content-Type", "application/json");
      response.end(JSON.stringify([job("db", "healthy"), job("web", "crashing")]));
    },
    ["job", "status"],
  );
  expect(out.split("\n")).toEqual([
    "ID   Type     Priority  Status   Submit Date",
    "db   service  50        running  2027-01-15T08:00:00Z",
    "web  service  50        running  2027-01-15T08:00:00Z",
    "",
  ]);
  expect(err).toBe('Job "web": crashing (why)\n');
  expect(urls).toContainEqual(expect.stringMatching(/^\/v1\/jobs\/statuses\?.*problems=true/));
});

test("in a terminal, the list tells success from failure, and counts runs below their parent", async () => {
  const batch = (ID: string, State: string, fields = {}) => ({
    ...job(ID, State),
    Type: "batch",
    Status: "dead",
    Namespace: "default",
    ParentID: "",
    SubmitTime: 0,
    ...fields,
  });
  const run = (number: number, State: string) => batch(`nightly/periodic-${number}`, State, { ParentID: "nightly" });
  const jobs = [
    batch("import", "failed"),
    batch("nightly", "healthy", { Periodic: true }),
    ...["complete", "failed", "complete"].map((state, at) => run(at, state)),
    batch("purged/periodic-1", "complete", { ParentID: "purged" }),
  ];
  const list = async (...flags: string[]): Promise<string[]> => {
    const { isTTY } = process.stdout;
    process.stdout.isTTY = true;
    const { out } = await answeredCall(
      (_, response) => response.setHeader("Content-Type", "application/json").end(JSON.stringify(jobs)),
      ["job", "status", "-no-color", ...flags],
    ).finally(() => (process.stdout.isTTY = isTTY));
    return out
      .trimEnd()
      .split("\n")
      .map((line) => line.replace(/ +\S+$/, ""));
  };
  expect(await list()).toEqual([
    "ID                 Type      Health",
    "import             batch     failed",
    "nightly            periodic  healthy",
    "  its runs                   1 failed, 2 complete",
    "purged/periodic-1  batch     complete",
  ]);
  expect(await list("-verbose")).toContainEqual(expect.stringMatching(/^ {2}nightly\/periodic-1 +batch +failed$/));
});
