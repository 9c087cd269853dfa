import { readFile } from "node:fs/promises";
import * as path from "node:path";
import { Readable } from "node:stream";

import { afterEach, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";

import type { Engine, EngineRequest } from "../../src/engine/engine.js";
import { readTimeMarks } from "../../src/contract/log-times.js";
import { LogCopy } from "../../src/container/log-copy.js";
import { quietLogger, removeTemporaryDirectories, temporaryDirectory } from "../fixtures.js";

afterEach(removeTemporaryDirectories);

/** As moby 29.1 writes it (api/pkg/stdcopy). */
function frame(stream: number, text: string): Buffer {
  const header = Buffer.alloc(8);
  header[0] = stream;
  header.writeUInt32BE(Buffer.byteLength(text), 4);
  return Buffer.concat([header, Buffer.from(text)]);
}

const at = (seconds: string): string => `2026-01-01T00:00:${seconds}Z `;

/** Copies what the engine answers to one request after the other; the last one is repeated. */
async function copy(answers: readonly (readonly Buffer[])[], terminal = false) {
  const directory = await temporaryDirectory();
  const timesDirectory = path.join(directory, "times");
  const logs = { stdoutPath: path.join(directory, "out"), stderrPath: path.join(directory, "err"), timesDirectory };
  const asked: string[] = [];
  const stream = ({ path: asks }: EngineRequest): Promise<Readable> => {
    asked.push(asks);
    return Promise.resolve(Readable.from(answers[Math.min(asked.length, answers.length) - 1] ?? []));
  };
  const engine = { stream } as unknown as Engine;
  const common = { containerId: "c", stateDirectory: path.join(directory, "state"), clock: systemClock };
  await new LogCopy({ ...common, engine, terminal, logs, logger: quietLogger }).finish(20_000);
  const [stdout, stderr] = await Promise.all([logs.stdoutPath, logs.stderrPath].map((file) => readFile(file, "utf8")));
  return { stdout, stderr, asked, marks: await readTimeMarks(path.join(timesDirectory, "stdout"), 0, () => true) };
}

test("lines have the engine's times, however late they are copied", async () => {
  const frames = [frame(1, `${at("01.250000000")}one\n`), frame(1, `${at("07.500000000")}two\n`)];
  expect((await copy([frames])).marks).toEqual([
    { offset: 4, timeMs: Date.parse("2026-01-01T00:00:01.250Z"), isEstimated: false },
    { offset: 8, timeMs: Date.parse("2026-01-01T00:00:07.500Z"), isEstimated: false },
  ]);
});

test("what two streams write at the same time is whole, though its times are in no order", async () => {
  const frames = [
    frame(2, `${at("01.000000200")}warning\n`),
    frame(1, `${at("01.000000100")}part one, `),
    frame(2, `${at("01.500000000")}second\n`),
    frame(1, `${at("01.000000100")}part two\n`),
    // The clock is set back.
    frame(1, `${at("00.000000001")}end\n`),
  ];
  expect(await copy([frames])).toMatchObject({ stdout: "part one, part two\nend\n", stderr: "warning\nsecond\n" });
});

test("an entry that the engine cannot read is no output, and what comes after it is copied", async () => {
  const broken = [frame(1, `${at("01.000000000")}before\n`), frame(3, "Error grabbing logs: invalid character\n")];
  const { stdout, stderr, asked } = await copy([broken, [frame(1, `${at("05.000000000")}after\n`)]]);
  expect({ stdout, stderr }).toEqual({ stdout: "before\nafter\n", stderr: "" });
  expect(asked[1]).toContain("&tail=1000");
});

test("a terminal's long line comes in parts, each with the time of the first", async () => {
  const time = at("01.123456789");
  const own = "2026-01-01T00:00:01Z written by the task";
  const { stdout } = await copy([[Buffer.from(`${time}${own} ${time}é\r\n`)]], true);
  expect(stdout).toBe(`${own} é\r\n`);
  // As podman 4.3 sends it: each part with the second when it was written, in a chunk of its own.
  const parts = [`${at("01")}${own}`, `${at("02")}, later`, "2026-01-", `01T00:00:03Z \r\n`].map((part) =>
    Buffer.from(part),
  );
  expect((await copy([parts], true)).stdout).toBe(`${own}, later\r\n`);
});
