import { execFileSync } from "node:child_process";
import { createHash, generateKeyPairSync } from "node:crypto";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import type { RequestListener } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gzipSync } from "node:zlib";

import { afterAll, expect, test } from "@jest/globals";
import { create, createSync, WriteEntry } from "tar";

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

const METADATA = JSON.stringify({ Index: 7, Configuration: { Servers: [] } });
const ROWS = Array.from({ length: 30_000 }, (_, index) => `{"ID":${index * index * 7919}}\n`);
/** Its table is one of a later release. */
const stateOf = (rows: string[], end = `#end ${ROWS.length}\n`): Buffer =>
  Buffer.from(`{"format":"steppe-state","version":1}\n#later\n${rows.join("")}${end}`);
const STATE = stateOf(ROWS);
const sumOf = (bytes: string | Buffer): string => createHash("sha256").update(bytes).digest("hex");

function snapshotTar(changes = {}, state = STATE): Buffer {
  const SHA256SUMS = `${sumOf(METADATA)}  metadata.json\n${sumOf(state)}  state.bin\n`;
  const files = Object.entries({ "metadata.json": METADATA, "state.bin": state, SHA256SUMS, ...changes });
  const entries = files.flatMap(([path, content]) => (content ? new WriteEntry({ path }, content) : []));
  return Buffer.concat([...createSync({}, entries)]);
}

test.each([
  ["whose end is missing", () => gzipSync(snapshotTar()).subarray(0, -100)],
  ["that was cut before it was compressed", () => gzipSync(snapshotTar().subarray(0, 2000))],
  ["without its state", () => gzipSync(snapshotTar({ "state.bin": undefined }))],
  ["with another state than its checksum's", () => gzipSync(snapshotTar({ "state.bin": STATE.subarray(1) }))],
  ["with a wrong checksum for a whole state", () => gzipSync(snapshotTar({ "state.bin": stateOf(ROWS.toReversed()) }))],
  ["whose state was cut in a row before its checksum", () => gzipSync(snapshotTar({}, STATE.subarray(0, -20)))],
  ["whose state was cut after a row before its checksum", () => gzipSync(snapshotTar({}, stateOf(ROWS, "")))],
  ["whose state lost a row before its checksum", () => gzipSync(snapshotTar({}, stateOf(ROWS.slice(1))))],
])("a snapshot %s is not shown as if it were whole", async (_, damaged) => {
  const path = join(directory, "state.snap");
  const inspect = () => call(["operator", "snapshot", "inspect", path], 160);
  writeFileSync(path, gzipSync(snapshotTar()));
  expect(await inspect()).toMatchObject({ code: 0, err: "" });
  writeFileSync(path, damaged());
  expect(await inspect()).toMatchObject({ code: 1, err: expect.stringContaining("the snapshot is damaged") });
});

test("with -key a snapshot in a pipe is refused before it is opened, which would wait for a writer", async () => {
  const [pipe, key] = [join(directory, "pipe"), join(directory, "recovery.key")];
  execFileSync("mkfifo", [pipe]);
  writeFileSync(key, generateKeyPairSync("x25519").privateKey.export({ type: "pkcs8", format: "pem" }));
  expect(await call(["operator", "snapshot", "inspect", "-key", key, pipe], 400)).toMatchObject({
    code: 1,
    err: expect.stringContaining("save it in a regular file first"),
  });
});
