import { errorMessage } from "@steppe/shared";
import { decodeText } from "@steppe/shared/text";

import { errors } from "../errors.js";

/** Far more than any job file needs. A wrong URL can point to anything. */
const BYTES_MAX = 4 * 1024 * 1024;
const TIMEOUT_MS = 30_000;

export const isUrl = (path: string): boolean => /^https?:\/\//i.test(path);

/** Downloads a text file. @throws `download` */
export async function download(url: string): Promise<string> {
  const failure = (reason: string, cause?: unknown): Error => errors.download({ url, reason }, cause);
  const chunks: Uint8Array[] = [];
  let size = 0;
  try {
    const response = await fetch(url, { signal: AbortSignal.timeout(TIMEOUT_MS) });
    if (!response.ok) throw failure(`the server answered with status ${response.status}`);
    for await (const chunk of (response.body ?? []) as AsyncIterable<Uint8Array>) {
      size += chunk.length;
      if (size > BYTES_MAX) throw failure(`it is larger than ${BYTES_MAX / 1024 ** 2} MiB`);
      chunks.push(chunk);
    }
  } catch (error) {
    if ((error as { code?: unknown }).code === "download") throw error;
    // The message of fetch is only "fetch failed". The reason is in `cause`.
    throw failure(errorMessage((error as Error).cause ?? error), error);
  }
  return decodeText(Buffer.concat(chunks), url);
}
