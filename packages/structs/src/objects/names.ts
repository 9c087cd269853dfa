/** Creates a record for user-chosen keys. A plain `{}` would inherit values for `constructor` and `__proto__`. */
export const makeRecord = <Value>(): Record<string, Value> => Object.create(null) as Record<string, Value>;

/**
 * Whether every object inherits a property of this name. Such names are invalid for groups and tasks, because their
 * names are keys in stored rows.
 */
export const isReservedName = (name: string): boolean => name in Object.prototype;

/** The index in an allocation's name, or -1. */
export function nameIndex(alloc: { readonly Name: string }): number {
  const index = Number(alloc.Name.slice(alloc.Name.lastIndexOf("[") + 1, -1));
  return alloc.Name.endsWith("]") && Number.isInteger(index) ? index : -1;
}
