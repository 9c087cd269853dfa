/** Makes a map for JSON whose keys people choose. In `{}`, the keys `constructor` and `__proto__` already have values. */
export const makeRecord = <Value>(): Record<string, Value> => Object.create(null) as Record<string, Value>;

/** Whether every object has a property of this name. Groups and tasks cannot: their names are keys in stored rows. */
export const isReservedName = (name: string): boolean => name in Object.prototype;

/** The index in an allocation's name, or -1. */
export function nameIndex(alloc: { readonly Name: string }): number {
  const index = Number(alloc.Name.slice(alloc.Name.lastIndexOf("[") + 1, -1));
  return alloc.Name.endsWith("]") && Number.isInteger(index) ? index : -1;
}
