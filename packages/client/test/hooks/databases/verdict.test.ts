import { mkdirSync, mkdtempSync, renameSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect, test } from "@jest/globals";

import { PlaceRecord } from "../../../src/hooks/databases/place-record.js";
import { hasData, survey } from "../../../src/hooks/databases/places.js";
import { inspectContainer } from "../../../src/hooks/databases/servers.js";
import { type Facts, verdictOf } from "../../../src/hooks/databases/verdict.js";

const FOUND = { product: "postgres", source: "/volume", path: "", directory: "/data" };
const USED = { ...FOUND, user: { allocation: "a", startedAt: "" } };
const OUTSIDE = { product: "postgres", directory: "/srv", place: undefined, isUnkept: true };
const REDIS = { ...OUTSIDE, product: "redis" };
const HOUR_MS = 3_600_000;
const USUAL: Facts = {
  server: { product: "postgres", directory: "/data/new", place: { ...FOUND, path: "new" }, isUnkept: false },
  left: [],
  isCache: false,
  isDedicated: true,
  hasVolumes: true,
  mayStop: true,
  ageMs: 1000,
  allowsMove: false,
  allowsLoss: false,
};

test.each<[string, Partial<Facts>, string | undefined]>([
  ["in its volume", {}, undefined],
  ["beside its data", { left: [USED] }, "moved stopped"],
  ["beside its data, found late", { left: [USED], ageMs: HOUR_MS }, "moved stopped"],
  ["beside restored data", { left: [FOUND] }, "moved stopped"],
  ["with a copy in another volume", { left: [{ ...FOUND, source: "/backups" }] }, undefined],
  ["that may move", { left: [USED], allowsMove: true }, undefined],
  ["that may move, but not lose data", { left: [USED], server: OUTSIDE, allowsMove: true }, "unkept stopped"],
  ["that may lose data, but not move", { left: [USED], server: OUTSIDE, allowsLoss: true }, "moved stopped"],
  ["of 0.2.0 beside its data", { left: [USED], mayStop: false }, "moved reported"],
  ["of 0.2.0 outside its volume", { server: OUTSIDE, mayStop: false }, "unkept reported"],
  ["outside its volume", { server: OUTSIDE }, "unkept stopped"],
  ["whose stop would delete an hour's data", { server: OUTSIDE, ageMs: HOUR_MS }, "unkept reported"],
  ["that may lose data", { server: OUTSIDE, allowsLoss: true }, "unkept allowed"],
  [
    "in /tmp beside its volume",
    { server: { ...OUTSIDE, isUnkept: false, isScratchBesideVolume: true } },
    "unkept reported",
  ],
  ["without any volume", { server: OUTSIDE, hasVolumes: false }, "unkept reported"],
  ["that is a Redis without any volume", { server: REDIS, hasVolumes: false }, undefined],
  ["that is a cache", { server: REDIS, isCache: true }, undefined],
])("a database %s", (_name, facts, expected) => {
  const verdict = verdictOf({ ...USUAL, ...facts });
  expect(verdict && `${verdict.Kind} ${verdict.Outcome}`).toBe(expected);
});

test("data is found in a volume, but neither through a link nor after a move of its files", async () => {
  const directory = mkdtempSync(join(tmpdir(), "databases-"));
  const source = join(directory, "volume");
  mkdirSync(join(source, "18/docker/pg_xact"), { recursive: true });
  const place = { product: "postgres", source, path: "18/docker" };
  expect(await survey(source)).toEqual([place]);
  expect(await hasData(process.pid, place, "/data")).toBe(true);
  renameSync(join(source, "18"), join(directory, "outside"));
  symlinkSync("../outside", join(source, "18"));
  expect(await survey(source)).toEqual([]);
  expect(await hasData(process.pid, place, "/data")).toBe(false);
});

test("the record outlasts the agent, and says nothing of a restored volume", async () => {
  const directory = mkdtempSync(join(tmpdir(), "databases-"));
  await new PlaceRecord(directory, ["db"]).write([USED]);
  const read = (source: string) =>
    new PlaceRecord(directory, ["db"]).read([{ source, target: "/data", isHostVolume: true }]);
  expect(await read("/volume")).toEqual([USED]);
  expect(await read("/restored")).toEqual([]);
});

test("a process that cannot be read is no server", async () => {
  expect(await inspectContainer(2 ** 30)).toMatchObject({ servers: [], isServing: false, isInitializing: false });
});
