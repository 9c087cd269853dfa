/** Shorter texts are joined before they are encoded. */
const PIECE_LENGTH = 64 * 1024;

/**
 * The bytes of `JSON.stringify(data)`, for `EventLoopSlices`. Each value that is `depth` levels below `data` is
 * serialized in one step.
 */
export function* jsonInSteps(data: object, depth: number): Generator<void, Buffer> {
  const pieces: Buffer[] = [];
  let piece = "";
  for (const text of textsOf("", data, depth)) {
    piece += text;
    if (piece.length >= PIECE_LENGTH) {
      pieces.push(Buffer.from(piece));
      piece = "";
    }
    yield;
  }
  return Buffer.concat([...pieces, Buffer.from(piece)]);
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
