import { expect, test } from "@jest/globals";

import * as tables from "../src/fields.js";
import { DynamicHostVolumeSchema, NamespaceSchema, NodePoolSchema, QuotaSpecSchema } from "../src/index.js";

test.each([
  ["NAMESPACE_FIELDS", NamespaceSchema],
  ["NODE_POOL_FIELDS", NodePoolSchema],
  ["QUOTA_FIELDS", QuotaSpecSchema],
  ["HOST_VOLUME_FIELDS", DynamicHostVolumeSchema],
] as const)("%s has a row for each field of the schema", (table, schema) => {
  const known = [...Object.keys(tables[table]), ...tables.SERVER_FIELDS];
  const faults = Object.keys(schema.properties)
    .filter((name) => !known.includes(name))
    .map((name) => `The field ${name} is shown nowhere. Add a row for it to ${table} in structs/src/fields.ts.`);
  expect(faults).toEqual([]);
});
