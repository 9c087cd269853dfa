import { expect } from "@jest/globals";

import type { Caller } from "./caller.js";

/** The flags of a list that has at least two rows, of which one has this key. Its table has no abbreviated IDs. */
export async function namedList(steppe: Caller, line: string, { key, value } = { key: "Name", value: "two" }) {
  for (const flags of [`-prefix=${value.slice(0, 8)}`, `-filter '${key} == "${value}"'`]) {
    const rows: Record<string, string>[] = await steppe.json(`${line} ${flags}`);
    expect({ line, flags, found: rows.map((row) => row[key]) }).toEqual({ line, flags, found: [value] });
    await steppe.template(`${line} ${flags}`, `0.${key}`, value);
  }
  await steppe.pages(line);
  await steppe.ignores(line, "-verbose");
}
