import { createWriteStream } from "node:fs";
import * as http from "node:http";
import * as https from "node:https";
import { Transform } from "node:stream";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";

import { proxyAgent } from "@steppe/api";

const IDLE_TIMEOUT_MS = 30_000;
const REDIRECTS_MAX = 10;

export interface Download {
  readonly headers: Readonly<Record<string, string>>;
  /** Skip certificate verification. */
  readonly insecure: boolean;
  readonly bytesMax: number;
  readonly timeoutMs: number;
}

/** The server responded with a status other than 200. */
export class DownloadStatusError extends Error {
  readonly status: number;

  constructor(status: number) {
    super(`the server answers ${status}`);
    this.status = status;
  }
}

/** Downloads a URL to a file. Follows redirects, and uses the proxy from the environment. */
export async function download(url: URL, file: string, options: Download): Promise<void> {
  const signal = AbortSignal.timeout(options.timeoutMs);
  const response = await open(url, options, signal, REDIRECTS_MAX);
  await pipeline(response, limited(options.bytesMax), createWriteStream(file), { signal });
}

/** Like `download`, but returns a short body as a string. */
export async function downloadText(url: URL, options: Download): Promise<string> {
  const signal = AbortSignal.timeout(options.timeoutMs);
  const response = await open(url, options, signal, REDIRECTS_MAX);
  return await pipeline(response, limited(options.bytesMax), (body: AsyncIterable<Buffer>) => text(body), { signal });
}

/** A stream that fails when more than `bytesMax` bytes pass through it. */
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
    const requestOptions = {
      headers: { "User-Agent": "steppe", ...options.headers },
      signal,
      ...(agent && { agent }),
      ...(secure && { rejectUnauthorized: !options.insecure }),
    };
    const request = (secure ? https : http).get(url, requestOptions, resolve);
    request.setTimeout(IDLE_TIMEOUT_MS, () =>
      request.destroy(new Error(`no answer within ${IDLE_TIMEOUT_MS / 1000}s`)),
    );
    request.on("error", reject);
  });
  const { statusCode: code = 0 } = response;
  const { location } = response.headers;
  if (code >= 300 && code < 400 && location !== undefined) {
    response.destroy();
    if (redirects === 0) throw new Error("too many redirects");
    const next = new URL(location, url);
    if (next.protocol !== "http:" && next.protocol !== "https:") throw new Error(`redirected to ${next.protocol}`);
    // The headers may contain credentials, so they are not sent to another host.
    const headers = next.host === url.host ? options.headers : {};
    return await open(next, { ...options, headers }, signal, redirects - 1);
  }
  if (code !== 200) {
    response.destroy();
    throw new DownloadStatusError(code);
  }
  return response;
}
