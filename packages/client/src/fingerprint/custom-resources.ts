import type { NodeResources } from "@steppe/structs";

import type { ClientSettings } from "../config/settings.js";
import { errors } from "../errors/index.js";

/** Tasks get their IDs as one list with commas. */
const ID = /^[^,\0]{1,256}$/;

/** The resources that the operator has defined. @throws `resourceSetting` */
export function customResources(settings: ClientSettings["resource"]): Pick<NodeResources, "Custom" | "CustomIDs"> {
  const all = Object.entries(settings).map(([name, { count, ids }]) => {
    const reason = problemOf(count, ids);
    if (reason !== undefined) throw errors.resourceSetting({ name, reason });
    return { name, ids, count: count ?? ids?.length ?? 0 };
  });
  const withIds = all.flatMap(({ name, ids }) => (ids ? [[name, [...ids]] as [string, string[]]] : []));
  return {
    ...(all.length > 0 && { Custom: Object.fromEntries(all.map(({ name, count }) => [name, count])) }),
    ...(withIds.length > 0 && { CustomIDs: Object.fromEntries(withIds) }),
  };
}

function problemOf(count: number | undefined, ids: readonly string[] | undefined): string | undefined {
  if (ids === undefined) return count === undefined ? "it needs count or ids" : undefined;
  if (count !== undefined && count !== ids.length) return "its count differs from the number of its ids: remove count";
  if (new Set(ids).size < ids.length) return "an ID occurs twice";
  return ids.every((id) => ID.test(id)) ? undefined : "an ID must have 1 to 256 characters, and no comma";
}
