import { setMaxListeners } from "node:events";
import { Readable } from "node:stream";

import { Semaphore } from "@steppe/shared";
import { type ImageList, imageReference, isImageName, storedNameOf } from "@steppe/structs";

import { readBody } from "../../connection.js";
import { errors } from "../../errors.js";
import { sizeText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { readThroughOutage } from "../../outage.js";
import { type ShowProgress, withProgressLine } from "../../progress-line.js";
import type { ArchivedBlob, ArchivedImage } from "./archive.js";

const PARALLEL_UPLOADS = 3;
/** An upload waits while the server receives the same layer from another client. */
const IDLE_TIMEOUT_MS = 120_000;
/** A layer is missing again if its server has died, or if the leader does not reach that server. */
const ROUNDS_MAX = 5;

/** @throws if the servers cannot store images yet */
export async function readImageList({ api }: Invocation): Promise<ImageList> {
  if (api.namespace === "*")
    throw errors.invalid({ reason: "images belong to one namespace: name it with -namespace" });
  const list = await api.find("listImages", {});
  if (list?.AcceptsPushes) return list;
  throw errors.invalid({ reason: "the cluster cannot store images yet: upgrade all servers of the region first" });
}

export function checkedName(local: string): string {
  const name = storedNameOf(local);
  if (isImageName(name)) return name;
  throw errors.invalid({ reason: `"${local}" is not the name of an image, such as team/app:1` });
}

export const referenceOf = (Name: string, { digest }: ArchivedImage): string =>
  imageReference({ Name, Digest: digest });

export function requireArchitecture(name: string, { architecture }: ArchivedImage, wanted: readonly string[]): void {
  if (wanted.length === 0 || wanted.includes(architecture)) return;
  const advice = `build it with --platform linux/${wanted[0]}, from a base image for that processor`;
  throw errors.invalid({
    reason: `${name} is for ${architecture}, but the nodes have ${wanted.join(" and ")}: ${advice}`,
  });
}

/** Sends what the servers lack, until a majority has the image. Resolves with a summary. */
export function pushImage(
  invocation: Invocation,
  name: string,
  image: ArchivedImage,
  signal?: AbortSignal,
): Promise<string> {
  const layers = image.blobs.slice(1);
  const body = { Name: name, Config: image.config.toString("base64"), LayerBytes: layers.map(({ Bytes }) => Bytes) };
  return withProgressLine(async (show) => {
    const uploads = new Uploads(invocation, image, (text) => show(`${name}: ${text}`));
    // Each step can be repeated, and begins with what the servers have.
    const step = async (): Promise<boolean> => {
      const { Missing, IsComplete } = await invocation.api.request("pushImage", { body, signal });
      if (Missing.length > 0) await uploads.send(Missing, signal);
      show(`${name}: the servers copy it among themselves`);
      return IsComplete;
    };
    while (!(await readThroughOutage(invocation, step, signal)));
    const count = layers.filter(({ Digest }) => uploads.sent.has(Digest)).length;
    if (uploads.sent.size === 0) return "the cluster has this image";
    return `sent ${count} of ${layers.length} layers, ${sizeText(uploads.sentBytes)}`;
  });
}

class Uploads {
  readonly sent = new Set<string>();
  sentBytes = 0;
  #rounds = 0;

  constructor(
    private readonly invocation: Invocation,
    private readonly image: ArchivedImage,
    private readonly show: ShowProgress,
  ) {}

  async send(digests: readonly string[], cancelled: AbortSignal | undefined): Promise<void> {
    if (this.#rounds === ROUNDS_MAX)
      throw errors.invalid({
        reason: "the leader does not find the layers that were sent: run `steppe cluster health`",
      });
    const blobs = digests.flatMap((digest) => this.image.blobs.find(({ Digest }) => Digest === digest) ?? []);
    const total = sizeText(blobs.reduce((sum, { Bytes }) => sum + Bytes, 0));
    let readBytes = 0;
    const onRead = (bytes: number): void =>
      this.show(`sending ${sizeText(Math.round((readBytes += bytes)))} of ${total}`);
    const slots = new Semaphore(PARALLEL_UPLOADS);
    const ended = new AbortController();
    const signal = cancelled ? AbortSignal.any([ended.signal, cancelled]) : ended.signal;
    setMaxListeners(0, signal);
    const uploads = blobs.map((blob) => slots.run(() => this.#upload(blob, onRead, signal), signal));
    // This also closes an upload to which the server has responded before its end.
    await Promise.all(uploads).finally(() => ended.abort());
    this.#rounds++;
  }

  async #upload(blob: ArchivedBlob, onRead: (bytes: number) => void, signal: AbortSignal): Promise<void> {
    const raw = Readable.from(this.#counted(blob, onRead), { objectMode: false });
    try {
      const request = { digest: this.image.digest, blob: blob.Digest, raw, signal, timeoutMs: IDLE_TIMEOUT_MS };
      await readBody(await this.invocation.api.stream("uploadImageBlob", request));
      this.sent.add(blob.Digest);
    } finally {
      raw.destroy();
    }
  }

  async *#counted(blob: ArchivedBlob, onRead: (bytes: number) => void): AsyncGenerator<Buffer> {
    for await (const chunk of await blob.open(onRead)) {
      this.sentBytes += (chunk as Buffer).length;
      yield chunk as Buffer;
    }
  }
}
