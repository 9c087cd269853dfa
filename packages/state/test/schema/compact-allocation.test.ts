import { expect, test } from "@jest/globals";
import * as fc from "fast-check";

import {
  allocationText,
  compactAllocation,
  encodedTextsOf,
  mayHaveTaskField,
} from "../../src/schema/compact-allocation.js";
import { freshRowHash } from "../../src/persistence/content-hash.js";
import { FlatEntries, GroupedEntries, type IndexEntries } from "../../src/collections/index-entries.js";
import type { Allocation } from "../../src/schema/rows.js";
import { TableSet } from "../../src/schema/table-data.js";
import { allocation, job, uuid } from "../fixtures.js";

/** Any JSON, often with the values and keys that have a meaning in a template or in JavaScript. */
const { value: json } = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 6 },
    fc.constantFrom(0, 1, null, true, "", "00000000-0000-0000-0000-000000000000", uuid(1), "__proto__", "7"),
    fc.constantFrom("2026-01-01T00:00:58.827Z", "12,34", "10\n20\t30", `"${uuid(2)}"`, 1e21, -1.5e-17),
    fc.double({ noNaN: true, noDefaultInfinity: true }),
    fc.string({ unit: "binary" }),
    fc.array(tie("value"), { maxLength: 3 }),
    fc.dictionary(fc.oneof(fc.constantFrom("__proto__", "1", "0", "Time"), fc.string()), tie("value"), { maxKeys: 3 }),
  ),
}));
const withList = (field: string) =>
  fc.oneof(json, fc.record({ Before: json, [field]: fc.oneof(fc.array(json, { maxLength: 4 }), json), After: json }));

test("a compacted allocation has the same JSON and the same hash, whatever its fields hold", async () => {
  const fields = fc.record({
    NodeName: json,
    AllocatedResources: json,
    NetworkStatus: json,
    DeploymentStatus: json,
    TaskResources: json,
    Metrics: withList("ScoreMetaData"),
    TaskStates: fc.oneof(
      json,
      fc.dictionary(fc.oneof(fc.constantFrom("__proto__", "12"), fc.string()), withList("Events"), { maxKeys: 3 }),
    ),
  });
  const tables = new TableSet();
  await fc.assert(
    fc.property(fields, (given) => {
      const text = JSON.stringify({ ...allocation({ Job: job() }), ...given });
      const original = JSON.parse(text) as Allocation;
      const first = compactAllocation(original);
      // A restore copies a compact row, and a command spreads one.
      const row = compactAllocation(first);
      for (const copy of [first, row, compactAllocation({ ...row }, row)]) expect(JSON.stringify(copy)).toBe(text);
      expect(allocationText(row, original.Job)).toBe(text);
      expect(freshRowHash(tables, "allocations", row)).toEqual(freshRowHash(tables, "allocations", original));
      expect(JSON.stringify(original)).toBe(text);
    }),
    { numRuns: 300 },
  );
});

test("a scan can skip the allocations whose tasks lack a field, and only those", async () => {
  const RollingRestart = { Request: 12, Status: "waiting" };
  const withTasks = (TaskStates: unknown) => allocation({ TaskStates } as never);
  const mayHave = (row: Allocation) => mayHaveTaskField(row, "RollingRestart");
  await fc.assert(
    fc.property(fc.dictionary(fc.string(), withList("Events"), { maxKeys: 3 }), (others) => {
      const original = withTasks({ ...others, asking: { State: "running", RollingRestart } });
      expect([mayHave(original), mayHave(compactAllocation(original))]).toEqual([true, true]);
    }),
  );
  for (const without of [null, {}, { t: { State: "running", Events: [{ Type: "RollingRestart" }] } }])
    expect(mayHave(compactAllocation(withTasks(without)))).toBe(false);
});

test("allocations share equal resources, and all of their task states but the numbers", () => {
  const [a, b] = [20_001, 20_002].map((Value) => {
    const AllocatedResources = { Tasks: { t: { Cpu: { CpuShares: 100 } } }, Shared: { Ports: [{ Value }] } };
    const TaskStates = { t: { State: "running", Events: [{ Type: "Started", Time: Value }] } };
    return compactAllocation(allocation({ AllocatedResources, TaskStates } as never));
  }) as [Allocation, Allocation];
  expect(a.AllocatedResources.Tasks).toBe(b.AllocatedResources.Tasks);
  expect(b.AllocatedResources.Shared.Ports).toEqual([{ Value: 20_002 }]);
  expect(encodedTextsOf(b)?.template).toBe(encodedTextsOf(a)?.template);
  expect(encodedTextsOf(b)?.variables.trim()).toBe("20002");
  expect(a.TaskStates?.["t"]?.Events).toEqual([{ Type: "Started", Time: 20_001 }]);
  expect(b.TaskStates).toEqual({ t: { State: "running", Events: [{ Type: "Started", Time: 20_002 }] } });
});

test("a grouped index finds what a flat one finds, and so do its earlier clones", async () => {
  const keyOf = (row: object) => (row as { key: string }).key;
  const run = fc.record({
    value: fc.constantFrom("a", "b"),
    first: fc.nat(400),
    count: fc.nat(400),
    adds: fc.boolean(),
  });
  await fc.assert(
    fc.property(fc.array(run, { maxLength: 8 }), (runs) => {
      const live: IndexEntries[] = [new FlatEntries(false), new GroupedEntries(), new GroupedEntries(keyOf)];
      const rows = new Map<string, object>();
      const copy = () => ({ indexes: live.map((entries) => entries.clone()), rows: new Map(rows) });
      const clones = runs.map(({ value, first, count, adds }, write) => {
        const before = copy();
        for (let n = first; n < first + count; n++) {
          const row = { key: String(n), write };
          if (value === "a" && adds) rows.set(row.key, row);
          for (const entries of live) entries[adds ? "add" : "delete"](value, row.key, row);
        }
        return before;
      });
      for (const { indexes, rows: newest } of [...clones, copy()]) {
        const [flat, ...grouped] = indexes.map((entries) => [
          JSON.stringify(entries.withValue("a").map((item) => (typeof item === "string" ? newest.get(item) : item))),
          Array.from(entries.range({}), ([, key]) => key).join(),
        ]);
        expect(grouped).toEqual([flat, flat]);
      }
    }),
    { numRuns: 40 },
  );
});
