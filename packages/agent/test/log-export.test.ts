import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, expect, test } from "@jest/globals";

import { exportLog } from "../src/logging/log-export.js";

const directory = mkdtempSync(join(tmpdir(), "steppe-log-export-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const FILE = { unit: undefined, sinceSeconds: 60, follow: false } as const;
const text = async (file: string | undefined, format: "plain" | "frames"): Promise<string> =>
  Buffer.concat(
    await (await exportLog(file, { ...FILE, format })).map((piece) => Buffer.from(piece)).toArray(),
  ).toString();

test("the log file comes whole, as text or in frames", async () => {
  const file = join(directory, "agent.log");
  const lines = "a line of the log\n".repeat(20_000);
  writeFileSync(file, lines);
  expect(await text(file, "plain")).toBe(lines);
  const frames = (await text(file, "frames")).trim().split("\n");
  const datas = frames.map((frame) => Buffer.from((JSON.parse(frame) as { Data: string }).Data, "base64"));
  expect(Buffer.concat(datas).toString()).toBe(lines);
});

test("what cannot be had is said before anything is sent", async () => {
  await expect(text(undefined, "plain")).rejects.toThrow("writes no log_file");
  await expect(text(join(directory, "none"), "frames")).rejects.toMatchObject({ status: 404 });
});
