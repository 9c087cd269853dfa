import { encodeInSteps } from "./encode-in-steps.js";

/**
 * The bytes of `JSON.stringify(data)`, for `EventLoopSlices`. Each value that is `depth` levels below `data` is
 * serialized in one step.
 */
export function jsonInSteps(data: object, depth: number): Generator<void, Buffer> {
  return encodeInSteps(textsOf("", data, depth), 1);
}

function* textsOf(prefix: string, value: unknown, depth: number): Generator<string> {
  if (depth === 0 || typeof value !== "object" || value === null || "toJSON" in value) {
    yield prefix + JSON.stringify(value ?? null);
    return;
  }
  const isList = Array.isArray(value);
  yield prefix + (isList ? "[" : "{");
  let separator = "";
  for (const [key, inner] of Object.entries(value)) {
    if (inner === undefined && !isList) continue;
    yield* textsOf(isList ? separator : `${separator}${JSON.stringify(key)}:`, inner, depth - 1);
    separator = ",";
  }
  yield isList ? "]" : "}";
}
