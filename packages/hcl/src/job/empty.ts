import type { BlockSpec, Values } from "./block.js";

/** Returns the values of a block in which nothing is set. */
export function emptyValues(spec: BlockSpec): Values {
  const values: Values = {};
  for (const attribute of Object.values(spec.attributes ?? {}))
    if (attribute.initial !== undefined) values[attribute.name] = attribute.initial;
  for (const child of Object.values(spec.blocks ?? {})) if (child.omitted !== true) values[child.name] = null;
  for (const label of spec.labels ?? []) values[label] = "";
  return { ...values, ...spec.constants };
}

/** Like `emptyValues`, but with the spec's `finish` step applied, as the block appears in a job. */
export function emptyBlock(spec: BlockSpec): Values {
  const values = emptyValues(spec);
  return spec.finish === undefined ? values : spec.finish(values, []);
}
