// Keeps one server's files in step with the table `images`: it copies what the rows name, and deletes the rest.
//
// A server says that it has a file only after it has applied the row that names it, and it deletes a file in the same
// event-loop iteration in which it finds that no row names it. So no file that a push has counted is deleted.
import { randomUUID } from "node:crypto";
import { setMaxListeners } from "node:events";
import { Readable } from "node:stream";
import { finished } from "node:stream/promises";

import { type Clock, errorMessage, type Logger, pause } from "@steppe/shared";
import { imageKey, type ReadView } from "@steppe/state";
import { blobKeysOf, type StoredImage } from "@steppe/structs";

import { BlobFiles, type BlobFilesOptions, blobOf, verified } from "./blob-files.js";
import { errors, hasCode } from "./errors.js";

/** A request to copy is answered after this time at the latest, while the copy goes on. */
const COPY_WAIT_MS = 5000;
const PASS_INTERVAL_MS = 30_000;
const VERIFY_INTERVAL_MS = 7 * 86_400_000;
/** A push ends when a majority has the image. The other servers have this long before they report that they lack it. */
const COPY_GRACE_MS = 5 * 60_000;

export interface CopyStatus {
  readonly isDone: boolean;
  readonly error?: string;
  readonly isFull?: boolean;
}

export interface Offer {
  readonly key: string;
  readonly serverId: string;
  readonly ticket: string;
}

/** What a server asks of itself and of the others. `image` is the key of a row, and `key` that of a file. */
export interface ImageHolder {
  /** Those of these files that it has. */
  holdings(keys: readonly string[]): Promise<string[]>;
  /** Has it copy the files that it lacks. */
  copy(image: string): Promise<CopyStatus>;
  readOwn(key: string): Promise<Readable>;
  /** Has it store an upload for which another server has no room. Resolves when that has ended. */
  takeOver(offer: Offer): Promise<CopyStatus>;
  /** The upload of an offer, which can be read once. */
  readOffer(ticket: string): Promise<Readable>;
}

export interface ImageServer {
  readonly id: string;
  readonly name: string;
  readonly isVoter: boolean;
  readonly holder: ImageHolder;
}

/** A complete image of which this server lacks a file. */
export interface LackedImage {
  readonly Key: string;
  /** Empty until a copy has failed. */
  readonly Error: string;
  /** No other server and no backup had the file. */
  readonly IsUnavailable: boolean;
}

type Source = () => Readable | Promise<Readable>;

export interface ImageStoreOptions extends BlobFilesOptions {
  readonly state: ReadView;
  readonly serverId: () => string;
  /** Resolves when the state has all that was committed at the time of the call. */
  readonly catchUp: () => Promise<void>;
  /** The region's servers, with this one. */
  readonly servers: () => readonly ImageServer[];
  /** The copies of a file in the cluster's backups. */
  readonly backupsOf: (key: string, signal: AbortSignal) => Promise<Source[]>;
  /** For each namespace. */
  readonly limitBytes: number;
  /** How long a file outlasts its last row. A snapshot that is restored meanwhile finds it. */
  readonly keepMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

const failedCopy = (error: unknown): CopyStatus => ({
  isDone: false,
  error: errorMessage(error),
  isFull: hasCode(error, "noRoomForImage"),
});

export class ImageStore implements ImageHolder {
  readonly #files: BlobFiles;
  readonly #stopped = new AbortController();
  readonly #copies = new Map<string, Promise<void>>();
  /** The failures of the copies for pushes, each until it has been reported. */
  readonly #failures = new Map<string, unknown>();
  /** By ticket. */
  readonly #offers = new Map<string, Source>();
  #lacked = new Map<string, LackedImage>();
  #unnamedSinceMs = new Map<string, number>();
  readonly #verifiedMs = new Map<string, number>();
  #named = { index: -1, keys: new Set<string>() };
  #lastPass = { index: -1, endMs: 0 };

