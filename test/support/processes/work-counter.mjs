// Preloaded into an agent. From SIGWINCH until the exit it counts the calls of each function, and the JSON texts that
// contain COUNTED_TEXT. It then writes the counts to COUNTS_FILE.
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

Object.assign(JSON, {
  parse: (text, reviver) => parse(count(decoded, text), reviver),
  stringify: (value, replacer, space) => count(encoded, stringify(value, replacer, space)),
});

const session = new Session();
session.connect();
session.post("Profiler.enable");
session.post("Profiler.startPreciseCoverage", { callCount: true });

// Taking the counts resets them.
process.on("SIGWINCH", () => session.post("Profiler.takePreciseCoverage", () => writeFileSync(COUNTS_FILE, "")));
process.on("exit", () =>
  session.post("Profiler.takePreciseCoverage", (_error, { result }) => {
    const calls = result.flatMap(({ url, functions }) =>
      functions.map(({ functionName, ranges }) => ({ name: `${url} ${functionName}`, count: ranges[0].count })),
    );
    writeFileSync(COUNTS_FILE, stringify({ encoded, decoded, calls }));
  }),
);
