/** Adds an item to the list of its key, and creates the list if there is none. */
export function appendTo<K, T>(lists: Map<K, T[]>, key: K, item: T): void {
  const list = lists.get(key);
  if (list) list.push(item);
  else lists.set(key, [item]);
}

/** Orders texts by their UTF-16 code units: the same order on every machine, whatever its locale. */
export const compareTexts = (a: string, b: string): number => (a < b ? -1 : a === b ? 0 : 1);

/** Whether a value is an object in the sense of JSON: neither null nor an array. */
export const isRecord = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && value !== null && !Array.isArray(value);

/** The first `count` names, and how many more there are. */
export const firstNames = (names: readonly string[], count: number): string =>
  names.slice(0, count).join(", ") + (names.length > count ? ` and ${names.length - count} more` : "");
