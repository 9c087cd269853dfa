import { type Clock, escapeControls, systemClock } from "@steppe/shared";

/** Work that is shorter than this shows nothing. */
const DELAY_MS = 2000;
const INTERVAL_MS = 250;
const ERASE_LINE = "\r\u001B[K";

export type ShowProgress = (text: string) => void;

/** Runs long work, and shows its latest report in one line of a terminal. The line is erased when the work ends. */
export async function withProgressLine<T>(
  work: (show: ShowProgress) => Promise<T>,
  stream: NodeJS.WriteStream = process.stderr,
  clock: Clock = systemClock,
): Promise<T> {
  const line = { nextMs: clock.monotonicMs() + DELAY_MS, isShown: false };
  try {
    return await work((text) => {
      if (!stream.isTTY || clock.monotonicMs() < line.nextMs) return;
      line.nextMs = clock.monotonicMs() + INTERVAL_MS;
      line.isShown = true;
      // A line that wraps could not be erased.
      stream.write(ERASE_LINE + escapeControls(text).slice(0, (stream.columns || 80) - 1));
    });
  } finally {
    line.nextMs = Infinity;
    if (line.isShown) stream.write(ERASE_LINE);
  }
}

/** Passes the chunks through, and reports how many bytes they have had. */
export async function* withByteCount(
  chunks: AsyncIterable<Buffer>,
  action: string,
  show: ShowProgress,
): AsyncGenerator<Buffer> {
  let bytes = 0;
  for await (const chunk of chunks) {
    bytes += chunk.byteLength;
    show(`${action}: ${Math.floor(bytes / 2 ** 20)} MiB`);
    yield chunk;
  }
}
