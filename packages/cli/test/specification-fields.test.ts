import { describe, expect, test } from "@jest/globals";
import { DynamicHostVolumeSchema, NamespaceSchema, NodePoolSchema, QuotaSpecSchema } from "@steppe/structs";
import {
  HOST_VOLUME_FIELDS,
  NAMESPACE_FIELDS,
  NODE_POOL_FIELDS,
  QUOTA_FIELDS,
  SERVER_FIELDS,
} from "@steppe/structs/fields";

/** `status` prints every field of an object by itself; the files of `apply` and `create` name each key. */
describe("every field of a stored object can be written in its file", () => {
  test.each([
    ["Namespace", NamespaceSchema, NAMESPACE_FIELDS],
    ["NodePool", NodePoolSchema, NODE_POOL_FIELDS],
    ["QuotaSpec", QuotaSpecSchema, QUOTA_FIELDS],
    ["HostVolume", DynamicHostVolumeSchema, HOST_VOLUME_FIELDS],
  ] as const)("%s", (kind, schema, fields) => {
    const known = new Set([...Object.keys(fields), ...SERVER_FIELDS]);
    const missing = Object.keys(schema.properties).filter((field) => !known.has(field));
    const advice = missing.map((field) => `${kind}.${field} has no key: add a row in packages/structs/src/fields.ts`);
    expect(advice).toEqual([]);
  });
});
