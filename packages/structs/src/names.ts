/** Makes a map for JSON whose keys people choose. In `{}`, the keys `constructor` and `__proto__` already have values. */
export const makeRecord = <Value>(): Record<string, Value> => Object.create(null) as Record<string, Value>;

/** Whether every object has a property of this name. Groups and tasks cannot: their names are keys in stored rows. */
export const isReservedName = (name: string): boolean => name in Object.prototype;
