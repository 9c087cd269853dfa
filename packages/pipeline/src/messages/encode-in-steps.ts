/** Shorter texts are joined before they are encoded. */
const PIECE_LENGTH = 16 * 1024;

/** The bytes of the joined texts, for `EventLoopSlices`. */
export function* encodeInSteps(texts: Iterable<string>, textsPerStep: number): Generator<void, Buffer> {
  const pieces: Buffer[] = [];
  let piece = "";
  let count = 0;
  for (const text of texts) {
    piece += text;
    const isFull = piece.length >= PIECE_LENGTH;
    if (isFull) {
      pieces.push(Buffer.from(piece));
      piece = "";
    }
    if (++count % textsPerStep === 0 || isFull) yield;
  }
  return Buffer.concat([...pieces, Buffer.from(piece)]);
}
