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
