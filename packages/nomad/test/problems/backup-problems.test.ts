import { beforeEach, expect, test } from "@jest/globals";
import { backupSetOf, volumeSets } from "@steppe/leader";
import { decode, DynamicHostVolumeSchema, SavedVolumeSchema, STATE_SET } from "@steppe/structs";

import { shrunkFromBytes } from "../../../leader/src/backup/saving-steps.js";
import { dueWork } from "../../../leader/src/backup/schedule.js";
import { backupProblems } from "../../src/handlers/backup/problems.js";
import { TestServer } from "../handlers/fixture.js";

const [MINUTE, HOUR] = [60_000, 3_600_000];
const START = 1000 * HOUR;
const Schedule = { IntervalMs: 24 * HOUR, KeepDaily: 1, KeepWeekly: 1, KeepMonthly: 1 };
const DATA = { Namespace: "default", Name: "data" };
let server: TestServer;

const saved = (fields: object) => decode(SavedVolumeSchema, { ID: "v", FirstID: "v", SetName: "data", ...fields });
const record = (key, fields: object) =>
  server.apply("backupUpdate", { sets: [{ ...backupSetOf(server.state, key), ...fields }], volumes: [] });
const result = (Kind: string, EndMs: number, Count = 1) => [{ ID: "1", Kind, EndMs, Error: "", Count }];

function setUp(ClusterID: string): void {
  const ModifyIndex = server.state.get("backupSettings", "backups")?.ModifyIndex ?? 0;
  server.apply("backupSettingsSet", {
    settings: { KeyID: "k", Location: "/b", ClusterID, Schedule, SinceMs: START, ModifyIndex },
  });
}

/** What is due and what is wrong at that time, if the state has just been saved and the repositories checked. */
function at(afterMs: number): string[] {
  const nowMs = START + afterMs;
  record(STATE_SET, { Saved: [saved({ FirstID: "cluster", TimeMs: nowMs })] });
  for (const Namespace of ["", "default"]) record({ Namespace, Name: "" }, { Results: result("check", nowMs) });
  return [
    ...due(afterMs),
    ...backupProblems(server.state, nowMs).map(({ Severity, Summary }) => `${Severity}: ${Summary}`),
  ];
}

function due(afterMs: number): string[] {
  const work = dueWork(server.state, volumeSets(server.state), Schedule, START + afterMs);
  return work ? [`${work.kind} ${work.row.Name}`] : [];
}

beforeEach(() => {
  server = new TestServer();
  server.apply("rootKeyUpsert", { key: { KeyID: "k", State: "active", Wrapped: {} }, previous: "inactive" });
  server.apply("hostVolumeUpsert", {
    volume: decode(DynamicHostVolumeSchema, { ...DATA, ID: "v", State: "ready", CreateTime: START * 1e6 }),
  });
  setUp("");
});

test("a volume is saved after two minutes and then daily, and is a problem when that is late", () => {
  expect([at(MINUTE), at(2 * MINUTE)]).toEqual([[], ["backup data"]]);
  record(DATA, { Saved: [saved({ TimeMs: START })] });
  expect([at(23 * HOUR), at(29 * HOUR)]).toEqual([[], ["backup data"]]);
  expect(at(31 * HOUR)[1]).toBe("warning: The backup of data is late: there has been none for 31 hours");
  expect(at(55 * HOUR)[1]).toMatch(/^critical/);
});

test("a failure is a problem at once, and is retried with a growing delay", () => {
  record(DATA, { Failures: result("backup", START, 3) });
  expect(at(15 * MINUTE)).toEqual(["warning: The backup of data fails"]);
  expect(at(16 * MINUTE)[0]).toBe("backup data");
});

test("the state is saved hourly and after the volumes, and a repository is looked after daily", () => {
  record(DATA, { Saved: [saved({ TimeMs: START })] });
  expect([at(0), due(59 * MINUTE), due(HOUR)]).toEqual([[], [], ["backup state"]]);
  record({ ...DATA, Name: "" }, { Results: result("check", START - 24 * HOUR) });
  expect(due(MINUTE)).toEqual(["check "]);
  record(DATA, { Results: result("move", START + 1) });
  expect(due(MINUTE)).toEqual(["backup state"]);
});

test("a restored copy of the cluster says that it makes no backups", () => {
  setUp("another");
  expect(backupProblems(server.state, START)).toMatchObject([
    { Severity: "critical", Command: "steppe setup backup -resume" },
  ]);
});

test.each([
  ["is empty", { Bytes: 4096 }, { Files: 0 }, 4096],
  ["has lost nine tenths", { Bytes: 1e8 }, { Bytes: 9e6 }, 1e8],
  ["has lost a half", { Bytes: 1e8 }, { Bytes: 5e7 }, 0],
  ["was created anew", { Bytes: 1e8 }, { Bytes: 9e7, FirstID: "new" }, 1e8],
  ["is still small", { Bytes: 9e6, ShrunkFromBytes: 1e8 }, { Bytes: 2e7 }, 1e8],
  ["is now saved without PostgreSQL's log", { Bytes: 1e9, Method: "pause" }, { Bytes: 4e7, Method: "postgres" }, 0],
])("a volume that %s", (_, last, now, expected) => {
  expect(shrunkFromBytes(saved(last), saved({ Files: 1, ...now }))).toBe(expected);
});
