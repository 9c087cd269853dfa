import { spawn } from "node:child_process";
import { once } from "node:events";
import { createReadStream } from "node:fs";
import { stat } from "node:fs/promises";
import { type Readable, Transform } from "node:stream";

import type { LogExportOptions } from "@steppe/server-context";
import { defineErrors, errorMessage } from "@steppe/shared";

const errors = defineErrors({
  noLogFile: {
    message: "This agent writes no log_file: name its unit in the journal (service_name), or set log_file",
    status: 400,
  },
  unreadable: { message: "The log_file cannot be read: {reason}", status: 404 },
  noJournal: { message: "The journal of this machine cannot be read: {reason}", status: 404 },
});

/**
 * Streams the agent's past log from its `log_file` or a systemd unit. @throws `noLogFile`, `unreadable`, `noJournal`
 */
export async function exportLog(logFile: string | undefined, wanted: LogExportOptions): Promise<Readable> {
  const bytes = wanted.unit === undefined ? await fileOf(logFile) : await journalOf(wanted.unit, wanted);
  if (wanted.format === "plain") return bytes;
  const frames = new Transform({
    writableObjectMode: false,
    transform: (piece: Buffer, _encoding, done) => done(null, `{"Data":"${piece.toString("base64")}"}\n`),
  });
  // If either stream ends early, because the client leaves or the file fails, close the other.
  frames.once("close", () => bytes.destroy());
  bytes.once("error", (error) => frames.destroy(error));
  return bytes.pipe(frames);
}

/** Reads the file up to its current size. `/v1/agent/monitor` streams later lines. */
async function fileOf(logFile: string | undefined): Promise<Readable> {
  if (logFile === undefined) throw errors.noLogFile();
  const { size } = await stat(logFile).catch((error: unknown) => {
    throw errors.unreadable({ reason: errorMessage(error) }, error);
  });
  return createReadStream(logFile, { start: 0, end: Math.max(0, size - 1) });
}

async function journalOf(unit: string, { sinceSeconds, follow }: LogExportOptions): Promise<Readable> {
  const args = [
    "--no-pager",
    `--unit=${unit}`,
    `--since=-${Math.ceil(sinceSeconds)}s`,
    ...(follow ? ["--follow"] : []),
  ];
  const journal = spawn("journalctl", args, { stdio: ["ignore", "pipe", "ignore"] });
  try {
    await once(journal, "spawn");
  } catch (error) {
    throw errors.noJournal({ reason: errorMessage(error) }, error);
  }
  journal.stdout.once("close", () => journal.kill());
  return journal.stdout;
}
