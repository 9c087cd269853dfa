// `compose releases` and `compose ps` after a release that has not ended as usual.
import type { RequestListener } from "node:http";

import { expect, test } from "@jest/globals";

import { answeredCall } from "./answered-call.js";

const REPORT = "shop-report-schedule";
const groupsOf = (Name: string, tag: number) => [
  { Name, Count: 1, Tasks: [{ Name, Config: { image: `app:${tag}` } }] },
];
const OF_PROJECT = { Namespace: "default", Meta: { compose_project: "shop" }, Stop: false, SubmitTime: 1 };

/** The schedule of a release has the revision `r` and the release's number. */
const release = (Version: number, fields = {}) => ({
  ...OF_PROJECT,
  ID: "shop",
  Type: "service",
  Version,
  Stable: true,
  TaskGroups: groupsOf("web", Version),
  ComposeRelease: { Schedules: { [REPORT]: `r${Version}` } },
  ...fields,
});

const schedule = (compose_revision: string, Stop = false) => ({
  ...OF_PROJECT,
  ID: REPORT,
  Type: "batch",
  Meta: { ...OF_PROJECT.Meta, compose_revision },
  Periodic: { Specs: ["0 3 * * *"] },
  TaskGroups: groupsOf("report", 0),
  Stop,
});

function compose(line: string, Versions: object[], report?: object, deployments: object[] = []) {
  const responses = {
    "/v1/jobs": [Versions[0], report].filter(Boolean),
    "/v1/job/shop": Versions[0],
    "/v1/job/shop/versions": { Versions },
    "/v1/job/shop/deployments": deployments,
    [`/v1/job/${REPORT}`]: report,
  };
  const agent: RequestListener = ({ url = "" }, response) => {
    response.setHeader("Content-Type", "application/json");
    response.end(JSON.stringify(responses[url.replace(/\?.*/, "")] ?? []));
  };
  return answeredCall(agent, ["compose", ...line.split(" "), "-p", "shop"], 200);
}

const TWO = [release(1), release(0)];
const REMOVED = [release(1, { ComposeRelease: {} }), release(0)];
const ROLLED_BACK = [release(2, { ComposeRelease: { ...release(0).ComposeRelease, IsRollback: true } }), ...TWO];
const REVERTED = [
  release(2, { ComposeRelease: undefined, TaskGroups: groupsOf("web", 0) }),
  release(1, { Stable: false }),
  release(0),
];

test.each([
  ["updated", TWO, schedule("r0"), "up"],
  ["added", TWO, undefined, "up"],
  ["removed", REMOVED, schedule("r0"), "up"],
  ["rolled back", ROLLED_BACK, schedule("r1"), "rollback"],
])("a release is unfinished while its schedule has not been %s", async (_, versions, report, command) => {
  const err = expect.stringMatching(`unfinished: .*"${REPORT}".*run \`steppe compose ${command}\` again`);
  const out = expect.stringMatching(/unfinished, current.*\n.*healthy/);
  expect(await compose("releases", versions, report)).toEqual({ code: 0, out, err });
  expect(await compose("ps", versions, report)).toMatchObject({ code: 0, err });
});

test.each([
  ["has its revision", TWO, schedule("r1")],
  ["is paused", TWO, schedule("r1", true)],
  ["is removed", REMOVED, undefined],
  ["is removed but for its last launch", REMOVED, schedule("r0", true)],
  ["has stayed through a revert", REVERTED, schedule("r0")],
  ["belongs to a stopped project", [release(2, { Stop: true }), ...TWO], schedule("r0", true)],
])("no release is unfinished if the schedule %s", async (_, versions, report) => {
  const out = expect.not.stringContaining("unfinished");
  expect(await compose("releases", versions, report)).toEqual({ code: 0, out, err: "" });
  expect(await compose("ps", versions, report)).toMatchObject({ code: 0, err: "" });
});

test("scripts get the schedules as a field, and no warning", async () => {
  const { out, err } = await compose("releases -json", TWO, schedule("r0"));
  expect(JSON.parse(out)).toMatchObject([
    { Status: "unfinished", UnreleasedSchedules: [REPORT] },
    { Status: "healthy", UnreleasedSchedules: [] },
  ]);
  expect([err, (await compose("ps -q", TWO, schedule("r0"))).err]).toEqual(["", ""]);
});

test("a rollback that is healthy in part has one row", async () => {
  const first = { ...ROLLED_BACK[0], Stable: false };
  const versions = [{ ...first, Version: 3, ComposeRelease: undefined }, first, ...TWO];
  const { out, err } = await compose("releases", versions, schedule("r0"));
  expect([out, err]).toEqual([expect.stringMatching(/\n3 .*healthy in part, current, rollback to 0.*\n1 /), ""]);
});

test.each([
  ["version 1 did not pass its deployment, so a start runs version 0", /runs version 0\n.*old values/],
  ["", /^$/],
])("`job start` of a project whose stop has said %j repeats it", async (StatusDescription, text) => {
  const job = release(2, { Stop: true, StatusDescription, TaskGroups: [{ ...groupsOf("web", 0)[0], Scaling: null }] });
  const agent: RequestListener = ({ method, url = "" }, response) => {
    const read = url.startsWith("/v1/jobs") ? [job] : job;
    response.setHeader("Content-Type", "application/json");
    response.end(JSON.stringify(method === "GET" ? read : { EvalID: "e", Warnings: "" }));
  };
  const { code, err } = await answeredCall(agent, ["job", "start", "-detach", "shop"], 200);
  expect([code, err]).toEqual([0, expect.stringMatching(text)]);
});

test.each([
  ["has ended without a service that is down", "cancelled", "Finished, except for store", "healthy in part"],
  ["was cancelled for another reason", "cancelled", "Cancelled due to newer version of job", "unfinished"],
  ["goes on", "running", "", "unfinished"],
])("the status of a new count whose deployment %s", async (_, Status, StatusDescription, expected) => {
  const before = release(0, { ComposeRelease: {} });
  const scaled = { ...before, Version: 1, Stable: false, TaskGroups: [{ ...before.TaskGroups[0], Count: 2 }] };
  const { out } = await compose("releases", [scaled, before], undefined, [
    { JobVersion: 1, Status, StatusDescription },
  ]);
  expect(out).toContain(`${expected}, current, scaling`);
});
