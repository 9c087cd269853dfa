import { createWriteStream } from "node:fs";
import * as http from "node:http";
import * as https from "node:https";
import { Transform } from "node:stream";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";

import { proxyAgent } from "@steppe/api";

const SILENCE_MS = 30_000;
const REDIRECTS_MAX = 10;

export interface Download {
  readonly headers: Readonly<Record<string, string>>;
  /** Certificates are not checked. */
  readonly insecure: boolean;
  readonly bytesMax: number;
  readonly timeoutMs: number;
}

/** The answer of another status than 200. */
export class RefusedDownload extends Error {
  readonly status: number;

  constructor(status: number) {
    super(`the server answers ${status}`);
    this.status = status;
  }
}

/** Fetches an address into a file, through redirects and the proxy that the environment names. */
export async function download(url: URL, file: string, options: Download): Promise<void> {
  const signal = AbortSignal.timeout(options.timeoutMs);
  const response = await open(url, options, signal, REDIRECTS_MAX);
  await pipeline(response, limited(options.bytesMax), createWriteStream(file), { signal });
}

/** The same for what is short. */
export async function downloadText(url: URL, options: Download): Promise<string> {
  const signal = AbortSignal.timeout(options.timeoutMs);
  const response = await open(url, options, signal, REDIRECTS_MAX);
  return await pipeline(response, limited(options.bytesMax), (body: AsyncIterable<Buffer>) => text(body), { signal });
}

/** Breaks off what is longer than it may be. */
export function limited(bytesMax: number): Transform {
  let bytes = 0;
  return new Transform({
    transform(chunk: Buffer, _encoding, done) {
      bytes += chunk.length;
      if (bytes > bytesMax) done(new Error(`it is larger than ${bytesMax} bytes`));
      else done(null, chunk);
    },
  });
}

async function open(
  url: URL,
  options: Download,
  signal: AbortSignal,
  redirects: number,
): Promise<http.IncomingMessage> {
  const secure = url.protocol === "https:";
  const agent = proxyAgent(url);
  const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
    const line = {
      headers: { "User-Agent": "steppe", ...options.headers },
      signal,
      ...(agent && { agent }),
      ...(secure && { rejectUnauthorized: !options.insecure }),
    };
    const request = (secure ? https : http).get(url, line, resolve);
    request.setTimeout(SILENCE_MS, () => request.destroy(new Error(`no answer within ${SILENCE_MS / 1000}s`)));
    request.on("error", reject);
  });
  const { statusCode: code = 0 } = response;
  const { location } = response.headers;
  if (code >= 300 && code < 400 && location !== undefined) {
    response.destroy();
    if (redirects === 0) throw new Error("too many redirects");
    const next = new URL(location, url);
    if (next.protocol !== "http:" && next.protocol !== "https:") throw new Error(`redirected to ${next.protocol}`);
    // Credentials are for the host that they were given for.
    const headers = next.host === url.host ? options.headers : {};
    return await open(next, { ...options, headers }, signal, redirects - 1);
  }
  if (code !== 200) {
    response.destroy();
    throw new RefusedDownload(code);
  }
  return response;
}
