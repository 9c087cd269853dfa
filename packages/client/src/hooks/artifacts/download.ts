import { createWriteStream } from "node:fs";
import type { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";

import { sendLimitedRequest } from "@steppe/api";
import type { DestinationRule } from "@steppe/shared/destinations";

const IDLE_TIMEOUT_MS = 30_000;
const REDIRECTS_MAX = 10;

export interface Download {
  readonly headers: Readonly<Record<string, string>>;
  /** Skip certificate verification. */
  readonly insecure: boolean;
  readonly bytesMax: number;
  readonly timeoutMs: number;
  readonly destinationRule?: DestinationRule | undefined;
  readonly signal?: AbortSignal | undefined;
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
  await pipeline(await open(url, options), createWriteStream(file));
}

/** Like `download`, but returns a short body as a string. */
export async function downloadText(url: URL, options: Download): Promise<string> {
  return await text(await open(url, options));
}

async function open(url: URL, { insecure, ...limits }: Download): Promise<Readable> {
  const request = {
    ...limits,
    idleTimeoutMs: IDLE_TIMEOUT_MS,
    redirectsMax: REDIRECTS_MAX,
    tls: { rejectUnauthorized: !insecure },
  };
  const { status, body } = await sendLimitedRequest(url, request);
  if (status === 200) return body;
  body.destroy();
  throw new DownloadStatusError(status);
}
