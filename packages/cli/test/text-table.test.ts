import { describe, expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { tableLines } from "../src/text-table.js";

const shown = (rows: string[][], width: number): string => tableLines(rows, width).flat().join("\n");

describe("a table", () => {
  test("with room for everything has one line a row", () => {
    expect(
      shown(
        [
          ["Name", "Status"],
          ["web", "running"],
        ],
        80,
      ),
    ).toBe("Name  Status\nweb   running");
  });

  test("parts words before it parts names, and times before either is lost", () => {
    const rows = [
      ["Task Group", "Description", "Progress Deadline"],
      ["web", "Deployment is running", "2026-11-22T22:59:02Z"],
    ];
    expect(tableLines(rows, 45).flat()).toEqual([
      "Task Group  Description  Progress Deadline",
      "web         Deployment   2026-11-22T22:59:02Z",
      "            is running",
    ]);
    expect(tableLines(rows, 32).flat()).toEqual([
      "Task   Description  Progress",
      "Group               Deadline",
      "web    Deployment   2026-11-22T",
      "       is running   22:59:02Z",
    ]);
  });

  test("never parts an ID", () => {
    const id = "0a1b2c3d-0000-4000-8000-000000000000";
    expect(
      shown(
        [
          ["ID", "Name"],
          [id, "a name that is long"],
        ],
        50,
      ),
    ).toContain(`${id}  a name`);
  });

  test("keeps a column of IDs and the words of headings whole, and parts a type at its slash", () => {
    const rows = [
      ["ID", "Datacenter", "Type"],
      ["report/dispatch-1700000000-1a2b3c4d", "dc1", "batch/parameterized"],
    ];
    expect(tableLines(rows, 64).flat()).toEqual([
      "ID                                   Datacenter  Type",
      "report/dispatch-1700000000-1a2b3c4d  dc1         batch/",
      "                                                 parameterized",
    ]);
    expect(shown(rows, 40)).toContain("report/dispatch-1700000000-1a2b3c4d");
  });

  test("holds every character of every cell, and fits where a column has six characters", async () => {
    const text = fc.stringMatching(/^[a-z0-9./ -]{0,40}$/);
    await fc.assert(
      fc.property(
        fc.array(fc.tuple(text, text, text), { minLength: 1, maxLength: 5 }),
        fc.integer({ min: 22, max: 140 }),
        (rows, width) => {
          const lines = tableLines(rows, width).flat();
          const letters = (parts: readonly string[]): string => [...parts.join("").replaceAll(" ", "")].sort().join("");
          expect(letters(lines)).toBe(letters(rows.flat()));
          for (const line of lines) expect(line.length).toBeLessThanOrEqual(width);
        },
      ),
    );
  });
});
