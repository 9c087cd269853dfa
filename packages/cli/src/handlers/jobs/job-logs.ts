import { once } from "node:events";

import {
  LOG_RANGES_HEADER,
  type LogLine,
  logLineText,
  LogResume,
  type NodeLogFrame,
  readFrames,
} from "@steppe/job-logs";
import { sleep, SteppeError, systemClock } from "@steppe/shared";

import { errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";
import { resolveJobOrCollected } from "../../objects/collected-job.js";
import { readThroughOutage } from "../../outage.js";
import { byId, type NamespacedId, type Query } from "../../request.js";

/** Servers send a heartbeat twice a second. */
const SILENCE_MS = 10_000;
const RETRY_MS = 500;
const EXIT_NO_LOGS = 1;
/** Some lines are missing from the output. */
const EXIT_INCOMPLETE = 2;

interface LogOptions {
  /** Ends `-f`. */
  readonly signal?: AbortSignal;
  /** Replaces "The job" in the servers' notice that it has no logs, for a caller that prints several jobs. */
  readonly subject?: string;
}

export async function showJobLogs(invocation: Invocation, { signal, subject }: LogOptions = {}): Promise<number> {
  const { flags } = invocation;
  const lines = flags.number("n");
  if (lines !== undefined && !(Number.isInteger(lines) && lines >= 0))
    throw errors.flagValue({ flag: "n", expected: "a number of lines", value: String(lines) });
  const types = (["stdout", "stderr"] as const).filter((type) => flags.switch(type));
  const query: Query = {
    lines: lines ?? "all",
    since: flags.text("since"),
    until: flags.text("until"),
    pattern: flags.text("grep"),
    before: flags.number("B") ?? flags.number("C"),
    after: flags.number("A") ?? flags.number("C"),
    ignore_case: flags.optionalSwitch("i"),
    group: flags.text("group"),
    task: flags.text("task"),
    type: types.length === 1 ? types[0] : undefined,
    follow: flags.switch("f"),
  };
  const job = await resolveJobOrCollected(invocation.api, invocation.arg(0));
  await checkNames(invocation, job);
  const printer = new LogPrinter(invocation, job, subject);
  return flags.switch("f") ? await printer.follow(query, signal) : await printer.print(query);
}

/** A mistyped name would look like a silent job. This is only a note, because an earlier version may have had it. */
async function checkNames(invocation: Invocation, job: NamespacedId): Promise<void> {
  const { api, flags } = invocation;
  if (!flags.has("group") && !flags.has("task")) return;
  const found = await api.request("getJob", byId(job)).catch(() => undefined);
  if (found === undefined) return;
  const groups = found.TaskGroups.map(({ Name }) => Name);
  const tasks = found.TaskGroups.flatMap(({ Tasks }) => Tasks.map(({ Name }) => Name));
  for (const [flag, names] of Object.entries({ group: groups, task: tasks })) {
    const name = flags.text(flag);
    if (name !== undefined && !names.includes(name))
      invocation.note(`The job has no ${flag} "${name}" now. It has: ${[...new Set(names)].join(", ")}`);
  }
}

class LogPrinter {
  readonly #invocation: Invocation;
  readonly #job: NamespacedId;
  readonly #isJson: boolean;
  readonly #resume = new LogResume();
  #exitCode = 0;
  #hasExplainedMark = false;

  constructor(
    invocation: Invocation,
    job: NamespacedId,
    private readonly subject = "The job",
  ) {
    this.#invocation = invocation;
    this.#job = job;
    this.#isJson = invocation.flags.switch("json");
  }

  async print(query: Query): Promise<number> {
    for await (const frames of await this.#open(query)) await this.#write(frames);
    return this.#exitCode;
  }

  /** Continues on a new connection whenever one ends, so only an error ends it. */
  async follow(query: Query, signal: AbortSignal | undefined): Promise<never> {
    this.#resume.reconnect();
    for (let batches = await this.#open(query); ;) {
      try {
        for await (const frames of batches) {
          signal?.throwIfAborted();
          await this.#write(frames);
        }
      } catch (error) {
        if (error instanceof SteppeError) throw error;
      }
      signal?.throwIfAborted();
      await sleep(systemClock, RETRY_MS);
      const sinceMs = this.#resume.reconnect();
      const resumed =
        sinceMs === undefined ? query : { ...query, lines: "all", since: new Date(sinceMs).toISOString() };
      batches = await readThroughOutage(this.#invocation, () => this.#open(resumed));
    }
  }

  /** The socket's own timeout would also count the time that a pager makes this command wait. */
  async #open(query: Query): Promise<AsyncIterable<NodeLogFrame[]>> {
    const silent = new AbortController();
    const startTimer = () => systemClock.after(SILENCE_MS, () => silent.abort());
    let timer = startTimer();
    const request = { ...byId(this.#job, query), timeoutMs: 0, signal: silent.signal };
    const body = await this.#invocation.api.stream("streamJobLogs", request).finally(() => timer.clear());
    if (!body.headers[LOG_RANGES_HEADER] && (query["until"] ?? query["before"] ?? query["after"]) !== undefined) {
      body.destroy();
      throw errors.invalid({ reason: "-until, -A, -B and -C need newer servers: upgrade them" });
    }
    return (async function* (): AsyncGenerator<NodeLogFrame[]> {
      try {
        timer = startTimer();
        for await (const frames of readFrames(body)) {
          timer.clear();
          yield frames;
          timer = startTimer();
        }
      } finally {
        timer.clear();
      }
    })();
  }

  async #write(frames: readonly NodeLogFrame[]): Promise<void> {
    let text = "";
    for (const frame of frames) {
      if ("Data" in frame) text += this.#format(frame);
      else if ("Through" in frame) this.#resume.reach(Date.parse(frame.Through));
      else if ("Error" in frame) throw errors.logsFailed({ reason: frame.Error });
      else if ("Notice" in frame) {
        this.#invocation.note(frame.Notice.replace(/^The job(?= has no logs)/, () => this.subject));
        if (frame.Kind === "none") this.#exitCode = EXIT_NO_LOGS;
        if (frame.Kind === "unreachable" || frame.Kind === "skipped") this.#exitCode = EXIT_INCOMPLETE;
      }
    }
    const { stream } = this.#invocation.out;
    if (text !== "" && !stream.write(text)) await once(stream, "drain");
  }

  #format(line: LogLine): string {
    if (!(line as Partial<LogLine>).Time) throw errors.logsNeedUpgrade();
    if (!this.#resume.accept(line, Date.parse(line.Time))) return "";
    if (this.#isJson) return `${JSON.stringify(line)}\n`;
    if (this.#invocation.flags.switch("raw")) return line.Data.endsWith("\n") ? line.Data : `${line.Data}\n`;
    if (line.Estimated && !this.#hasExplainedMark) {
      this.#hasExplainedMark = true;
      this.#invocation.note("A line with ~ was written at that time or earlier: its exact time is not known");
    }
    return logLineText(this.#job.ID, line);
  }
}
