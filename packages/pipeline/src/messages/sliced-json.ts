import { yieldToEventLoop } from "@steppe/shared";

/** Entries of a list that are printed before the event loop gets its turn. */
const SLICE = 1000;

/** An object as JSON, its lists a slice at a time: with tens of thousands of entries it would hold up Raft's heartbeats in one piece. */
export async function slicedJson(value: Readonly<Record<string, unknown>>, prettily: boolean): Promise<Buffer> {
  const [start, between, gap, end] = prettily ? ["{\n    ", ",\n    ", " ", "\n}"] : ["{", ",", "", "}"];
  const pieces = [Buffer.from(start)];
  for (const [key, field] of Object.entries(value)) {
    pieces.push(Buffer.from(`${pieces.length === 1 ? "" : between}${JSON.stringify(key)}:${gap}`));
    if (Array.isArray(field)) await pushList(pieces, field, prettily);
    else pieces.push(Buffer.from(JSON.stringify(field)));
  }
  return Buffer.concat([...pieces, Buffer.from(end)]);
}

/** A list that is an object's field. */
async function pushList(pieces: Buffer[], list: readonly unknown[], prettily: boolean): Promise<void> {
  const [start, between, end] = prettily && list.length > 0 ? ["[\n", ",\n", "\n    ]"] : ["[", ",", "]"];
  pieces.push(Buffer.from(start));
  for (let from = 0; from < list.length; from += SLICE) {
    const part = list.slice(from, from + SLICE);
    // Within another list, so that its entries are as far in as they are within an object.
    const text = prettily ? JSON.stringify([part], null, 4).slice(8, -8) : JSON.stringify(part).slice(1, -1);
    pieces.push(Buffer.from(from === 0 ? text : between + text));
    await yieldToEventLoop();
  }
  pieces.push(Buffer.from(end));
}
