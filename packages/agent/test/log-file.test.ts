import { mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, beforeEach, expect, jest, test } from "@jest/globals";

import { resolveConfiguration } from "../src/configuration/index.js";
import { createLogger } from "../src/logging/logger.js";

const directory = mkdtempSync(join(tmpdir(), "steppe-log-file-"));
const path = join(directory, "agent.log");
const read = (name: string): string => readFileSync(join(directory, name), "utf8");
const files = (): string[] => readdirSync(directory).sort();

beforeEach(() => rmSync(directory, { recursive: true, force: true }));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

function loggerOf(file: object): ReturnType<typeof createLogger> {
  return createLogger(resolveConfiguration({ log_file: path, ...file }, { dev: true, dataDir: directory }));
}

test("a log file that is full becomes an archive, of which the newest stay", () => {
  const logger = loggerOf({ log_rotate_bytes: 200, log_rotate_max_files: 2 });
  for (let line = 0; line < 20; line++) logger.info(`line ${line} ${"x".repeat(100)}`);
  expect(files()).toEqual([
    expect.stringMatching(/^agent-\d{19}\.log$/),
    expect.stringMatching(/^agent-\d{19}\.log$/),
    "agent.log",
  ]);
  expect(
    files()
      .map(read)
      .join("")
      .match(/line \d+/g),
  ).toEqual(["line 17", "line 18", "line 19"]);
});

test("a log file that is old becomes an archive", async () => {
  const logger = loggerOf({ log_rotate_duration: "1ms" });
  for (let line = 0; files().length < 3 && line < 10_000; line++) {
    logger.info("again");
    await new Promise(setImmediate);
  }
  expect(files()).toHaveLength(3);
});

test("a log file that was moved away is made anew", () => {
  const logger = loggerOf({});
  logger.info("first");
  renameSync(path, `${path}.1`);
  logger.info("second");
  expect(read("agent.log.1")).toContain("first");
  expect(read("agent.log")).toContain("second");
});

test("a log that could not be written for a while goes on, and standard error says so once", () => {
  const complaints = jest.spyOn(process.stderr, "write").mockReturnValue(true);
  try {
    const logger = loggerOf({});
    rmSync(path);
    mkdirSync(path);
    logger.info("lost");
    logger.info("lost, too");
    rmSync(path, { recursive: true });
    logger.info("written");
    expect(complaints.mock.calls).toEqual([[expect.stringContaining(`The log_file ${path} cannot be written`)]]);
    expect(read("agent.log")).toContain("written");
  } finally {
    complaints.mockRestore();
  }
});

test("a directory is enough, and what cannot be written is refused at the start", () => {
  loggerOf({ log_file: `${directory}/logs/` }).info("there");
  expect(read("logs/nomad.log")).toContain("there");
  expect(() => loggerOf({ log_file: join(directory, "logs") })).toThrow("cannot be written");
});
