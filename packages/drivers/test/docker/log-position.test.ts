import { expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { LogPosition, type StoredPosition } from "../../src/container/log-position.js";

interface Entry {
  readonly time: string;
  readonly text: string;
}

/** Shows the entries as an engine does, and returns what is taken for new. */
function read(position: LogPosition, log: readonly Entry[]): string {
  const since = position.reconnect() ?? 0;
  const shown = log.filter(({ time }) => Date.parse(time) / 1000 >= since);
  return shown.map(({ time, text }) => position.take(time, Buffer.from(text)).toString()).join("");
}

/** Times go back and forth by up to two minutes; whole seconds, as podman has them, make many of them equal. */
const logs = fc.array(fc.record({ second: fc.nat(20), text: fc.constantFrom("a\n", "b\n", "part") }), { minLength: 1 });

test("each entry is taken once, in the log's order, wherever connections break and agents are replaced", async () => {
  await fc.assert(
    fc.property(logs, fc.array(fc.nat(), { maxLength: 4 }), (rows, breaks) => {
      const log = rows.map(({ second, text }) => ({ time: new Date(1.8e12 + second * 6_000).toISOString(), text }));
      let position = new LogPosition();
      let copied = "";
      const lengths = [...breaks.map((at) => at % (log.length + 1)).sort((a, b) => a - b), log.length];
      for (const length of lengths) {
        copied += read(position, log.slice(0, length));
        position = new LogPosition(JSON.parse(JSON.stringify(position.stored)) as StoredPosition);
      }
      expect(copied).toBe(log.map(({ text }) => text).join(""));
    }),
    { seed: 7, numRuns: 500 },
  );
});

test("a log that no longer holds what was copied last goes on with what is later", () => {
  const position = new LogPosition({ time: "2026-01-01T00:00:05.000000001Z", bytes: 2 });
  expect(read(position, [{ time: "2026-01-01T00:00:05.000000002Z", text: "new\n" }])).toBe("new\n");
});
