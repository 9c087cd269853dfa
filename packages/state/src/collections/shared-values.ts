import { jsonText } from "./json-text.js";

// Rows share one copy of equal values, to save memory. The content stays the same, so servers may share differently.

/** V8 hashes longer texts by their length alone, so a lookup would compare with all others of that length. */
const TEXT_LENGTH_MAX = 16_000;
const CACHE_CHARACTERS_MAX = 1024 * 1024;
const DEPTH_MAX = 3;

/** Interns the text by using it as a property name. V8 keeps one copy of each name, and frees unused ones. */
export function sharedString(text: string): string {
  if (text.length > TEXT_LENGTH_MAX) return text;
  return Object.keys({ __proto__: null, [text]: 0 })[0] as string;
}

const repeated = new WeakSet<object>();

/** Whether a `SharedCache` has returned this object more than once. */
export const isShared = (value: object): boolean => repeated.has(value);

/** Recently used objects by a text that determines their content. Its size is bounded. */
export class SharedCache<T extends object> {
  readonly #byText = new Map<string, T>();
  #characters = 0;

  /** The cached object for this text, or else a new one. */
  shared(text: string, create: () => T): T {
    const known = this.#byText.get(text);
    if (known !== undefined) {
      repeated.add(known);
      return known;
    }
    const value = create();
    if (text.length > TEXT_LENGTH_MAX) return value;
    this.#characters += text.length;
    // A full cache is emptied to drop the values that never repeat. One that repeats is cached again on its next use.
    if (this.#characters > CACHE_CHARACTERS_MAX) {
      this.#byText.clear();
      this.#characters = text.length;
    }
    this.#byText.set(text, value);
    return value;
  }
}

const objects = new SharedCache<object>();

/**
 * Returns an object with the same JSON as `value`, from the cache if possible. The caller must not change it.
 * An object that is not cached still shares its nested objects. For example, dynamic ports make an allocation's
 * resources unique, but the resources of its tasks repeat.
 */
export function sharedObject<T extends object>(value: T, depth = 0): T {
  return objects.shared(jsonText(value), () => (depth < DEPTH_MAX ? withSharedParts(value, depth + 1) : value)) as T;
}

function withSharedParts<T extends object>(value: T, depth: number): T {
  const copy = (Array.isArray(value) ? value.slice() : { ...value }) as Record<string, unknown>;
  for (const key in copy) {
    const part = copy[key];
    if (typeof part === "object" && part !== null) copy[key] = sharedObject(part, depth);
  }
  return copy as T;
}
