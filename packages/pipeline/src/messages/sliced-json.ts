import { yieldToEventLoop } from "@steppe/shared";

/** The number of list entries to serialize before yielding to the event loop. */
const SLICE = 1000;

/**
 * Serializes an object, and its lists in slices. Tens of thousands of entries at once would delay Raft's heartbeats.
 */
export async function slicedJson(value: Readonly<Record<string, unknown>>, pretty: boolean): Promise<Buffer> {
  const [start, between, gap, end] = pretty ? ["{\n    ", ",\n    ", " ", "\n}"] : ["{", ",", "", "}"];
  const pieces = [Buffer.from(start)];
  for (const [key, field] of Object.entries(value)) {
    pieces.push(Buffer.from(`${pieces.length === 1 ? "" : between}${JSON.stringify(key)}:${gap}`));
    if (Array.isArray(field)) await pushList(pieces, field, pretty);
    else pieces.push(Buffer.from(JSON.stringify(field)));
  }
  return Buffer.concat([...pieces, Buffer.from(end)]);
}

/** Serializes a list that is a field of the top-level object. */
async function pushList(pieces: Buffer[], list: readonly unknown[], pretty: boolean): Promise<void> {
  const [start, between, end] = pretty && list.length > 0 ? ["[\n", ",\n", "\n    ]"] : ["[", ",", "]"];
  pieces.push(Buffer.from(start));
  for (let from = 0; from < list.length; from += SLICE) {
    const part = list.slice(from, from + SLICE);
    // Nest the slice in another list, so that its entries get the indentation that they have inside an object.
    const text = pretty ? JSON.stringify([part], null, 4).slice(8, -8) : JSON.stringify(part).slice(1, -1);
    pieces.push(Buffer.from(from === 0 ? text : between + text));
    await yieldToEventLoop();
  }
  pieces.push(Buffer.from(end));
}
