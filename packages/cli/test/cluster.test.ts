import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import type { RequestListener } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gzipSync } from "node:zlib";

import { afterAll, expect, test } from "@jest/globals";
import { create } from "tar";

import { answeredCall } from "./answered-call.js";
import { call, type Shown } from "./transcript.js";

const directory = mkdtempSync(join(tmpdir(), "steppe-cluster-commands-"));

afterAll(() => rmSync(directory, { recursive: true, force: true }));

const callWith = (answer: RequestListener, ...words: string[]): Promise<Shown> => answeredCall(answer, words, 160);

const server = (ID: string, more: object): object => ({
  ID,
  Name: `${ID}.global`,
  Voter: true,
  Healthy: true,
  ...more,
});
const HEALTH = {
  ...{ Healthy: false, FailureTolerance: 1 },
  Servers: [
    server("first", { Leader: true, LastIndex: 90 }),
    server("second", { LastIndex: 70 }),
    server("third", { LastIndex: 80 }),
    server("fourth", { LastIndex: 85, Healthy: false }),
    server("fifth", { LastIndex: 85, Voter: false }),
  ],
};
/** As servers answer while one of them is down. */
const unhealthy: RequestListener = (_request, response) =>
  response.writeHead(429, { "content-type": "application/json" }).end(JSON.stringify(HEALTH));

test("a cluster in bad health is shown as one in good health is, with the exit code of Nomad", async () => {
  const { code, out } = await callWith(unhealthy, "operator", "autopilot", "health");
  expect([code, out]).toEqual([1, expect.stringMatching(/^Healthy += false\n[^]*fourth\.global/)]);
  expect((await callWith(unhealthy, "operator", "autopilot", "health", "-json")).code).toBe(1);
});

test("who is asked too often says so by the same status, and that is an error", async () => {
  const refuse: RequestListener = (_request, response) => response.writeHead(429).end("Too many requests");
  const { code, err } = await callWith(refuse, "operator", "autopilot", "health");
  expect([code, err]).toEqual([1, "steppe: Too many requests (status 429)\n"]);
});

test("leadership goes to the healthy server with most of the log where none is named", async () => {
  const asked: (string | undefined)[] = [];
  const answer: RequestListener = (request, response) => {
    if (request.method === "GET") return unhealthy(request, response);
    asked.push(request.url);
    response.end("{}");
  };
  expect(await callWith(answer, "operator", "raft", "transfer-leadership")).toMatchObject({ code: 0, err: "" });
  expect(asked).toEqual(["/v1/operator/raft/transfer-leadership?id=third"]);
});

test("a snapshot that breaks off leaves the file that was there", async () => {
  const path = join(directory, "state.snap");
  writeFileSync(join(directory, "metadata.json"), "{}");
  await create({ gzip: true, file: path, cwd: directory }, ["metadata.json"]);
  rmSync(join(directory, "metadata.json"));
  const yesterday = readFileSync(path, "hex");
  const breakOff: RequestListener = (_request, response) => {
    response.writeHead(200, { "content-length": 1000 });
    response.write("half", () => response.destroy());
  };
  const { code, err } = await callWith(breakOff, "operator", "snapshot", "save", path);
  expect([code, err]).toEqual([1, expect.stringContaining(`cannot write ${path}`)]);
  expect(err).not.toContain("not a snapshot");
  expect([readFileSync(path, "hex"), readdirSync(directory)]).toEqual([yesterday, ["state.snap"]]);
});

test("a snapshot whose end is missing is not shown as if it were whole", async () => {
  const path = join(directory, "state.snap");
  const random = Buffer.from(Array.from({ length: 300_000 }, (_, index) => (index * index * 7919) >> 5));
  const whole = gzipSync(random);
  writeFileSync(path, whole.subarray(0, whole.length - 100));
  const { code, err } = await call(["operator", "snapshot", "inspect", path], 160);
  expect([code, err]).toEqual([1, expect.stringContaining("the snapshot is damaged")]);
});