  constructor(private readonly options: ImageStoreOptions) {
    this.#files = new BlobFiles(options);
    setMaxListeners(0, this.#stopped.signal);
  }

  servers(): readonly ImageServer[] {
    return this.options.servers();
  }

  async holdings(keys: readonly string[]): Promise<string[]> {
    const found = await Promise.all(keys.map((key) => this.#files.has(key)));
    return keys.filter((_, at) => found[at]);
  }

  async copy(key: string): Promise<CopyStatus> {
    const { state, catchUp, wireClock } = this.options;
    await catchUp();
    const image = state.get("images", key);
    if (!image) return { isDone: false };
    if (!this.#copies.has(key) && !this.#failures.has(key)) {
      const copy = this.#copyFiles(image).catch((error: unknown) => void this.#failures.set(key, error));
      this.#copies.set(
        key,
        copy.finally(() => this.#copies.delete(key)),
      );
    }
    await pause(wireClock, COPY_WAIT_MS, this.#stopped.signal, this.#copies.get(key) ?? Promise.resolve());
    const failure = this.#failures.get(key);
    this.#failures.delete(key);
    const isDone = await this.#hasAll(image);
    if (isDone) this.#lacked.delete(key);
    if (isDone || failure === undefined) return { isDone };
    return failedCopy(failure);
  }

  readOwn(key: string): Promise<Readable> {
    const stream = Readable.from(this.#files.read(key), { objectMode: false });
    stream.on("error", (error) => {
      if (!hasCode(error, "blobDamaged")) return;
      this.options.logger.warn("a file of an image was damaged, and is copied again", { file: key });
      this.#lastPass.index = -1;
    });
    return Promise.resolve(stream);
  }

  /** A file that this server lacks is passed through from elsewhere, which needs no room. @throws `blobUnavailable` */
  async read(key: string): Promise<Readable> {
    if (await this.#files.has(key)) return this.readOwn(key);
    for await (const source of this.#sources(key)) {
      const stream = await source();
      return Readable.from(verified(key, stream), { objectMode: false }).once("close", () => stream.destroy());
    }
    throw errors.blobUnavailable();
  }

  /** Stores a file that a row names. @throws as `BlobFiles.write` */
  async write(key: string, source: Source): Promise<void> {
    const { Bytes } = blobOf(key);
    if (!(await this.#files.hasRoom(Bytes))) await this.#deleteUnnamed(Bytes);
    await this.#files.write(key, source, this.#stopped.signal);
  }

  /** Stores a client's upload, or passes it on to a server that has room. @throws as `write`, `uploadInterrupted` */
  async receive(key: string, source: Source): Promise<void> {
    const upload: { stream?: Readable } = {};
    const open = async (): Promise<Readable> => (upload.stream = await source());
    try {
      await this.write(key, open);
    } catch (error) {
      if (!hasCode(error, "noRoomForImage")) throw error;
      const serverId = this.options.serverId();
      let reason = errorMessage(error);
      for (const { id, holder } of this.servers()) {
        if (id === serverId || upload.stream) continue;
        const status = await this.#offer(holder, { key, serverId, ticket: randomUUID() }, open);
        if (status.isDone) return;
        reason = status.error ?? reason;
      }
      // A part of the body is gone, so the client has to send it again.
      throw upload.stream ? errors.uploadInterrupted({ reason }) : error;
    } finally {
      upload.stream?.destroy();
    }
  }

  async #offer(holder: ImageHolder, offer: Offer, source: Source): Promise<CopyStatus> {
    this.#offers.set(offer.ticket, source);
    return await holder
      .takeOver(offer)
      .catch(failedCopy)
      .finally(() => this.#offers.delete(offer.ticket));
  }

  async takeOver({ key, serverId, ticket }: Offer): Promise<CopyStatus> {
    try {
      await this.options.catchUp();
      const sender = this.servers().find(({ id }) => id === serverId);
      if (!sender) throw new Error("the sender is no server of this region");
      await this.write(key, () => sender.holder.readOffer(ticket));
      return { isDone: true };
    } catch (error) {
      return failedCopy(error);
    }
  }

  async readOffer(ticket: string): Promise<Readable> {
    const source = this.#offers.get(ticket);
    if (!source) throw new Error("the upload has ended");
    this.#offers.delete(ticket);
    return await source();
  }

  lacked(): LackedImage[] {
    const { state, clock } = this.options;
    return [...this.#lacked.values()].filter(({ Key, Error }) => {
      const image = state.get("images", Key);
      return image !== undefined && (Error !== "" || Math.abs(clock.nowMs() - image.PushMs) > COPY_GRACE_MS);
    });
  }

  isPassDue(): boolean {
    const { state, clock } = this.options;
    const { index, endMs } = this.#lastPass;
    return index !== state.tableIndex("images") || clock.monotonicMs() - endMs >= PASS_INTERVAL_MS;
  }

  /** Compares the files with the rows, and mends the difference. Only one pass may run at a time. */
  async pass(): Promise<void> {
    const { state, clock } = this.options;
    this.#lastPass.index = state.tableIndex("images");
    try {
      await this.#deleteUnnamed(0);
      await this.#copyLacked();
      await this.#verifyOne();
    } finally {
      this.#lastPass.endMs = clock.monotonicMs();
    }
  }

  async stop(): Promise<void> {
    this.#stopped.abort();
    await Promise.all(this.#copies.values());
    await this.#files.idle();
  }

  async #copyLacked(): Promise<void> {
    const { state } = this.options;
    const present = new Set<string>();
    for (const key of await this.#files.keys()) if (await this.#files.has(key)) present.add(key);
    const images = [...state.scan("images")]
      .filter((image) => image.IsComplete && blobKeysOf(image).some((key) => !present.has(key)))
      .sort((a, b) => b.PushMs - a.PushMs);
    const entryOf = (Key: string): LackedImage => this.#lacked.get(Key) ?? { Key, Error: "", IsUnavailable: false };
    this.#lacked = new Map(images.map(imageKey).map((key) => [key, entryOf(key)]));
    for (const key of this.#failures.keys()) if (!state.get("images", key)) this.#failures.delete(key);
    for (const image of images) {
      const Key = imageKey(image);
      try {
        await this.#copyFiles(image);
        this.#lacked.delete(Key);
      } catch (error) {
        if (this.#stopped.signal.aborted) return;
        if (!this.#lacked.get(Key)?.Error)
          this.options.logger.warn("cannot copy an image", { image: image.Name, error: errorMessage(error) });
        this.#lacked.set(Key, { Key, Error: errorMessage(error), IsUnavailable: hasCode(error, "blobUnavailable") });
      }
    }
  }

  async #hasAll(image: StoredImage): Promise<boolean> {
    const keys = blobKeysOf(image);
    return (await this.holdings(keys)).length === keys.length;
  }

  async #copyFiles(image: StoredImage): Promise<void> {
    for (const key of blobKeysOf(image)) if (!(await this.#files.has(key))) await this.#copyFile(key);
  }

  async #copyFile(key: string): Promise<void> {
    let failure: unknown = errors.blobUnavailable();
    for await (const source of this.#sources(key)) {
      try {
        return await this.write(key, source);
      } catch (error) {
        if (hasCode(error, "noRoomForImage")) throw error;
        failure = error;
      }
    }
    throw failure;
  }

  /** The servers that have the file, in the order of their responses, and then the backups. */
  async *#sources(key: string): AsyncGenerator<Source> {
    const { signal } = this.#stopped;
    signal.throwIfAborted();
    const ask = async (holder: ImageHolder) => ({ holder, held: await holder.holdings([key]).catch(() => []) });
    const asked = new Map(this.servers().map(({ holder }) => [holder, ask(holder)]));
    while (asked.size > 0) {
      const { holder, held } = await Promise.race(asked.values());
      asked.delete(holder);
      if (held.length > 0) yield () => holder.readOwn(key);
    }
    yield* await this.options.backupsOf(key, signal);
  }

  #namedKeys(): ReadonlySet<string> {
    const { state } = this.options;
    const index = state.tableIndex("images");
    if (index !== this.#named.index)
      this.#named = { index, keys: new Set([...state.scan("images")].flatMap(blobKeysOf)) };
    return this.#named.keys;
  }

  /** A file without a row goes when its time is over, or when its namespace or the disk needs the room. */
  async #deleteUnnamed(neededBytes: number): Promise<void> {
    const { clock, catchUp, keepMs, limitBytes } = this.options;
    const all = await this.#files.keys();
    const nowMs = clock.monotonicMs();
    const unnamed = all
      .filter((key) => !this.#namedKeys().has(key))
      .map((key) => [key, this.#unnamedSinceMs.get(key) ?? nowMs] as const)
      .sort((a, b) => a[1] - b[1]);
    this.#unnamedSinceMs = new Map(unnamed);
    if (unnamed.length === 0) return;
    // A server that is behind, or that has lost its state, does not know which files are needed.
    if (
      !(await catchUp().then(
        () => true,
        () => false,
      ))
    )
      return;
    const used = new Map<string, number>();
    for (const [namespace, blobs] of Map.groupBy(all.map(blobOf), ({ Namespace }) => Namespace))
      used.set(
        namespace,
        blobs.reduce((sum, { Bytes }) => sum + Bytes, 0),
      );
    for (const [key, sinceMs] of unnamed) {
      const { Namespace, Bytes } = blobOf(key);
      const usedBytes = used.get(Namespace) ?? 0;
      const isDue = nowMs - sinceMs >= keepMs || usedBytes > limitBytes || !(await this.#files.hasRoom(neededBytes));
      if (!isDue || this.#namedKeys().has(key)) continue;
      await this.#files.remove(key);
      used.set(Namespace, usedBytes - Bytes);
    }
  }

  /** Reads each file once a week, so that damage is found while the other servers still have good copies. */
  async #verifyOne(): Promise<void> {
    const nowMs = this.options.clock.monotonicMs();
    // A pass that a push has caused does not compete with that push.
    if (nowMs - this.#lastPass.endMs < PASS_INTERVAL_MS) return;
    for (const [key, ms] of this.#verifiedMs) if (nowMs - ms >= VERIFY_INTERVAL_MS) this.#verifiedMs.delete(key);
    const key = (await this.#files.keys()).find((each) => !this.#verifiedMs.has(each));
    if (key === undefined) return;
    this.#verifiedMs.set(key, nowMs);
    const stream = await this.readOwn(key);
    // The stream's own listener deals with damage.
    await finished(stream.resume(), { signal: this.#stopped.signal }).catch(() => stream.destroy());
  }
}
