// The files of stored images in the repository of the cluster's state. Each file is one snapshot, which is written
// once. Each backup of the state has a list of the snapshots that it needs, and a file stays while a list names it.
import { PassThrough, Readable, type Writable } from "node:stream";
import { json } from "node:stream/consumers";

import type { ImageStore, Repository } from "@steppe/server-context";
import { errorMessage, Mutex, SteppeError } from "@steppe/shared";
import { isImageNeeded, type ReadView } from "@steppe/state";
import { blobKeysOf } from "@steppe/structs";

/** Followed by the file's key. */
const FILE_TAG = "steppe-image-file=";
/** Followed by the ID of the state's snapshot. */
const LIST_TAG = "steppe-images-of=";
const FILE = "image-file";
const LIST = "images.json";
/** A former leader may still be writing the list for a younger file. */
const UNLISTED_MS = 86_400_000;

export interface ImageRepository extends Pick<Repository, "snapshots" | "saveStream" | "forget"> {
  restoreStream(snapshot: string, name: string, output: Writable): Promise<void>;
}

type Snapshots = Awaited<ReturnType<Repository["snapshots"]>>;

/** The snapshots with such a tag, each with the rest of that tag. The newest come first. */
const tagged = (snapshots: Snapshots, prefix: string): { id: string; timeMs: number; value: string }[] =>
  snapshots
    .flatMap(({ id, time, tags = [] }) =>
      tags.flatMap((tag) =>
        tag.startsWith(prefix) ? { id, timeMs: Date.parse(time), value: tag.slice(prefix.length) } : [],
      ),
    )
    .sort((a, b) => b.timeMs - a.timeMs);

export class ImageBackups {
  /** An expiry must not delete a file that a running backup has found to be present. */
  readonly #mutex = new Mutex();

  constructor(
    private readonly state: ReadView,
    private readonly store: Pick<ImageStore, "read">,
    private readonly open: (signal: AbortSignal) => ImageRepository,
  ) {}

  /** Resolves with the errors. They fail the backup, which still has the state and the other images. */
  async save(stateSnapshot: string, signal: AbortSignal): Promise<string[]> {
    try {
      return await this.#mutex.run(() => this.#save(stateSnapshot, signal));
    } catch (error) {
      signal.throwIfAborted();
      return [`the images are not saved: ${errorMessage(error)}`];
    }
  }

  async #save(stateSnapshot: string, signal: AbortSignal): Promise<string[]> {
    const images = [...this.state.scan("images")].filter(({ IsComplete }) => IsComplete);
    const repository = this.open(signal);
    const snapshots = await repository.snapshots();
    const ids = new Set(snapshots.map(({ id }) => id));
    const [last] = tagged(snapshots, LIST_TAG);
    // Only a list proves that a snapshot has the whole file. Without one that can be read, all are saved again.
    const before = last && (await this.#readList(last.id, signal).catch(() => undefined));
    const list: Record<string, string> = {};
    for (const key of images.flatMap(blobKeysOf)) if (before?.[key] && ids.has(before[key])) list[key] = before[key];
    const failures: string[] = [];
    for (const image of images) {
      try {
        for (const key of blobKeysOf(image)) list[key] ??= await this.#saveFile(repository, key);
      } catch (error) {
        signal.throwIfAborted();
        // Nobody may be able to build the lost image of an old version again, and then no backup would succeed.
        const isLost = error instanceof SteppeError && error.code === "blobUnavailable";
        if (!isLost || isImageNeeded(this.state, image))
          failures.push(`the image ${image.Name} of ${image.Namespace} is not saved: ${errorMessage(error)}`);
        if (error instanceof SteppeError && error.code === "storeSilent") break;
      }
    }
    await repository.saveStream(LIST, Readable.from([JSON.stringify(list)]), [LIST_TAG + stateSnapshot]);
    return failures;
  }

  async #saveFile(repository: ImageRepository, key: string): Promise<string> {
    const stream = await this.store.read(key);
    return repository.saveStream(FILE, stream, [FILE_TAG + key]).finally(() => stream.destroy());
  }

  /** Deletes what no remaining backup of the state needs. It deletes nothing if a list cannot be read. */
  expire(nowMs: number, signal: AbortSignal): Promise<void> {
    return this.#mutex.run(async () => {
      const repository = this.open(signal);
      const snapshots = await repository.snapshots();
      const ids = new Set(snapshots.map(({ id }) => id));
      const lists = tagged(snapshots, LIST_TAG);
      const needed = new Set<string>();
      for (const { id } of lists.filter(({ value }) => ids.has(value)))
        for (const each of [id, ...Object.values(await this.#readList(id, signal))]) needed.add(each);
      const all = [...lists, ...tagged(snapshots, FILE_TAG)];
      await repository.forget(
        all.flatMap(({ id, timeMs }) => (needed.has(id) || timeMs > nowMs - UNLISTED_MS ? [] : id)),
      );
    });
  }

  /** The saved copies of a file. The reader has to verify them. */
  copiesOf(key: string, snapshots: Snapshots, signal: AbortSignal): (() => Readable)[] {
    return tagged(snapshots, FILE_TAG).flatMap(({ id, value }) =>
      value === key ? () => this.#read(id, FILE, signal) : [],
    );
  }

  /** The snapshot of each file, by its key. */
  #readList(id: string, signal: AbortSignal): Promise<Record<string, string>> {
    return json(this.#read(id, LIST, signal)) as Promise<Record<string, string>>;
  }

  #read(id: string, name: string, signal: AbortSignal): Readable {
    const closed = new AbortController();
    // A reader that begins after a failure still gets the error.
    const stream = new PassThrough().on("error", () => undefined).once("close", () => closed.abort());
    this.open(AbortSignal.any([signal, closed.signal]))
      .restoreStream(id, name, stream)
      .then(
        () => stream.end(),
        (error: unknown) => stream.destroy(error as Error),
      );
    return stream;
  }
}
