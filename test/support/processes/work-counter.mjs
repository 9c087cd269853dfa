// Preloaded into an agent. It counts the JSON texts that contain COUNTED_TEXT, and from the first log entry with such a
// job the calls of each function. At its exit it writes the counts to COUNTS_FILE.
import { writeFileSync } from "node:fs";
import { Session } from "node:inspector";

const { COUNTED_TEXT = "", COUNTS_FILE = "" } = process.env;
const { parse, stringify } = JSON;
const [encoded, decoded] = [
  { bytes: 0, jobs: 0 },
  { bytes: 0, jobs: 0 },
];

function count(totals, text) {
  if (typeof text !== "string" || !text.includes(COUNTED_TEXT)) return text;
  totals.bytes += text.length;
  totals.jobs += text.split('"TaskGroups"').length - 1;
  return text;
}

const session = new Session();
session.connect();
session.post("Profiler.enable");
session.post("Profiler.startPreciseCoverage", { callCount: true });

/** The calls by function: before the first job's entry, between the next entries, and from then until the exit. */
const periods = [];
const PERIODS = 12;

function endPeriod() {
  session.post("Profiler.takePreciseCoverage", (_error, { result }) => {
    const calls = result.flatMap(({ url, functions }) =>
      functions.map(({ functionName, ranges: [whole] }) => [
        `${whole.startOffset} ${url} ${functionName}`,
        whole.count,
      ]),
    );
    periods.push(Object.fromEntries(calls));
  });
}

Object.assign(JSON, {
  parse(text, reviver) {
    if (periods.length < PERIODS && String(text).startsWith('{"job":') && text.includes(COUNTED_TEXT)) endPeriod();
    return parse(count(decoded, text), reviver);
  },
  stringify: (value, replacer, space) => count(encoded, stringify(value, replacer, space)),
});

process.on("exit", () => {
  endPeriod();
  writeFileSync(COUNTS_FILE, stringify({ encoded, decoded, periods: periods.slice(1) }));
});
